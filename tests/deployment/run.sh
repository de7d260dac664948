#!/usr/bin/env bash
# Tests the service, the image, the chart and the alert rules; see docs/internals/test-machine.md.
#
#   [SORDINI_PREVIOUS=PROGRAM] tests/deployment/run.sh PROGRAM [test_FILE[.CLASS[.TEST]]...]
set -euo pipefail
SORDINI=$(realpath -e "${1:?usage: run.sh PROGRAM [TEST...]}")
export SORDINI
[[ -z ${SORDINI_PREVIOUS:-} ]] || SORDINI_PREVIOUS=$(realpath -e "$SORDINI_PREVIOUS")
shift
cd "$(dirname "$0")/../.."
source tests/deployment/tools.sh
need_helm
tests/clients/venv.sh target/tools/python tests/deployment/requirements.txt
tests=("$@")
if (($# == 0)); then
    need_prometheus
    promtool check rules package/alerts.yml
    promtool test rules tests/deployment/alerts_test.yml
    helm lint --strict --quiet package/helm/sordini --set image.repository=sordini
    # .ci/package runs the other two.
    mapfile -t tests < <(basename -s .py tests/deployment/test_*.py |
        grep -vx -e test_nightly -e test_release)
fi
PYTHONPATH=tests/deployment exec target/tools/python/bin/python -B -m unittest -v "${tests[@]}"

#!/usr/bin/env bash
# Tests what package/ ships for clusters: the alert rules, the compose file and the Helm chart.
#
#   tests/deployment/run.sh PROGRAM [TEST...]
set -euo pipefail
SORDINI=$(realpath "${1:?usage: run.sh PROGRAM [TEST...]}")
export SORDINI
cd "$(dirname "$0")/../.."
source tests/deployment/tools.sh
need_helm_and_compose
need_prometheus
tests/clients/venv.sh target/tools/python tests/deployment/requirements.txt
promtool check rules package/alerts.yml
promtool test rules tests/deployment/alerts_test.yml
helm lint --strict --quiet package/helm/sordini --set image.repository=sordini
target/tools/python/bin/python tests/deployment/test_clusters.py -v "${@:2}"

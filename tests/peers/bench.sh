#!/usr/bin/env bash
# Sordini, Apache Kafka and the bare hardware, measured in turn; --help lists the options.
# `bench.sh tiered` measures tiered storage instead.
# Installs its Python packages below target/.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [[ ${1:-} == tiered ]]; then
    "$here/../clients/seaweedfs.sh" install > /dev/null
    PYTHONPATH=$here exec python3 -P -m bench.tiered "${@:2}"
fi
venv=$here/../../target/bench-venv
"$here/../clients/venv.sh" "$venv" "$here/bench/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -P -m bench "$@"

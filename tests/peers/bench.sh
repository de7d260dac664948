#!/usr/bin/env bash
# Sordini, Apache Kafka and the bare hardware, measured in turn; --help lists the options.
# Installs its Python packages below target/.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/bench-venv
"$here/../clients/venv.sh" "$venv" "$here/bench/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -P -m bench "$@"

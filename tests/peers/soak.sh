#!/usr/bin/env bash
# Real nodes under faults for minutes or hours; --help lists the options.
# Installs its Python packages below target/.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/soak-venv
"$here/../clients/venv.sh" "$venv" "$here/soak/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -m soak "$@"

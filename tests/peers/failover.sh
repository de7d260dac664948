#!/usr/bin/env bash
# How long real clients cannot write when a node fails; --help lists the options.
# Installs its Python packages below target/, where it shares them with soak.sh.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/soak-venv
"$here/../clients/venv.sh" "$venv" "$here/soak/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -m outages "$@"

#!/usr/bin/env bash
# Follows docs/runbook.md on real nodes, under load and watched by Prometheus; see --help.
# Installs its Python packages below target/.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/soak-venv
"$here/../clients/venv.sh" "$venv" "$here/soak/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -m runbook "$@"

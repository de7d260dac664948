#!/usr/bin/env bash
# Moves a live Apache Kafka to three secured nodes, with kill -9 at each step; see --help.
# Installs its Python packages and Kafka below target/. Needs openssl, a JDK and Maven.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/soak-venv
"$here/../clients/venv.sh" "$venv" "$here/soak/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -P -m mirroring "$@"

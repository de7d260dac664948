#!/usr/bin/env bash
# Real clients against lost requests and responses; --help lists the options.
# Installs the clients below target/. Needs Python, a JDK, Maven and Go.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
venv=$here/../../target/lost-messages/venv
"$here/../clients/venv.sh" "$venv" "$here/lost_messages/requirements.txt"
PYTHONPATH=$here exec "$venv/bin/python" -m lost_messages "$@"

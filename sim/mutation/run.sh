#!/usr/bin/env bash
# Measures the swarm with generated mutants; --help lists the options.
set -euo pipefail
cd "$(dirname "$0")/../.."
tests/clients/venv.sh target/mutation/venv sim/mutation/requirements.txt
exec target/mutation/venv/bin/python -u sim/mutation/measure.py "$@"

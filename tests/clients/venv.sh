#!/usr/bin/env bash
# Makes a Python environment with pinned packages, unless it has them already.
set -euo pipefail
venv=${1:?usage: venv.sh DIR REQUIREMENTS}
requirements=${2:?usage: venv.sh DIR REQUIREMENTS}
cmp -s "$requirements" "$venv/installed.txt" && exit
echo "installing $requirements" >&2
python3 -m venv "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r "$requirements"
cp "$requirements" "$venv/installed.txt"

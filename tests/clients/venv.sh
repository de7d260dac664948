#!/usr/bin/env bash
# Makes a Python environment with pinned packages, unless it has them already.
set -euo pipefail
venv=${1:?usage: venv.sh DIR REQUIREMENTS}
requirements=${2:?usage: venv.sh DIR REQUIREMENTS}
wanted=$(python3 --version && cat "$requirements")
[[ -e $venv/installed.txt && $(< "$venv/installed.txt") == "$wanted" ]] && exit
echo "installing $requirements" >&2
python3 -m venv --clear "$venv"
"$venv/bin/pip" install --quiet --disable-pip-version-check -r "$requirements"
echo "$wanted" > "$venv/installed.txt"

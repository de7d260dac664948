#!/bin/sh
# Manages test machines by hand; see --help.
PYTHONPATH=$(dirname "$0") exec python3 -B -m machine "$@"

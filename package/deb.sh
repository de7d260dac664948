#!/usr/bin/env bash
# Builds the program for this machine, and makes its Debian package in target/debian.
#
#   [PROFILE=release] package/deb.sh [--quiet]
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $* == "" || $* == --quiet ]] || { echo "usage: package/deb.sh [--quiet]" >&2; exit 2; }
binary=$(package/build.sh "${PROFILE:-release}" "$@")
package/release.py --only deb --out target/debian "$binary"

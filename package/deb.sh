#!/usr/bin/env bash
# Builds the program for this machine, and makes its Debian package in target/debian.
#
#   [PROFILE=release] package/deb.sh [--output FILE-OR-DIRECTORY] [--quiet | --verbose] [--offline]
#
# The options are cargo-deb's, which made the package in earlier releases.
set -euo pipefail
cd "$(dirname "$0")/.."
options=() output=
while (($#)); do
    case $1 in
    -q | --quiet | -v | --verbose | --offline | --frozen) options+=("$1") ;;
    --locked) ;; # always
    -o | --output) output=${2:?$1 needs a path} && shift ;;
    --output=*) output=${1#*=} ;;
    *) sed -n '4s/^# */usage: /p' package/deb.sh >&2; exit 2 ;;
    esac
    shift
done
binary=$(package/build.sh "${PROFILE:-release}" "${options[@]}")
package/release.py --only deb --out target/debian "$binary"
if [[ -n $output ]]; then
    made=$(find target/debian -name '*.deb' -newer "$binary")
    mkdir -p "$(dirname "${output}x")"
    cp "$made" "$output"
fi

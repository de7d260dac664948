#!/usr/bin/env bash
# Builds the program for this machine, and makes the test broker's packages in target/packages.
#
#   package/clients.sh [--profile PROFILE] [python] [java] [node]
#
# The default is all three, with the profile release. All need Python, and the jar also Maven.
set -euo pipefail
cd "$(dirname "$0")/.."
usage() { echo "usage: package/clients.sh [--profile PROFILE] [python] [java] [node]" >&2; exit 2; }
need() { command -v "$1" > /dev/null || { echo "$1 is missing; install it first" >&2; exit 1; }; }

profile=release only=()
while (($#)); do
    case $1 in
        --profile) (($# > 1)) || usage; profile=$2; shift ;;
        python) only+=(--only=wheel) ;;
        java) only+=(--only=jar) ;;
        node) only+=(--only=npm) ;;
        *) usage ;;
    esac
    shift
done
((${#only[@]})) || only=(--only=wheel --only=jar --only=npm)
need cargo
need strip
need python3
[[ ${only[*]} != *jar* ]] || need mvn

binary=$(package/build.sh "$profile")
# Packages of another version or C library would remain beside the new ones.
[[ ${only[*]} != *wheel* ]] || rm -f target/packages/sordini-*.whl
[[ ${only[*]} != *jar* ]] || rm -f target/packages/sordini-*.jar
[[ ${only[*]} != *npm* ]] || rm -f target/packages/sordini-*.tgz
package/release.py "${only[@]}" "$binary"

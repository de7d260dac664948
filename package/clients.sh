#!/usr/bin/env bash
# Builds the packages that contain the binary into target/packages, from one cargo build.
#
#   package/clients.sh [--profile PROFILE] [python] [java] [node]
#
# The default is all three, with the profile release. They need Python, Maven and npm respectively.
set -euo pipefail
cd "$(dirname "$0")/.."
usage() { echo "usage: package/clients.sh [--profile PROFILE] [python] [java] [node]" >&2; exit 2; }

profile=release kinds=()
while (($#)); do
    case $1 in
        --profile) (($# > 1)) || usage; profile=$2; shift ;;
        python | java | node) kinds+=("$1") ;;
        *) usage ;;
    esac
    shift
done
((${#kinds[@]})) || kinds=(python java node)
wants() { [[ " ${kinds[*]} " == *" $1 "* ]]; }
need() { command -v "$1" > /dev/null || { echo "$1 is missing; install it first" >&2; exit 1; }; }
need cargo
need strip
! wants python || need python3
! wants java || need mvn
! wants node || need npm

out=$PWD/target/packages
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$out"

# maturin insists on running cargo itself, so with a wheel, its build is the one build.
if wants python; then
    tests/clients/venv.sh target/maturin-venv package/requirements.txt
    maturin=$PWD/target/maturin-venv/bin/maturin
    (cd clients/python && "$maturin" build --profile "$profile" --out "$stage/built")
    target/maturin-venv/bin/wheel unpack --dest "$stage/wheel" "$stage"/built/*.whl > /dev/null
    binary=$(echo "$stage"/wheel/*/*.data/scripts/sordini)
else
    cargo build --profile "$profile" --locked --bin sordini
    binary=$stage/sordini
    cp "${CARGO_TARGET_DIR:-target}/${profile/#dev/debug}/sordini" "$binary"
fi
# The symbol table stays, so that backtraces have function names.
strip --strip-debug "$binary"
chmod 755 "$binary"
version=$("$binary" --version | awk '{ print $2; exit }')

if wants python; then
    rm -f "$out"/sordini-*.whl
    target/maturin-venv/bin/wheel pack --dest-dir "$out" "$stage"/wheel/* > /dev/null
fi
if wants java; then
    rm -f "$out"/sordini-*.jar
    mvn -q -B -f clients/java/pom.xml package -Dsordini.binary.dir="$(dirname "$binary")"
    cp "target/java/sordini-test-$version.jar" "$out"
fi
if wants node; then
    rm -f "$out"/sordini-*.tgz
    cp -r clients/node "$stage/node"
    cp LICENSE "$stage/node"
    install -D "$binary" "$stage/node/bin/sordini"
    (
        cd "$stage/node"
        # With these, npm refuses to install the binary on another platform.
        npm pkg set "version=$version" "os[]=$(node -p process.platform)" \
            "cpu[]=$(node -p process.arch)"
        npm pack --silent --pack-destination "$out" > /dev/null
    )
fi
ls -lh "$out"

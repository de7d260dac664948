#!/usr/bin/env bash
# Installs the packages of package/clients.sh outside the checkout, with no Rust on the PATH, and
# runs the first example of each. `git` builds the wheel from the last commit instead, with Rust.
#
#   package/check-clients.sh [python] [java] [node] [go] [git]
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
packages=$root/target/packages
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
unset SORDINI_BINARY SORDINI_TEST_API PYTHONPATH NODE_PATH
export PIP_DISABLE_PIP_VERSION_CHECK=1

fail() { echo "$1" >&2; exit 1; }

# Keeps every other program, even if it shares a directory with Rust.
remove_rust() {
    local directory directories
    mkdir path
    IFS=: read -ra directories <<< "$PATH"
    for directory in "${directories[@]}"; do
        [[ ! -d $directory ]] || cp -sn "$(realpath "$directory")"/* path 2> /dev/null || true
    done
    rm -f path/{cargo,rustc,rustup,sordini}
    PATH=$PWD/path
}

install_wheel() {
    python3 -m venv venv
    venv/bin/pip install --quiet -c "$root/tests/clients/requirements.txt" \
        "$1" pytest confluent-kafka
}

run_python() {
    venv/bin/sordini --version
    compgen -G 'venv/lib/*/site-packages/sordini/py.typed' > /dev/null || fail "py.typed is missing"
    # Only pytest joins the PATH, so the package must find its binary by itself.
    ln -sf "$PWD/venv/bin/pytest" path/pytest
    mkdir project
    cd project
    "$root/tests/clients/first_example.sh" python "$@"
}

check_python() {
    remove_rust
    install_wheel "$(echo "$packages"/sordini-*.whl)"
    local sections
    sections=$(readelf --sections --wide venv/bin/sordini)
    run_python --explore
    [[ $sections == *.symtab* ]] || fail "the binary has lost its function names"
    [[ $sections != *.debug_info* ]] || fail "the binary still has its debug information"
}

check_git() {
    # pip's copy of the sources is new each time, but the dependencies need not be rebuilt.
    export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/target}
    install_wheel "git+file://$root@$(git -C "$root" rev-parse HEAD)#subdirectory=clients/python"
    remove_rust
    run_python
}

check_java() {
    "$root/clients/java/check-install.sh" "$packages"/sordini-*.jar
}

check_node() {
    remove_rust
    mkdir project
    cd project
    echo '{ "private": true }' > package.json
    local kafkajs
    kafkajs=$(node -p 'require(process.argv[1]).dependencies.kafkajs' \
        "$root/tests/clients/package.json")
    npm install --silent --no-audit --no-fund "$packages"/sordini-*.tgz "kafkajs@$kafkajs"
    node_modules/.bin/sordini --version
    [[ -s node_modules/sordini/index.d.ts ]] || fail "the npm package has no types"
    node -e 'require("sordini").Broker.start("orders").then((broker) => broker.end())'
    "$root/tests/clients/first_example.sh" node --explore
}

# The Go package has no binary of its own, so this takes the wheel's.
check_go() {
    remove_rust
    python3 -m zipfile -e "$packages"/sordini-*.whl wheel
    install wheel/sordini-*.data/scripts/sordini path/sordini
    mkdir project
    cd project
    go mod init orders
    go mod edit -require=sordini@v0.0.0 -replace="sordini=$root/clients/go"
    go get github.com/twmb/franz-go/pkg/kgo@v1.22.6
    "$root/tests/clients/first_example.sh" go --explore
}

(($#)) || set -- python java node go git
for kind; do
    declare -F "check_$kind" > /dev/null ||
        fail "usage: package/check-clients.sh [python] [java] [node] [go] [git]"
done
for kind; do
    echo "== $kind"
    mkdir "$scratch/$kind"
    (cd "$scratch/$kind"; "check_$kind")
done

#!/usr/bin/env bash
# Tests the image's files in a chroot: with the start scripts of Testcontainers' current Kafka
# modules, with health checks, and with the Debian package. Needs root on Debian.
#
#   [TOOLS=DIR] tests/deployment/image/run.sh PROGRAM [TEST...]
set -euo pipefail
SORDINI=$(realpath "${1:?usage: run.sh PROGRAM [TEST...]}")
here=$(cd "$(dirname "$0")" && pwd)
root=$here/../../..
if ((EUID != 0)) || ! unshare --mount --net true || ! command -v apt-get > /dev/null; then
    echo "skipped: the image's tests need root, namespaces and apt-get"
    exit
fi
TOOLS=$(realpath -m "${TOOLS:-$root/target/tools/image}")
export SORDINI TOOLS
mkdir -p "$TOOLS"
cd "$TOOLS"

# Debian's slim image has the essential packages, and the Containerfile adds its own.
download_debian() {
    local added
    read -ra added < <(sed -n 's/^RUN .*--no-install-recommends \(.*\) \\$/\1/p' \
        "$root/Containerfile")
    mkdir -p debian/partial
    : > status
    apt-get install -qq -y --download-only --no-install-recommends -o Debug::NoLocking=1 \
        -o "Dir::State::status=$TOOLS/status" -o "Dir::Cache::archives=$TOOLS/debian" \
        '?essential' mawk passwd "${added[@]}"
}

download_modules() {
    python3 -m venv python
    # The module imports packaging without depending on it.
    python/bin/pip install --quiet --disable-pip-version-check --upgrade testcontainers packaging
    npm install --prefix node --silent --no-audit --no-fund --ignore-scripts \
        @testcontainers/kafka@latest
    go mod download -json github.com/testcontainers/testcontainers-go/modules/kafka@latest > go.json
    rm -rf java
    mvn -q -B -f "$here/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$TOOLS/java"
}

# Downloads are renewed once a day.
if [[ -z $(find . -maxdepth 1 -name downloaded -mtime -1 -newer "$root/Containerfile") ]]; then
    rm -rf debian
    download_debian
    download_modules
    touch downloaded
fi

# The modules run without a network, and without /run, where a container engine has its socket.
exec unshare --mount --net --uts --pid --fork --kill-child --mount-proc bash -ec '
    mount -t tmpfs none /run
    ip link set lo up
    hostname kafka
    exec env -u DOCKER_HOST python3 -B "$@"' - "$here/test_image.py" -v "${@:2}"

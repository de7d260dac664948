#!/usr/bin/env bash
# Installs each package of release.py outside the checkout, with no Rust on the PATH, starts a
# broker from it, and produces and fetches a record.
#
#   package/check.sh [--packages DIR] [tarball] [deb] [wheel] [npm] [jar] [image]
#   [PROFILE=release] [CARGO_TARGET_DIR=DIR] package/check.sh cargo
#
# The default is every package for this system, from target/packages. `cargo` builds and installs
# the last commit from its git URL instead.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
packages=$root/target/packages
if [[ ${1:-} == --packages ]]; then
    packages=$(cd "${2:?--packages needs a directory}" && pwd)
    shift 2
fi
[[ ${CARGO_TARGET_DIR:-/} == /* ]] || export CARGO_TARGET_DIR=$PWD/$CARGO_TARGET_DIR
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
unset SORDINI_BINARY SORDINI_TEST_API SORDINI_COMMAND_CONFIG PYTHONPATH NODE_PATH

fail() { echo "check.sh: $1" >&2; exit 1; }

system=$(uname -s | sed 's/Linux/linux/; s/Darwin/macos/')
cpu=$(uname -m | sed 's/arm64/aarch64/')
debian_cpu=$(echo "$cpu" | sed 's/x86_64/amd64/; s/aarch64/arm64/')

# The one file that a pattern has matched.
one() {
    [[ $# == 1 && -f $1 ]] || fail "expected one package, found: $*"
    echo "$1"
}

# Keeps every other program, even if it shares a directory with Rust.
remove_rust() {
    local directory directories kept=
    IFS=: read -ra directories <<< "$PATH"
    for directory in "${directories[@]}"; do
        if [[ -e $directory/cargo || -e $directory/rustc || -e $directory/sordini ]]; then
            local links
            links=$(mktemp -d "$scratch/path.XXXXXX")
            ln -s "$(cd "$directory" && pwd)"/* "$links"
            rm -f "$links"/{cargo,rustc,rustup,sordini}
            directory=$links
        fi
        kept=${kept:+$kept:}$directory
    done
    PATH=$kept
}

# round_trip CLIENT COMMAND...: the command starts a broker and prints its address.
round_trip() {
    local client=$1 address='' fetched
    shift
    : > output
    "$@" > output &
    broker=$!
    trap 'kill $broker 2> /dev/null || true' EXIT
    local deadline=$((SECONDS + 120))
    until address=$(grep -Eom1 '127\.0\.0\.1:[0-9]+' output); do
        kill -0 $broker 2> /dev/null || fail "the broker has ended: $*"
        ((SECONDS < deadline)) || fail "the broker did not start: $*"
        sleep 0.1
    done
    echo order-1 | "$client" produce orders --quiet --broker "$address"
    fetched=$("$client" consume orders --broker "$address")
    [[ $fetched == order-1 ]] || fail "expected to fetch order-1, got: $fetched"
    kill $broker
    wait $broker || true
    trap - EXIT
    echo "produced and fetched a record at $address"
}

serve() { round_trip "$1" "$1" serve --listen 127.0.0.1:0 --data data --log error "${@:2}"; }

check_tarball() {
    local tarball
    tarball=$(one "$packages"/sordini-*-"$system-$cpu"*.tar.gz)
    tar -xzf "$tarball" --strip-components 1
    [[ -s share/man/man1/sordini-serve.1 ]] || fail "the tarball has no manual pages"
    serve bin/sordini
}

# Unpacked, to leave this system alone. tests/deployment installs it with dpkg.
check_deb() {
    local deb
    deb=$(one "$packages"/sordini_*_"$debian_cpu".deb)
    apt-get install --simulate --no-install-recommends "$deb" > apt.log 2>&1 ||
        fail "apt would not install it: $(cat apt.log)"
    dpkg-deb --raw-extract "$deb" tree
    (cd tree && md5sum --quiet --check DEBIAN/md5sums)
    serve tree/usr/bin/sordini --config tree/etc/sordini/server.properties
}

check_wheel() {
    python3 -m venv venv
    # pip chooses among the wheels by their tags.
    venv/bin/pip install --quiet --disable-pip-version-check --no-index --find-links "$packages" \
        sordini
    round_trip venv/bin/sordini venv/bin/python -c 'import signal, sordini
with sordini.Broker("orders:1") as broker:
    print(broker.bootstrap, flush=True)
    signal.pause()'
}

check_npm() {
    local tarball
    tarball=$(one "$packages"/sordini-*.tgz)
    echo '{ "private": true }' > package.json
    npm install --loglevel error --offline --no-audit --no-fund --cache cache "$tarball" > /dev/null
    round_trip node_modules/.bin/sordini node -e 'require("sordini").Broker.start("orders:1")
        .then((broker) => { console.log(broker.bootstrap); setInterval(() => {}, 1000); })'
}

check_jar() {
    local jar platform
    jar=$(one "$packages"/sordini-test-*.jar)
    cat > Start.java << 'JAVA'
class Start {
    public static void main(String[] arguments) throws Exception {
        try (var broker = sordini.Broker.builder().topics("orders:1").start()) {
            System.out.println(broker.bootstrap());
            Thread.sleep(Long.MAX_VALUE);
        }
    }
}
JAVA
    # The jar's own binary is also the client.
    python3 -m zipfile --extract "$jar" content
    platform="Mac OS X-$cpu"
    [[ $system == macos ]] || platform=Linux-${cpu/x86_64/amd64}
    chmod +x "content/sordini/bin/$platform/sordini"
    round_trip "content/sordini/bin/$platform/sordini" java -cp "$jar" Start.java
}

# Without a container: the context's start script and binary.
check_image() {
    local context
    context=$(one "$packages"/sordini-*-image-context.tar.gz)
    tar -xzf "$context"
    grep -q '^COPY bin/' Dockerfile || fail "the Dockerfile does not use the context's binaries"
    PATH=$PWD/bin/$debian_cpu:$PATH
    round_trip sordini env SORDINI_IMAGE_ROOT="$PWD" TMPDIR="$PWD" \
        KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0 src/image/run.sh serve --log error
}

check_cargo() {
    cargo install --locked --git "file://$root" --rev "$(git -C "$root" rev-parse HEAD)" \
        --profile "${PROFILE:-release}" --root installed sordini
    remove_rust
    serve installed/bin/sordini
}

if (($# == 0)); then
    set -- tarball wheel npm jar
    [[ $system != linux ]] || set -- "$@" image
    ! command -v dpkg-deb > /dev/null || set -- "$@" deb
fi
for kind; do
    declare -F "check_$kind" > /dev/null ||
        fail "expected tarball, deb, wheel, npm, jar, image or cargo, got $kind"
done
if [[ $* != cargo ]]; then
    sum=(sha256sum)
    [[ $system == linux ]] || sum=(shasum -a 256)
    (cd "$packages" && "${sum[@]}" -c SHA256SUMS > /dev/null) || fail "a checksum does not match"
fi
for kind; do
    echo "== $kind"
    mkdir "$scratch/$kind"
    (
        cd "$scratch/$kind"
        [[ $kind == cargo ]] || remove_rust
        "check_$kind"
    )
done

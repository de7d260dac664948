#!/usr/bin/env bash
# Builds target/optimized/sordini: the simulator in the release profile, optimized with a profile of
# its own runs. That takes two builds, so it pays only for campaigns of tens of thousands of seeds.
#
#   [LLVM_PROFDATA=PROGRAM] sim/optimize.sh
set -euo pipefail
cd "$(dirname "$0")/.."
work=$PWD/target/optimized
host=$(rustc --print host-tuple)
profdata=${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}
if ! command -v "$profdata" > /dev/null; then
    echo "$profdata is missing: run \`rustup component add llvm-tools\`, or set LLVM_PROFDATA to" \
        "the llvm-profdata of $(rustc -vV | grep LLVM)" >&2
    exit 2
fi

# With --target, the flags do not apply to build scripts.
build() {
    RUSTFLAGS=$2 cargo build --release --no-default-features --features sim --target "$host" \
        --target-dir "$work/$1"
}

build instrumented -Cprofile-generate
rm -rf "$work/counts"
# A seed that fails has counted too.
LLVM_PROFILE_FILE=$work/counts/%m.profraw "$work/instrumented/$host/release/sordini" \
    sim swarm --seeds 0..300 --keep-going || (($? == 1))
"$profdata" merge --output "$work/swarm.profdata" "$work/counts"
build final "-Cprofile-use=$work/swarm.profdata"
cp "$work/final/$host/release/sordini" "$work/sordini"
echo "Built $work/sordini"

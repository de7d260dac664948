#!/usr/bin/env bash
# Prints how many lines of each file of the core the swarm executes. The annotated source goes to
# target/coverage/html.
#
#   [LLVM_BIN=DIRECTORY] sim/coverage.sh [SEEDS]
set -euo pipefail
cd "$(dirname "$0")/.."
work=$PWD/target/coverage
host=$(rustc --print host-tuple)
tools=${LLVM_BIN:-$(rustc --print sysroot)/lib/rustlib/$host/bin}
if [[ ! -x $tools/llvm-cov ]]; then
    echo "$tools/llvm-cov is missing: run \`rustup component add llvm-tools\`, or set LLVM_BIN to" \
        "the tools of $(rustc -vV | grep LLVM)" >&2
    exit 2
fi

# With --target, the flags do not apply to build scripts.
RUSTFLAGS=-Cinstrument-coverage cargo build --profile quick --no-default-features --features sim \
    --target "$host" --target-dir "$work"
program=$work/$host/quick/sordini
rm -rf "$work/counts" "$work/html"
# Threads would lose counts. A seed that fails has counted too.
LLVM_PROFILE_FILE=$work/counts/%m.profraw "$program" \
    sim swarm --seeds "${1:-0..1000}" --jobs 1 --keep-going || (($? == 1))
"$tools/llvm-profdata" merge --output "$work/swarm.profdata" "$work/counts"
subject=("$program" --instr-profile "$work/swarm.profdata" core/{src,log/src,raft/src})
"$tools/llvm-cov" show --format html --output-dir "$work/html" "${subject[@]}"
"$tools/llvm-cov" report --show-region-summary=false --show-branch-summary=false "${subject[@]}"

#!/usr/bin/env bash
# Prints how many lines of each file of the core the swarm executes. The annotated source goes to
# target/coverage/html.
#
#   [LLVM_BIN=DIRECTORY] sim/coverage.sh [SEEDS]
set -euo pipefail
cd "$(dirname "$0")/.."
if [[ ! ${1:-0..1000} =~ ^([0-9]+)\.\.([0-9]+)$ ]] || ((BASH_REMATCH[1] >= BASH_REMATCH[2])); then
    echo "expected seeds such as 0..1000, got $1" >&2
    exit 2
fi
# The counts of other seeds must not add to these.
rm -f target/coverage/baseline.jsonl
exec sim/mutation/run.sh --coverage --sample 0 --work target/coverage --seed "${BASH_REMATCH[1]}" \
    --runs $((BASH_REMATCH[2] - BASH_REMATCH[1]))

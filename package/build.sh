#!/usr/bin/env bash
# Builds the program for this machine, and prints the path of a copy without debug information.
#
#   package/build.sh PROFILE [CARGO-OPTION...]
set -euo pipefail
cd "$(dirname "$0")/.."
profile=${1:?usage: package/build.sh PROFILE [CARGO-OPTION...]}
cargo build --profile "$profile" --locked --bin sordini "${@:2}" >&2
[[ $profile != dev ]] || profile=debug
mkdir -p target/package
# The symbol table stays, so that backtraces have function names.
strip -S -o target/package/sordini "${CARGO_TARGET_DIR:-target}/$profile/sordini"
echo "$PWD/target/package/sordini"

# Sourced by the CI scripts: strict mode, the repository as working directory, timed headings.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TERM_COLOR=never
# A clean checkout is compiled once, so incremental state would only cost time.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
step() { printf '\n== %s (at %d s)\n' "$1" "$SECONDS"; }

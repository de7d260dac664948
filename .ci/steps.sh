# Sourced by the CI scripts: strict mode, the repository as working directory, timed headings.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TERM_COLOR=never
# A clean checkout is compiled once, so incremental state would only cost time.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
step() { printf '\n== %s (at %d s)\n' "$1" "$SECONDS"; }

# Installs a program, given as NAME or NAME=VERSION, from conda-forge unless it is on the PATH.
from_conda() {
    local name=${1%%=*}
    PATH=$PATH:$PWD/target/tools/$name/bin
    command -v "$name" > /dev/null && return
    command -v micromamba > /dev/null || { echo "install $name or micromamba" >&2; return 1; }
    micromamba create --quiet --yes -p "$PWD/target/tools/$name" -c conda-forge "$1"
}

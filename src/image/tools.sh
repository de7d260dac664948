# shellcheck shell=bash
# Sourced by the stand-ins for Kafka's tools: parses their options, and runs `sordini`.
set -euo pipefail

tool=${0##*/}
declare -A option=()
configs=() properties=() operands=()

fail() { echo "$tool: $*" >&2; exit 1; }

# shellcheck disable=SC2154  # Each tool sets `usage`.
refuse() {
    printf '%s\n' "$tool: $*" "This is Sordini's stand-in, which supports:" "$usage" \
        "For everything else, see: sordini --help" >&2
    exit 2
}

# parse FLAGS OPTIONS ARGUMENT...: fills `option`, `configs` and `operands`. OPTIONS take a value.
parse() {
    local flags=" $1 " valued=" $2 " name value
    shift 2
    while (($#)); do
        name=${1%%=*}
        if [[ $1 == --help || $1 == -h ]]; then
            echo "$usage"
            exit
        elif [[ $1 != -* ]]; then
            operands+=("$1")
        elif [[ $flags == *" $1 "* ]]; then
            option[$1]=true
        elif [[ $valued != *" $name "* ]]; then
            refuse "$name is not supported"
        else
            if [[ $1 == *=* ]]; then
                value=${1#*=}
            else
                (($# > 1)) || refuse "$name needs a value"
                shift
                value=$1
            fi
            # Only these can be repeated.
            if [[ $name =~ ^--(config|property|reader-property)$ ]]; then
                configs+=("$value")
            elif [[ $name =~ ^--(command|producer)-property$ ]]; then
                properties+=("--command-property=$value")
            elif has "$name"; then
                refuse "$name is given twice"
            fi
            option[$name]=$value
        fi
        shift
    done
}

has() { [[ -n ${option[$1]+set} ]]; }
need() { has "$1" || refuse "$1 is missing"; }

# The value of the first of these options that is given.
value() {
    local name
    for name; do
        if has "$name"; then
            printf '%s\n' "${option[$name]}"
            return
        fi
    done
}

# connect SERVERS [CLIENT-PROPERTIES]: chooses the cluster for `run`.
connect() {
    [[ -n $1 ]] || refuse "the bootstrap server is missing"
    # Kafka's tools ignore a listener's name before ://, and take an empty host for localhost.
    connection=("--broker=$(sed -E 's|[^,]*://||g; s/(^|,):/\1localhost:/g' <<< "$1")")
    [[ -z ${2:-} ]] || connection+=("--command-config=$2")
    connection+=("${properties[@]}")
}

run() { sordini "$@" "${connection[@]}"; }

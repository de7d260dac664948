# Sourced by .ci/nightly: runs the functions that the array `all` names, and records their results.
# shellcheck shell=bash disable=SC2154
results=$(realpath -m "${RESULTS:-target/nightly}")
seed=${SEED:-$(date +%s)}

# Within a part: runs a program. If it fails, the part goes on, and fails at its end.
try() { "$@" || echo "$*" >> "$results/$part.failures"; }

# Within a part: ends it, because this machine lacks something. An earlier failure still counts.
not_run() {
    echo "$*" | tee "$results/$part.reason"
    exit
}

need() {
    local program
    for program; do command -v "$program" > /dev/null || not_run "needs $program"; done
}

# The commit, followed by a hash of any uncommitted changes.
revision() {
    local commit changes
    commit=$(git rev-parse --short=8 HEAD 2> /dev/null) || { echo unknown; return; }
    changes=$(
        git diff --binary HEAD
        git ls-files -z --others --exclude-standard | xargs -0r cksum 2>&1 || true
    )
    echo "$commit${changes:++$(git hash-object --stdin <<< "$changes" | cut -c1-6)}"
}

# These two keep the result of $part in the variables result, commit, its_seed, seconds and note.
save() {
    echo "$result|$commit|$its_seed|$seconds|$note" > "$results/$part.new"
    mv "$results/$part.new" "$results/$part.result"
}

load() {
    result="not run" commit=- its_seed=- seconds=- note="never started"
    [[ ! -s $results/$part.result ]] ||
        IFS='|' read -r result commit its_seed seconds note < "$results/$part.result"
}

# What makes a result differ from that of a default run: the set variables among `settings`. One
# that names a file also has the start of its SHA-256.
changed_settings() {
    local name value words=()
    for name in "${settings[@]}"; do
        value=${!name:-}
        [[ ! -f $value ]] || value+="@$(sha256sum < "$value" | cut -c1-8)"
        [[ -z $value ]] || words+=("$name=$value")
    done
    echo "${words[*]}"
}

run_part() {
    local began=$SECONDS file=$results/$part status
    result=unfinished commit=$(revision) its_seed=$seed seconds=- note=$(changed_settings)
    # Saved first, so that a killed run does not leave an earlier success behind.
    save
    rm -f "$file".{failures,reason}
    step "$part, SEED=$seed, into $file.log"
    # Not `(...) || ...`, within which bash ignores -e. Not a pipe, which a process that the part
    # has left behind would keep open.
    set +e
    (set -e; "$part") < /dev/null > "$file.log" 2>&1
    status=$?
    set -e
    cat "$file.log"
    seconds=$((SECONDS - began))
    if [[ -e $file.failures ]]; then
        sed 's/^/failed: /' "$file.failures" | tee -a "$file.log"
        result=FAILED note="first in: $(head -n 1 "$file.failures" | cut -c1-70)${note:+; $note}"
    elif ((status != 0)); then
        result=FAILED note="exit code $status${note:+; $note}"
    elif [[ -e $file.reason ]]; then
        result="not run" note=$(head -n 1 "$file.reason")
    elif [[ $commit != "$(revision)" ]]; then
        note="the checkout changed while it ran"
    else
        result=passed
    fi
    save
}

is_done() {
    load
    [[ $result == passed && $commit != unknown && $commit == "$(revision)" ]] &&
        [[ $note == "$(changed_settings)" && $its_seed == "${SEED:-$its_seed}" ]]
}

row() { printf '| %-13s | %-10s | %-15s | %-10s | %7s | %s |\n' "$@"; }

# Prints all parts as a Markdown table, and exits with the verdict on the given ones.
report() {
    local current failed=() open=()
    current=$(revision)
    echo
    row part result commit seed seconds note
    row --- --- --- --- ---: ---
    for part in "${all[@]}"; do
        load
        [[ $commit == - || $commit == "$current" ]] || note="not this commit${note:+; $note}"
        row "$part" "$result" "$commit" "$its_seed" "$seconds" "$note"
        [[ " $* " == *" $part "* ]] || continue
        if [[ $result == FAILED ]]; then
            failed+=("SEED=$its_seed .ci/nightly $part")
        elif [[ $result != passed || $commit != "$current" ]]; then
            open+=("$part")
        fi
    done
    echo
    ((${#open[@]} == 0)) || echo "no result for $current: ${open[*]}"
    ((${#failed[@]} == 0)) || { printf 'FAILED; repeat it: %s\n' "${failed[@]}"; exit 1; }
    ((${#open[@]} == 0)) || exit 3
    exit 0
}

main() {
    local mode=run word parts=()
    for word; do
        case $word in
            --list) printf '%s\n' "${all[@]}"; exit ;;
            --resume | --report) mode=$word ;;
            *)
                [[ " ${all[*]} " == *" $word "* ]] || {
                    echo "no part $word; use --resume, --report, --list, or: ${all[*]}" >&2
                    exit 2
                }
                parts+=("$word")
                ;;
        esac
    done
    ((${#parts[@]})) || parts=("${all[@]}")
    [[ $mode != --report ]] || report "${parts[@]}"
    mkdir -p "$results"
    # A program may end early but successfully on an interrupt, which must not count as a pass.
    trap 'echo "interrupted; continue with --resume" >&2; exit 130' INT TERM
    for part in "${parts[@]}"; do
        if [[ $mode == --resume ]] && is_done; then continue; fi
        run_part
    done
    report "${parts[@]}"
}

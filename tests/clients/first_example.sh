#!/usr/bin/env bash
# Runs the first example of docs/test-LANGUAGE.md in the current directory, which must have the
# package and the Kafka client. It must pass, and fail without its safeguard. With --explore, the
# same must hold with drawn faults in place of its own, which takes a minute or two.
set -euo pipefail
language=${1:-} mode=${2:-}
case $language in
    python)
        fence=python example=test_orders.py unsafe='s/idempotence": True/idempotence": False/'
        run() { pytest -p no:cacheprovider "$@"; }
        explore() { run --sordini-seeds "$1" --sordini-transient-only; }
        replay() { run --sordini-faults "$1"; }
        passed='= 1 passed' duplicate="assert \['order-1', 'order-1'"
        ;;
    node)
        fence=js example=orders.test.mjs unsafe='s/idempotent: true/idempotent: false/'
        run() { node --test --test-reporter spec; }
        explore() { SORDINI_SEEDS=$1 SORDINI_TRANSIENT_ONLY=1 run; }
        replay() { SORDINI_FAULTS=$1 run; }
        passed='pass 1$' duplicate="\+ +'order-1'"
        ;;
    go)
        fence=go example=orders_test.go
        unsafe='s/kgo.ClientID("shop")/kgo.DisableIdempotentWrite()/'
        run() { go test -count=1 -v; }
        explore() { SORDINI_SEEDS=$1 run; }
        replay() { SORDINI_FAULTS=$1 run; }
        passed='^--- PASS' duplicate='\[order-1 order-1'
        ;;
    *) echo "usage: first_example.sh python|node|go [--explore]" >&2; exit 2 ;;
esac
fail() { cat example.log >&2; echo "$language: $1" >&2; exit 1; }
shows() { grep -qiE -- "$1" example.log || fail "$2"; }

awk -v fence='```'"$fence" '$0 == fence { inside = 1; next } inside && /^```$/ { exit } inside' \
    "$(dirname "$0")/../../docs/test-$language.md" > $example
run > example.log 2>&1 || fail "the first example fails"
shows "$passed" "no test ran"
[[ $language == go ]] || (($(wc -l < $example) < 30)) ||
    fail "the first example must have under 30 lines"
[[ ! -e sordini-failures ]] || fail "a passing test saved files"

sed '/fault/d' $example > safe.txt
sed -i "$unsafe" $example
! run > example.log 2>&1 || fail "the first example passes without idempotence"
shows "$duplicate" "the duplicate is not the failure"
shows "stored twice" "the failing test printed no report"
shows "Likely bug: duplicates from a producer without idempotence" "the bug is not named"
grep -qi '<html' sordini-failures/*.html || fail "no timeline was saved"

echo "$language: the first example passes, and fails without its safeguard"
[[ $mode == --explore ]] || exit 0

sed "$unsafe" safe.txt > $example
! explore 50 > example.log 2>&1 || fail "50 seeds miss the duplicate"
shows "$duplicate" "the exploration did not fail on the duplicate"
shows "Replay: " "the exploration does not say how to replay"
! replay sordini-failures/*.toml > example.log 2>&1 || fail "the replay passes"
shows "$duplicate" "the replay did not fail on the duplicate"

cp safe.txt $example
replay sordini-failures/*.toml > example.log 2>&1 || fail "the safeguard fails in the replay"
if [[ $language != node ]]; then # KafkaJS's connect() fails in an outage; see the manual
    explore 20 > example.log 2>&1 || fail "the safeguard fails with drawn faults"
fi
if [[ $language == python ]]; then
    sed "$unsafe" safe.txt > $example
    ! run --sordini-seeds 50 --sordini-keep-going > example.log 2>&1 || fail "50 seeds pass"
    shows "has 2 distinct failures" "the exploration does not list both bugs"
    shows "Likely bug: a failed write was never retried" "the lost order is not explained"
fi
echo "$language: drawn faults find the duplicate, which the safeguard prevents"

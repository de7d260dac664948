#!/usr/bin/env bash
# Installs the jar as docs/test-java.md says, and runs its first example in a project outside the
# checkout, with no Rust on the PATH. It must pass, and fail without its safeguard.
set -euo pipefail
jar=$(realpath "${1:?usage: check-install.sh JAR}")
root=$(cd "$(dirname "$0")/../.." && pwd)
project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cd "$project"

maven=$(command -v mvn)
PATH=$(tr : '\n' <<< "$PATH" | while read -r dir; do
    [[ -e $dir/cargo || -e $dir/rustc || -e $dir/sordini ]] || echo "$dir"
done | paste -sd:)
unset SORDINI_BINARY SORDINI_TEST_API
export MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
fail() { cat maven.log; echo "Java: $1" >&2; exit 1; }

"$maven" -B org.apache.maven.plugins:maven-install-plugin:3.2.0:install-file -Dfile="$jar" \
    > maven.log 2>&1 || fail "the jar does not install"
cp "$root/examples/orders-java/pom.xml" .
example=src/test/java/FirstTest.java
mkdir -p "$(dirname $example)"
awk '/^```java$/ { inside = 1; next } inside && /^```$/ { exit } inside' \
    "$root/docs/test-java.md" > $example

"$maven" -B test > maven.log 2>&1 || fail "the first example fails"
grep -q "Tests run: 1, Failures: 0, Errors: 0, Skipped: 0" maven.log || fail "no test ran"

sed -i 's/"enable.idempotence", true/"enable.idempotence", false/' $example
! "$maven" -B test > maven.log 2>&1 || fail "the first example passes without idempotence"
grep -qF "but was: <[order-1, order-1]>" maven.log || fail "the duplicate is not the failure"
grep -q "Likely bug (no_idempotence)" maven.log || fail "the failure does not name the bug"
grep -q "Sordini's report" maven.log || fail "the failing test printed no report"

sed -i '/broker.fault(/d' $example
! "$maven" -B test -Dsordini.seeds=50 > maven.log 2>&1 || fail "50 seeds miss the duplicate"
grep -qE "Tests run: [0-9]+, Failures: 1, Errors: 0" maven.log || fail "expected one failure"
[[ -s target/sordini/FirstTest.anOrderIsStoredOnce.toml ]] || fail "no faults file was saved"
echo "Java: the first example passes, and fails without its safeguard"

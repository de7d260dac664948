#!/usr/bin/env bash
# Explores the example on Spring Boot 4 with JUnit 6, and on Spring Boot 3 with JUnit 5. It must
# pass, and without transactions lose an invoice, which the report must explain. The jar
# sordini-test must be installed.
#
#   [SEEDS=20] examples/orders-spring/check.sh
set -euo pipefail
cd "$(dirname "$0")"
mkdir -p target
quick="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
export MAVEN_OPTS="${MAVEN_OPTS:-} $quick"
maven() { mvn -B test "-DargLine=$quick" "$@" > target/maven.log 2>&1; }
fail() { cat target/maven.log; echo "Spring: $1" >&2; exit 1; }
shows() { grep -qE -- "$1" target/maven.log || fail "$2"; }

cat > target/final.toml << 'END'
[[fault]]
match = { api = "Produce", topic = "invoices" }
do = { error = "UNKNOWN_SERVER_ERROR" }
total = 1
END
cat > target/timeout.toml << 'END'
[[fault]]
match = { api = "EndTxn" }
do = { action = { do = "age", by = "2m" } }
total = 1
END
for profile in '!boot3' boot3; do
    maven "-P$profile" "-Dsordini.seeds=${SEEDS:-20}" || fail "$profile: the example fails"
    shows "Tests run: ${SEEDS:-20}, Failures: 0, Errors: 0" "$profile: not every seed ran"
    maven "-P$profile" -Dsordini.faults=target/final.toml || fail "$profile: an invoice is lost"
    maven "-P$profile" -Dsordini.faults=target/timeout.toml || fail "$profile: an order is lost"
    ! maven "-P$profile" -Dsordini.faults=target/final.toml \
        -Dspring.profiles.active=no-transactions || fail "$profile: the bug is not found"
    shows "Likely bug: offsets committed past unprocessed records" "$profile: it is not named"
    echo "Spring ($profile): the example passes, and fails without transactions"
done

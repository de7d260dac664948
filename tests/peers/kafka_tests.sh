#!/usr/bin/env bash
# Runs Apache Kafka's own request tests against Sordini. Needs Java 25 and Maven.
#
#   tests/peers/kafka_tests.sh PROGRAM [REGEX]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath -e "${1:?usage: kafka_tests.sh PROGRAM [REGEX]}")
source=$here/kafka_tests
work=$here/../../target/peers/kafka-tests
if ! cmp -s "$source/pom.xml" "$work/pom.xml"; then
    rm -rf "$work"
    mvn -q -B -f "$source/pom.xml" dependency:copy-dependencies -DoutputDirectory="$work/jars"
    cp "$source/pom.xml" "$work/pom.xml"
fi
javac -Xlint:all,-path,-classfile -Werror -proc:none \
    -cp "$work/jars/*" -d "$work/classes" "$source"/*.java
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:off -cp "$work/classes:$work/jars/*" \
    Suite "$program" "$source/expected.txt" "${2:-}"

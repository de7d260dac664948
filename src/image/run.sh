#!/bin/sh
# What the image runs. Like Apache Kafka's image it takes each variable KAFKA_A_B_C for the key a.b.c, where
# __ stands for _ and ___ for -. With arguments: `serve` passes its options on, `test` runs
# brokers for tests, anything else is a command of its own.
set -eu

case "${1:-serve}" in
serve) [ $# = 0 ] || shift ;;
test) exec sordini "$@" ;;
*) exec "$@" ;;
esac

# The last word on a key counts: these are for those that nobody speaks of.
config=$(mktemp)
cat > "$config" << DEFAULTS
listeners=PLAINTEXT://:9092
log.dirs=/var/lib/sordini
group.initial.rebalance.delay.ms=0
DEFAULTS
shared=/mnt/shared/config/server.properties
if [ -f "$shared" ]; then
    cat "$shared" >> "$config"
    echo >> "$config"
fi
# Apache Kafka's image takes the names of files in this directory for stores and their passwords.
secrets=${SORDINI_SECRETS_DIR:-/etc/kafka/secrets}
for store in KEYSTORE TRUSTSTORE; do
    if file=$(printenv "KAFKA_SSL_${store}_FILENAME"); then
        export "KAFKA_SSL_${store}_LOCATION=$secrets/$file"
    fi
done
for secret in KEY KEYSTORE TRUSTSTORE; do
    if file=$(printenv "KAFKA_SSL_${secret}_CREDENTIALS"); then
        password=$(cat "$secrets/$file")
        printf '%s\n' "ssl.$(echo "$secret" | tr A-Z a-z).password=$password" | sed 's/\\/&&/g'
    fi
done >> "$config"
case "${KAFKA_OPTS:-}" in *java.security.auth.login.config*)
    echo "warning: the JAAS file in KAFKA_OPTS is not read; define its users in" \
        "KAFKA_LISTENER_NAME_<LISTENER>_<MECHANISM>_SASL_JAAS_CONFIG" >&2 ;;
esac
# Variables of Kafka's own start scripts are about its JVM and its logs. Kubernetes adds some for
# each service whose name begins with kafka.
awk 'BEGIN {
    for (name in ENVIRON) {
        if (name !~ /^KAFKA_/ || name ~ /_OPTS$|_LOG4J_|^KAFKA_(JMX_|VERSION$|CREATE_TOPICS$)/) continue
        if (name ~ /^KAFKA_SSL_.*_(FILENAME|CREDENTIALS)$/) continue
        if (name ~ /_SERVICE_(HOST|PORT)|_PORT(_[0-9]+_(TCP|UDP).*)?$/) continue
        key = tolower(substr(name, 7))
        gsub(/___/, "\001", key); gsub(/__/, "\002", key); gsub(/_/, ".", key)
        gsub(/\001/, "-", key); gsub(/\002/, "_", key)
        value = ENVIRON[name]
        gsub(/\\/, "&&", value); gsub(/\n/, "\\n", value)
        print key "=" value
    }
    if (ENVIRON["CLUSTER_ID"] != "") print "cluster.id=" ENVIRON["CLUSTER_ID"]
}' >> "$config"

old=$IFS
IFS=' ,'
for topic in ${KAFKA_CREATE_TOPICS:-}; do
    set -- "$@" --topic "$topic"
done
IFS=$old

# Whoever waits for Apache Kafka's image looks for these words.
ready=${SORDINI_READY_FILE:-$config.ready}
rm -f "$ready"
(
    until [ -f "$ready" ]; do
        kill -0 $$ 2> /dev/null || exit 0
        sleep 0.02
    done
    echo "The broker has been unfenced. Transitioning from RECOVERY to RUNNING."
) &
exec sordini serve --config "$config" --skip-unknown --ready-file "$ready" "$@"

#!/bin/sh
# The image's entry point. As in Apache Kafka's image, the variable KAFKA_A_B_C sets the key a.b.c,
# where __ stands for _ and ___ for -.
#
#   run [serve] [OPTION...]   starts a broker; the options go to `sordini serve`
#   run test [OPTION...]      starts the test broker
#   run --print-config        prints the configuration that `serve` would use
#   run --launch FILE         starts a broker with such a configuration
#   run --get KEY FILE        prints a key's value in such a configuration
#   run COMMAND...            runs a program, or else that command of `sordini`
set -eu

# Tests put the image's directories below this one.
root=${SORDINI_IMAGE_ROOT:-}

warn() { echo "warning: $*" >&2; }

# Standard input without a byte-order mark, and with LF after each line instead of CRLF or CR.
as_text() {
    LC_ALL=C awk 'NR == 1 { sub(/^\357\273\277/, "") } { sub(/\r$/, ""); gsub(/\r/, "\n"); print }'
}

# The last value of a key in the properties on standard input; empty if there is none.
value_of() {
    as_text | awk -v key="$1" '{
        sub(/^[ \t]+/, "")
        if (line == "" && /^[#!]/) next
        line = line $0
        if (match(line, /\\+$/) && RLENGTH % 2) { sub(/\\$/, "", line); next }
        rest = substr(line, length(key) + 1)
        if (index(line, key) == 1 && rest ~ /^([ \t=:]|$)/) {
            sub(/^[ \t]*[=:]?[ \t]*/, "", rest); sub(/([ \t]|\\n)+$/, "", rest)
            value = rest
        }
        line = ""
    } END { print value }'
}

# Stores and their passwords can be given as the names of files in one directory.
print_secrets() {
    secrets=${SORDINI_SECRETS_DIR:-$root/etc/kafka/secrets}
    for name in KEY KEYSTORE TRUSTSTORE; do
        key=ssl.$(echo "$name" | tr '[:upper:]' '[:lower:]')
        if [ $name != KEY ] && file=$(printenv "KAFKA_SSL_${name}_FILENAME"); then
            unset "KAFKA_SSL_${name}_LOCATION"
            printf '%s\n' "$key.location=$secrets/$file" | sed 's/\\/&&/g'
        fi
        if file=$(printenv "KAFKA_SSL_${name}_CREDENTIALS"); then
            password=$(as_text < "$secrets/$file") || exit
            printf '%s\n' "$key.password=$password" | sed 's/\\/&&/g'
        fi
    done
}

print_variables() {
    printf '%s\n' "${KAFKA_OPTS:-}" | tr -d "\"'" |
        sed -n 's/.*-D\(java\.security\.auth\.login\.config=\)=*\([^[:space:]]*\).*/\1\2/p'
    [ -z "${KAFKA_REST_LISTENERS:-}" ] ||
        warn "KAFKA_REST_LISTENERS is not read; for the REST proxy, run \`serve --http HOST:PORT\`"
    awk '
    # A value is properties text, except that a line break never starts another key.
    function as_property(name, text,    lines, count, i, rest, out) {
        if (ENVIRON["SORDINI_LITERAL_VALUES"] == "true") gsub(/\\/, "&&", text)
        gsub(/\r\n/, "\n", text)
        if (ENVIRON["SORDINI_LITERAL_VALUES"] != "true") gsub(/\\\r/, "\\\n", text)
        rest = text; gsub(/\\\\/, "", rest)
        if (rest ~ /\\[^\n =:#!nu]/ || rest ~ /\\$/) {
            print "warning: a backslash in " name " starts an escape, as in a properties file;" \
                " double it, or set SORDINI_LITERAL_VALUES=true" | "cat >&2"
        }
        gsub(/\r/, "\\r", text)
        count = split(text, lines, "\n")
        for (i = 1; i <= count; i++) {
            if (match(lines[i], /\\+$/) && RLENGTH % 2) out = out lines[i] "\n"
            else out = out lines[i] (i < count ? "\\n" : "")
        }
        return out
    }
    BEGIN {
        for (name in ENVIRON) {
            # These are for the JVM, its logs and other programs, or are read by this script.
            if (name !~ /^KAFKA_/ || name ~ /_OPTS$|_LOG4J_|^KAFKA_(JMX_|REST_|VERSION$)/) continue
            if (name ~ /^KAFKA_(CREATE_TOPICS|SSL_.*_(FILENAME|CREDENTIALS))$/) continue
            # Kubernetes adds these for each service whose name begins with kafka.
            if (name ~ /_SERVICE_(HOST|PORT)|_PORT(_[0-9]+_(TCP|UDP).*)?$/) continue
            if (name ~ /^KAFKA_((ADVERTISED_)?LISTENERS|LOG_DIRS?)$/ && ENVIRON[name] == "")
                continue
            key = tolower(substr(name, 7))
            gsub(/___/, "\001", key); gsub(/__/, "\002", key); gsub(/_/, ".", key)
            gsub(/\001/, "-", key); gsub(/\002/, "_", key)
            print key "=" as_property(name, ENVIRON[name])
        }
        if (ENVIRON["CLUSTER_ID"] != "") print "cluster.id=" ENVIRON["CLUSTER_ID"]
    }'
}

given() { printf '%s\n\n' "$given" | value_of "$1"; }
has_data() { [ -e "$1/journal" ]; }
is_mounted() { grep -qsF " $1 " /proc/self/mountinfo; }

# Whether nothing else uses this network: it has no bridge, as a host of containers would, and no
# listening socket but Docker's resolver on 127.0.0.11.
has_own_network() {
    for bridge in "$root"/sys/class/net/*/bridge; do [ ! -e "$bridge" ] || return 1; done
    [ -r "$root/proc/net/tcp" ] && cat "$root"/proc/net/tcp* |
        awk '$4 == "0A" && $2 !~ /^0B00007F:/ { exit 1 }'
}

# Whether a lone plaintext listener on another port may be published as in `-p 29092:9092`. On a
# shared network, port 9092 may belong to another broker. $1: the options of `serve`.
may_be_mapped() {
    case $advertised in '' | *,*) return 1 ;; esac
    case $1 in *listen* | *advertise* | *protocol*) return 1 ;; esac
    if printf '%s\n' "$given" "$1" | grep -Eq ':9092([^0-9]|$)|MAPPED'; then return 1; fi
    protocols=$(given listener.security.protocol.map | tr -d '\\ ')
    protocols=${protocols:-PLAINTEXT:PLAINTEXT}
    case ,$protocols, in *",${advertised%%:*}:PLAINTEXT,"*) has_own_network ;; *) return 1 ;; esac
}

# Opens what is advertised, so that a listener never has another protocol than its clients expect.
print_default_listeners() {
    [ -z "$(given listeners)" ] || return 0
    advertised=$(given advertised.listeners | sed 's/\\:/:/g')
    listeners=$(printf '%s\n' "${advertised:-PLAINTEXT://:9092}" | sed 's|://[^,]*:|://:|g')
    if may_be_mapped "$1"; then
        listeners=$listeners,MAPPED://:9092
        printf '%s\n' "advertised.listeners=$advertised,MAPPED:${advertised#*:}" \
            "listener.security.protocol.map=$protocols,MAPPED:PLAINTEXT"
    fi
    printf 'listeners=%s\n' "$listeners"
}

print_default_directory() {
    [ -z "$(given log.dirs)" ] || return 0
    own=$root/var/lib/sordini kafka=$root/var/lib/kafka named=$(given log.dir)
    if [ -n "$named" ]; then
        # Earlier images ignored log.dir, and what they stored must stay reachable.
        if has_data "$named" || ! has_data "$own"; then return 0; fi
        warn "log.dir is not used, because the data is in $own; stop the broker and move it"
    elif ! has_data "$own" && { is_mounted "$kafka/data" || is_mounted "$kafka"; }; then
        # The default of Confluent's image, where compose files mount a volume without naming it.
        own=$kafka/data
    fi
    echo "log.dirs=$own"
}

# The last value of a key counts.
print_config() {
    shared=$root/mnt/shared/config/server.properties
    given=$(
        if [ -f "$shared" ]; then as_text < "$shared" && printf '\n\n' || exit; fi
        print_secrets
        print_variables
    )
    echo group.initial.rebalance.delay.ms=0
    printf '%s\n\n' "$given"
    print_default_listeners "$*"
    print_default_directory
}

launch() {
    config=$1
    shift
    old=$IFS
    IFS=' ,'
    for topic in ${KAFKA_CREATE_TOPICS:-}; do
        set -- "$@" --topic "$topic"
    done
    IFS=$old

    node=$(value_of node.id < "$config")
    [ -n "$node" ] || node=$(value_of broker.id < "$config")
    if [ -n "${SORDINI_READY_FILE:-}" ]; then
        rm -f "$SORDINI_READY_FILE"
        set -- --ready-file "$SORDINI_READY_FILE" "$@"
    fi
    # Each of Testcontainers' modules waits for one of these messages of Kafka's.
    export SORDINI_READY_MESSAGE="The broker has been unfenced. Transitioning from RECOVERY to \
RUNNING.
[KafkaServer id=${node:-1}] started. Kafka Server started."
    exec sordini serve --config "$config" --skip-unknown "$@"
}

serve() {
    if ! config=$(mktemp 2> /dev/null || mktemp -p /dev/shm 2> /dev/null); then
        # Only the volume is writable. The file has passwords, so it keeps no name there.
        config=$(mktemp -p "$root/var/lib/sordini" .config.XXXXXX) || {
            echo "error: cannot write the configuration; mount a tmpfs at /tmp" >&2
            exit 1
        }
        exec 9< "$config"
        rm "$config"
        config=/proc/self/fd/9
    fi
    print_config "$@" > "$config"
    launch "$config" "$@"
}

case "${1:-serve}" in
serve)
    [ $# = 0 ] || shift
    serve "$@"
    ;;
test | help | -h | --help | -V | --version) exec sordini "$@" ;;
--print-config) print_config ;;
--launch) shift && launch "$@" ;;
--get) value_of "$2" < "$3" ;;
--) shift && exec "$@" ;;
-*) serve "$@" ;;
*)
    if ! command -v "$1" > /dev/null && sordini help "$1" > /dev/null 2>&1; then
        exec sordini "$@"
    fi
    exec "$@"
    ;;
esac

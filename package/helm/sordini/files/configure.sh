# Writes a node's configuration. The Jobs run this too, to check it. The last value of a key counts.
set -eu
run=/etc/kafka/docker/run config=/tmp/server.properties
# Images before 0.6.0 have neither the Jobs' commands nor the stop lease.
is_current() { sordini kubernetes --help > /dev/null 2>&1; }

if grep -qs '["\]' /etc/sordini/admin/password; then
  echo "sasl.adminSecret: choose a password without quotes and backslashes" >&2
  exit 1
fi

# A node reloads files but not variables, so passwords are taken from the mounted Secret.
set --
for file in /etc/sordini/config/KAFKA_*_{JAAS_CONFIG,PASSWORD,SECRET,SECRET_KEY}; do
  if [ -s "$file" ] && ! grep -qF '${' "$file" &&
    [ "$(printenv "${file##*/}")" = "$(cat "$file")" ]; then
    set -- "$@" "${file##*/}=\${chart:/etc/sordini/config:${file##*/}}"
  fi
done
given=$(env "$@" $run --print-config)
unset SORDINI_HTTP_TOKEN SORDINI_HTTP_METRICS_TOKEN
{
  ! is_current || echo "controlled.shutdown.wait.ms=$((SAFE_STOP_SECONDS * 1000))"
  # The external listener must never be easier to enter than the internal one.
  [ ! -e /tmp/address ] ||
    printf '%s\n' "$given" | sed -n 's/^listener\.name\.client\./listener.name.external./p'
  printf '%s\n' "$given"
  [ ! -e /tmp/address ] ||
    echo "advertised.listeners=$KAFKA_ADVERTISED_LISTENERS,EXTERNAL://$(cat /tmp/address)"
  [ ! -e /tmp/rack ] || echo "broker.rack=$(cat /tmp/rack)"
  if [ -d /etc/sordini/admin ] && [ -n "${KAFKA_AUTHORIZER_CLASS_NAME:-}" ]; then
    echo "super.users=User:admin${KAFKA_SUPER_USERS:+;$KAFKA_SUPER_USERS}" | sed 's/\\/&&/g'
  fi
  echo "config.providers=chart${KAFKA_CONFIG_PROVIDERS:+,$KAFKA_CONFIG_PROVIDERS}"
  echo config.providers.chart.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
  echo http.address=0.0.0.0:9080 # IPv6 too
  for name in token metrics-token; do
    [ ! -s /etc/sordini/http/$name ] || echo "http.${name/-/.}=\${chart:/etc/sordini/http:$name}"
  done
} > $config

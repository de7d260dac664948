#!/bin/sh
# Adds the image's scripts, user and directories to a Debian system. The Containerfile runs it.
set -eu
cd "$(dirname "$0")"

# As in Confluent's image. Dash drops variables such as KAFKA_..._SCRAM-SHA-512_SASL_JAAS_CONFIG.
ln -sf bash /bin/sh
echo 'appuser:x:1000:1000::/home/appuser:/bin/bash' >> /etc/passwd
echo 'appuser:x:1000:' >> /etc/group

# A new named volume gets the owner of its mount point. Start scripts write to the working
# directory, to /etc/kafka and to Confluent's scripts. OpenShift runs any user, in group 0.
install -d -m 775 -o 1000 -g 0 /home/appuser /var/lib/sordini /var/lib/kafka /var/lib/kafka/data \
    /tmp/kafka-logs /tmp/kraft-combined-logs /etc/kafka /etc/kafka/secrets /mnt/shared/config \
    /etc/confluent/docker
install -m 775 -o 1000 -g 0 confluent/* /etc/confluent/docker
install -D run.sh /etc/kafka/docker/run

install -D -m 644 tools.sh /opt/kafka/tools.sh
for tool in bin/*; do
    name=${tool#bin/}
    install -D "$tool" "/opt/kafka/bin/$name.sh"
    ln -s "/opt/kafka/bin/$name.sh" "/usr/bin/$name"
    ln -s "/opt/kafka/bin/$name.sh" "/usr/bin/$name.sh"
done

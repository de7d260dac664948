#!/bin/bash
# Runs in the new Debian tree: install.sh "PACKAGES OF THE IMAGE" "PACKAGES OF THE MACHINE"
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive LC_ALL=C PATH=/usr/sbin:/usr/bin
add() { xargs apt-get install -qq --no-install-recommends <<< "$1" && apt-get clean; }

mount -t proc -o ro none /proc
echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/quick
apt-get update -qq -o Acquire::Languages=none

add "$1"
rm -rf /usr/share/{doc,info,locale}/*
# Without sources, the Containerfile's apt-get finds its packages installed, and asks no server.
tar --create --file /tmp/base-image.tar --directory / --one-file-system --anchored \
    --exclude=./{tmp,dev,var/lib/apt/lists}/'*' \
    --exclude=./etc/{hosts,resolv.conf,apt/sources.list} .
mv /tmp/base-image.tar /

add "$2"
# Tests start the services that they need.
find /etc/systemd/system -path '*.wants/*' -delete

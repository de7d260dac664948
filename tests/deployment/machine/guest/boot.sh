#!/bin/bash
# A machine's first process: makes /mnt the root, and becomes systemd. $1 is the machine's address.
set -euo pipefail
if (($$ != 1)) || grep -Eq '^ *0 +0 ' /proc/self/uid_map; then
    echo "boot.sh must not run on the host; use machine.sh" >&2
    exit 1
fi
address=$1

new() { mkdir -p "/mnt$2" && mount -t "$1" -o "${3:-rw}" "$1" "/mnt$2"; }

# A mount that the host has made is locked, and cannot become the root.
mount --rbind /mnt /mnt
# The kernel permits these two only while the host's are visible.
new proc /proc
new sysfs /sys ro
new tmpfs /dev mode=0755
new devpts /dev/pts ptmxmode=0666
for node in /dev/{full,null,random,tty,urandom,zero}; do
    : > "/mnt$node"
    mount --bind "$node" "/mnt$node"
done

options=()
if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
    new cgroup2 /sys/fs/cgroup
else
    options=(systemd.unified_cgroup_hierarchy=no SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1)
    new tmpfs /sys/fs/cgroup mode=0755
    new cgroup2 /sys/fs/cgroup/unified
    for controllers in $(cut -d: -f2 /proc/self/cgroup); do
        new cgroup "/sys/fs/cgroup/${controllers#name=}" "${controllers/#name=/none,name=}"
    done
fi

cd /mnt
pivot_root . mnt
hash -r
umount --lazy /mnt
# Container runtimes mount overlays, which need an ordinary file system below them.
for directory in /var/lib/{containers,containerd,kubelet}; do
    mkdir -p "$directory" "/data$directory"
    mount --bind "/data$directory" "$directory"
done
mount --make-rshared /

ip -batch - << END
link set lo up
link add node0 up type bridge
address add $address/24 dev node0
END
# Clients must not occupy the ports that package/compose.yml publishes.
echo 40000 65000 > /proc/sys/net/ipv4/ip_local_port_range
echo node > /etc/hostname
echo "nameserver $address" > /etc/resolv.conf
printf '%s\n' {127.0.0.1,::1}\ localhost "$address node" > /etc/hosts

# Podman's default limits are above what a user namespace may set.
cat > /etc/containers/containers.conf << END
containers.default_ulimits = ["nofile=$(ulimit -Hn)", "nproc=8192"]
containers.keyring = false
containers.log_driver = "k8s-file"
engine.cgroup_manager = "cgroupfs"
engine.events_logger = "file"
engine.runtime = "runc"
engine.pull_policy = "never"
END
# Compose and Testcontainers ask for pulls regardless of that policy.
for registry in localhost $(sed -n 's|^FROM \([^/]*\)/.*|\1|p' /src/Containerfile | sort -u); do
    printf '%s\n' '[[registry]]' 'blocked = true' "location = '$registry'"
done > /etc/containers/registries.conf

# These would try to configure the kernel, or need a terminal.
options+=(systemd.mask={systemd-{binfmt,modules-load,sysctl}.service,getty.target})
options+=(systemd.mask=sys-kernel-{config,debug,tracing}.mount systemd.wants=podman.socket)
ln -s pts/ptmx /data/console /dev
# The host waits for this file.
: > /data/console
exec env container=sordini /usr/lib/systemd/systemd systemd.unit=multi-user.target "${options[@]}"

"""The Debian package and its units under systemd."""

import shlex

from machine import MachineTest
from machine.builds import CURRENT, PREVIOUS, Build

CONFIG = "/etc/sordini/server.properties"
DEFAULT, LEGACY = "/var/lib/sordini", "/var/lib/private/sordini"
# Bind mounts of this directory stand for a disk, since a user namespace has no block devices.
DISK = "/data/disk"
REMOVE_EVERYTHING = f"""
    dpkg --purge sordini
    umount --quiet /srv/disk {DEFAULT} {LEGACY} || true
    rm -rf /etc/sordini {{{DEFAULT},{LEGACY},/run/sordini,/etc/systemd/system/sordini,/srv/}}*
    rm -rf {DISK}
    sed -n 's/^\\(sordini[^:]*\\):.*/\\1/p' /etc/passwd | xargs -rn1 userdel
    : > /etc/fstab
    systemctl daemon-reload
    systemctl reset-failed
"""


class ServiceTest(MachineTest):
    def setUp(self) -> None:
        self.since = self.machine.output("date +@%s.%6N").strip()
        self.addCleanup(self.machine.output, REMOVE_EVERYTHING)

    def journal(self) -> str:
        return f"journalctl --since {self.since} --output cat"

    def sh(self, script: str) -> str:
        try:
            return self.machine.output(script)
        except AssertionError as error:
            error.add_note(self.machine.output(f"{self.journal()} | tail -n 25"))
            raise

    def install(self, build: Build = CURRENT) -> None:
        self.sh(f"dpkg --force-confold --install {build.directory}/*.deb")

    def configure(self, *lines: str, file: str = CONFIG) -> None:
        self.sh(f"printf '%s\\n' {shlex.join(lines)} >> {file}")

    def show(self, name: str, unit: str = "sordini") -> str:
        return self.sh(f"systemctl show --value --property {name} {unit}").strip()

    def logs(self, text: str) -> None:
        self.machine.until(f"{self.journal()} | grep -F {shlex.quote(text)}")

    def produce(self) -> None:
        self.sh("echo kept | sordini produce orders")

    def serves(self, directory: str, unit: str = "sordini") -> None:
        """The service runs in this directory, and has what was produced."""
        self.machine.until(f"systemctl is-active {unit}")
        self.assertEqual(self.sh("sordini consume orders"), "kept\n")
        lock = self.sh(f"cat {shlex.quote(directory)}/.lock")
        self.assertIn(f"pid {self.show('MainPID', unit)}\n", lock)

    def refuses(self, reason: str) -> None:
        self.since = self.sh("date +@%s.%6N").strip()
        self.sh("! systemctl restart sordini")
        self.logs(reason)
        self.assertEqual(self.show("MainPID"), "0")

    def mount(self, path: str) -> None:
        self.sh(f"mkdir -p {DISK}/lost+found {path}; mount --bind {DISK} {path}")

    def start_instances(self, *lines: str) -> None:
        """Three nodes, with the node's ID in place of {} in the lines."""
        voters = ",".join(f"{node}@127.0.0.{node}:9192" for node in (1, 2, 3))
        lines += ("listeners=PLAINTEXT://127.0.0.{}:9092", f"controller.quorum.voters={voters}")
        for node in (1, 2, 3):
            file = f"/etc/sordini/node-{node}.properties"
            self.configure(*(line.format(node) for line in lines), file=file)
        self.configure("MACHINE_NODES=3", file="/etc/sordini/environment")
        self.sh("systemctl disable --now sordini; systemctl start sordini@{1,2,3}")
        self.sh("sordini cluster check --wait 200")


class Package(ServiceTest):
    def test_it_installs_reinstalls_and_purges(self) -> None:
        self.install()
        self.sh("systemctl is-enabled sordini; dpkg --verify sordini")
        owners = self.sh(f"stat -c '%a %U %G' /etc/sordini {CONFIG} {DEFAULT}").splitlines()
        expected = ["2750 root sordini-config", "640 root sordini-config", "700 sordini sordini"]
        self.assertEqual(owners, expected)
        self.produce()
        self.configure("num.partitions=2")
        self.sh("systemctl disable sordini")
        self.install()
        self.serves(DEFAULT)
        self.sh(f"grep num.partitions=2 {CONFIG}; ! systemctl is-enabled sordini")
        # Also with a permanent user, the service writes nowhere else.
        self.sh("grep ^sordini: /etc/passwd")
        inside = f"nsenter --mount --target {self.show('MainPID')}"
        self.assertIn("Read-only", self.machine.run(f"{inside} touch /srv/file").stderr)
        self.sh("dpkg --purge sordini; test ! -e /etc/sordini; ! systemctl is-active sordini")
        self.assertNotIn("sordini", self.sh("dpkg-statoverride --list || true"))
        self.install()
        self.serves(DEFAULT)

    def test_it_restarts_after_signals_and_until_its_address_exists(self) -> None:
        self.install()
        self.produce()
        for signal in ("KILL", "TERM"):
            pid = self.show("MainPID")
            self.sh(f"kill -{signal} {pid}")
            self.machine.until(f"test ! -e /proc/{pid}")
            self.serves(DEFAULT)
        self.configure("listeners=PLAINTEXT://10.200.0.250:9092")
        self.sh("! systemctl restart sordini")
        self.machine.until("(($(systemctl show --value -p NRestarts sordini) > 6))")
        self.addCleanup(self.sh, "ip address delete 10.200.0.250/32 dev node0")
        self.sh("ip address add 10.200.0.250/32 dev node0")
        self.assertEqual(
            self.machine.until("sordini consume orders -b 10.200.0.250:9092"), "kept\n"
        )

    def test_reload_serves_a_renewed_certificate(self) -> None:
        def issue(name: str) -> None:
            self.sh(
                f"openssl req -x509 -newkey ed25519 -nodes -subj /CN={name} -keyout - > /srv/new;"
                "install -m 640 -g sordini-config /srv/new /etc/sordini/broker.pem"
            )

        self.install()
        issue("first")
        self.configure("listeners=SSL://:9092", "ssl.keystore.location=/etc/sordini/broker.pem")
        self.sh("systemctl restart sordini")
        pid = self.show("MainPID")
        issue("second")
        self.sh("systemctl reload sordini")
        self.logs("SIGHUP: reloading")
        self.machine.until("openssl s_client -connect 127.0.0.1:9092 | grep 'CN *= *second'")
        self.assertEqual(self.show("MainPID"), pid)

    def test_instances_have_their_own_disks_and_a_decommissioned_one_stays_down(self) -> None:
        self.install()
        self.start_instances("log.dirs=/srv/disk{}")
        self.assertEqual(self.sh("stat -c %U /srv/disk?"), "sordini-1\nsordini-2\nsordini-3\n")
        self.sh(f"rm -r {DEFAULT}")
        self.configure("log.dirs=/srv/disk1")
        self.refuses("another process uses /srv/disk1")
        self.sh("systemctl stop sordini; sordini cluster decommission 3 --yes")
        self.machine.until("systemctl show -p SubState sordini@3 | grep -x SubState=failed")
        self.assertEqual(self.show("ExecMainStatus", "sordini@3"), "78")


class Disks(ServiceTest):
    def test_log_dirs_is_used_and_a_change_never_leaves_the_data_behind(self) -> None:
        self.install()
        self.sh("echo secret | sordini user add alice")
        first = '/srv/a "$b/sordini'
        self.configure(f"log.dirs={first}")
        self.sh("systemctl restart sordini")
        self.assertIn("alice", self.sh("sordini user list"))
        self.produce()
        self.serves(first)

        self.sh("mkdir /srv/kafka; touch /srv/kafka/meta.properties")
        for unused in ("/srv/kafka", "/tmp/kafka-logs", "relative", "/srv/second"):
            self.configure(f"log.dirs={unused}")
            self.sh("systemctl restart sordini")
            self.logs(f"{unused} is not used")
            self.serves(first)
        self.assertEqual(self.sh("stat -c %U /srv/kafka"), "root\n")

        self.sh(f"systemctl stop sordini; cp -r '{first}' /srv/second")
        self.refuses("remove one of them")
        self.sh(f"rm -r '{first}'")
        self.serves("/srv/second")
        # As after a restore into the default directory.
        self.sh(f"systemctl stop sordini; mv -T /srv/second {DEFAULT}")
        self.refuses(f"but {DEFAULT} has data")

    def test_it_waits_for_a_disk_that_it_has_used(self) -> None:
        self.mount(DEFAULT)
        self.install()
        self.produce()
        self.sh(f"systemctl stop sordini; umount {DEFAULT}")
        self.refuses(f"{DEFAULT}, which is not mounted")
        self.assertEqual(self.sh(f"ls -A {DEFAULT}"), "")
        self.mount(DEFAULT)
        self.serves(DISK)

        # The manual's way to replace a node, and the message's way to give up a disk.
        self.sh(f"systemctl stop sordini; rm -r {DEFAULT}/*; systemctl start sordini")
        self.assertNotIn("orders", self.sh("sordini topic list"))
        self.sh(f"systemctl stop sordini; umount {DEFAULT}; truncate -s 0 {DEFAULT}.location")
        self.sh("systemctl start sordini")

    def test_it_waits_for_a_disk_in_fstab_even_at_first(self) -> None:
        # The mount fails while a file is in place of the disk.
        self.sh(f"touch {DISK}; mkdir /srv/disk")
        self.configure(f"{DISK} /srv/disk none bind,nofail", file="/etc/fstab")
        self.install()
        self.configure("log.dirs=/srv/disk/sordini")
        self.refuses("/srv/disk is not mounted")
        self.assertEqual(self.sh("ls -A /srv/disk"), "")
        self.sh(f"rm {DISK}; mkdir -p {DISK}")
        self.machine.until("systemctl is-active sordini")
        self.produce()
        self.serves(f"{DISK}/sordini")

    def test_neither_side_of_a_new_mount_is_mistaken_for_the_other(self) -> None:
        self.install()
        self.produce()
        self.sh("systemctl stop sordini")
        self.mount(DEFAULT)
        self.refuses("hides the data")
        self.sh(f"systemctl stop sordini; umount {DEFAULT}; cp -a {DEFAULT}/. {DISK}")
        self.mount(DEFAULT)
        self.sh("systemctl start sordini")
        self.serves(DISK)
        self.sh(f"systemctl stop sordini; umount {DEFAULT}")
        self.refuses("which is not mounted")


class Upgrades(ServiceTest):
    def setUp(self) -> None:
        self.need_previous()
        super().setUp()

    def test_data_stays_despite_an_ignored_log_dirs_and_can_be_moved(self) -> None:
        self.install(PREVIOUS)
        self.sh(f"systemctl stop sordini; cp -r {LEGACY} /srv/stale")
        self.configure("log.dirs=/srv/stale")
        self.sh("systemctl start sordini")
        self.produce()
        uid = self.show("UID")
        for build in (CURRENT, PREVIOUS, CURRENT):
            self.install(build)
            self.serves(LEGACY)
            self.assertEqual(self.show("UID"), uid)
        self.logs("/srv/stale is not used")
        self.sh(f"systemctl stop sordini; rm -r /srv/stale; mv -T $(realpath {DEFAULT}) /srv/stale")
        self.sh("systemctl start sordini")
        self.serves("/srv/stale")

    def test_a_disk_that_is_missing_during_the_upgrade_is_awaited(self) -> None:
        self.mount(LEGACY)
        self.install(PREVIOUS)
        self.produce()
        self.sh(f"systemctl stop sordini; umount {LEGACY}")
        self.install()
        self.refuses("is empty, although the service has run")
        self.mount(LEGACY)
        self.serves(DISK)

    def test_a_drop_in_keeps_its_own_directory(self) -> None:
        self.machine.write(
            "/etc/systemd/system/sordini.service.d/disk.conf",
            "[Service]\nReadWritePaths=/srv/own\nExecStart=\n"
            f"ExecStart=/usr/bin/sordini serve --config {CONFIG} --data /srv/own/data\n",
        )
        self.sh("mkdir -m 777 /srv/own")
        self.install(PREVIOUS)
        self.produce()
        self.install()
        self.serves("/srv/own/data")

    def test_instances_keep_their_data(self) -> None:
        self.install(PREVIOUS)
        self.start_instances("log.dirs=/srv/ignored")
        self.produce()
        self.install()
        for node in (1, 2, 3):
            unit = f"sordini@{node}"
            self.serves(f"{LEGACY}-{node}", unit)
            self.sh(f"cmp /proc/{self.show('MainPID', unit)}/exe /usr/local/bin/sordini")
        self.sh("sordini cluster check --wait 200; test ! -e /srv/ignored")

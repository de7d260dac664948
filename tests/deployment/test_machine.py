"""The test machine's isolation."""

import os
from pathlib import Path

from machine import Machine, MachineTest


class Isolation(MachineTest):
    def test_it_shares_no_namespace_and_has_no_route_out(self) -> None:
        process = Path(f"/proc/{self.machine.pid}")
        for kind in ("user", "net", "mnt", "pid", "cgroup", "ipc", "uts"):
            self.assertFalse((process / "ns" / kind).samefile(f"/proc/self/ns/{kind}"), kind)
        self.assertNotEqual(process.stat().st_uid, 0)
        self.assertEqual(self.machine.output("ip route show default; ip -6 route show default"), "")
        self.machine.output("test ! -w /src; test ! -w /proc/sys/vm/overcommit_memory")

    def test_a_second_machine_is_independent_and_leaves_nothing(self) -> None:
        other = Machine(f"second-{os.getpid()}")
        self.addCleanup(other.remove)
        other.boot()
        other.output("rm /usr/bin/kcat")
        groups = [Path(line) for line in other.lines("cgroups")]
        other.remove()
        self.assertEqual([path for path in (*groups, other.state) if path.exists()], [])
        self.machine.output("test -x /usr/bin/kcat; systemctl is-active multi-user.target")

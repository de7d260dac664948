"""Kills, hung disks and lost nodes, one after the other. Everything must recover from each."""

import logging
import time
from collections.abc import Callable, Sequence

from ..audit import History
from ..faults import Fault
from ..run import await_progress, wait
from .clusters import Standby, Tiered

KINDS = ["kills", "hung disks", "lost nodes", "replacements"]
# A restart hides a leak. So after this share of the run, one node and the standby keep running.
SURVIVOR, SPARED_AFTER = 1, 0.25
# The share of hung disks and lost nodes during which another node is killed.
OVERLAP = 0.3

log = logging.getLogger(__name__)


class Failures(Fault):
    """Draws from a shuffled deck, so that even a short run has every kind."""

    interval = (2.0, 10.0)

    def __init__(
        self, standby: Standby, history: History, seed: int, seconds: float, work: Sequence[str]
    ) -> None:
        super().__init__("faults", standby.source, history, seed)
        self.nodes, self.standby, self.required = standby.source, standby, work
        self.spared_from = time.monotonic() + SPARED_AFTER * seconds
        self.deck: list[Callable[[], None]] = []

    def strike(self) -> None:
        if not self.deck:
            self.deck = [
                lambda: self.kill(self.nodes, 1),
                lambda: self.kill(self.nodes, self.random.choice([1, 2, 2, 5])),
                lambda: self.kill(self.standby, 1),
                lambda: self.hang(until_replaced=False),
                lambda: self.hang(until_replaced=True),
                lambda: self.lose(until_replaced=False),
                lambda: self.lose(until_replaced=True),
            ]
            self.random.shuffle(self.deck)
        self.deck.pop()()
        began = time.monotonic()
        # Only after this may the next disk be lost.
        self.nodes.wait_until_whole()
        self.standby.wait_until_whole()
        healthy = time.monotonic()
        self.standby.check_mirror()
        await_progress(self.history, self.required)
        seconds = healthy - began, time.monotonic() - healthy
        log.info("healthy after %.1f s, and all clients at work after %.1f s more", *seconds)

    def victims(self, cluster: Tiered) -> list[int]:
        """The nodes that may be killed, in random order."""
        nodes = self.random.sample(cluster.ids, len(cluster.ids))
        is_spared = time.monotonic() > self.spared_from
        return [n for n in nodes if n in cluster.running and not (is_spared and n == SURVIVOR)]

    def kill(self, cluster: Tiered, count: int, but: int | None = None) -> None:
        cluster.check_alive()
        nodes = [node for node in self.victims(cluster) if node != but][:count]
        downtime = self.random.uniform(0, 5)
        if not nodes:
            return
        log.info("kill %s of the %s for %.1f s", nodes, cluster.directory.name, downtime)
        cluster.kill(*nodes)
        self.history.count("kills" if cluster is self.nodes else "kills of the standby")
        self.stopping.wait(downtime)
        for node in nodes:
            cluster.launch(node)

    def hang(self, until_replaced: bool) -> None:
        node = self.random.choice(self.nodes.ids)
        file = self.nodes.hang_file(node)
        log.info("the disk of node %d hangs", node)
        file.touch()
        # A statically linked program ignores LD_PRELOAD.
        wait(self.history, f"a sync of node {node} to hang", lambda: file.stat().st_size > 0)
        self.history.count("hung disks")
        self.outlast(node, until_replaced)
        log.info("the disk of node %d works again", node)
        file.unlink()

    def lose(self, until_replaced: bool) -> None:
        self.nodes.check_alive()
        node = self.victims(self.nodes)[0]
        log.info("node %d is lost with its disk", node)
        self.nodes.lose(node)
        self.history.count("lost nodes")
        self.outlast(node, until_replaced)
        log.info("node %d starts empty", node)
        self.nodes.launch(node)

    def outlast(self, node: int, until_replaced: bool) -> None:
        """What happens while a node is out of order."""
        self.pause(1, 8)
        if self.random.random() < OVERLAP:
            self.kill(self.nodes, 1, but=node)
        if until_replaced:
            what = f"the balancer to replace node {node}"
            if wait(self.history, what, lambda: self.nodes.is_replaced(node), pause=2):
                self.history.count("replacements")

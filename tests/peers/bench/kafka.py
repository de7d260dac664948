"""How Apache Kafka and its tools are configured and started."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from . import certificates, proc
from .cluster import HOST, Cluster
from .errors import BenchError
from .options import ROOT
from .results import KAFKA
from .run import Run

JARS = ROOT / "target" / "peers" / "kafka-jars"
LOG4J = Path(__file__).resolve().parents[1] / "kafka" / "log4j2.properties"
CLUSTER_ID = "AAAAAAAAQACAAAAAAAAAAQ"
# The options of Kafka's start scripts, without JMX and the GC log.
JVM = [
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
]
BROKER_HEAP, TOOL_HEAP = ["-Xms1G", "-Xmx1G"], ["-Xmx512M"]
# Retention must free the disk within seconds, as Sordini's does.
RETENTION = {
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "1000",
    "log.segment.delete.delay.ms": "1000",
}
# Otherwise a pause would count as a failure, and the next turn would measure the recovery.
PAUSE = {
    "broker.session.timeout.ms": "3600000",
    "controller.quorum.fetch.timeout.ms": "3600000",
    "replica.lag.time.max.ms": "3600000",
}


def java(heap: list[str], main: str, *arguments: str, classes: Path | None = None) -> list[str]:
    # The locale fixes the format of the numbers that the tools print.
    options = [f"-Dlog4j2.configurationFile={LOG4J}", "-Duser.language=en", "-Duser.country=US"]
    path = f"{JARS}/*" + (f":{classes}" if classes else "")
    return ["java", *heap, *JVM, *options, "-cp", path, main, *arguments]


def tool(name: str, *arguments: str) -> list[str]:
    return java(TOOL_HEAP, f"org.apache.kafka.tools.{name}", *arguments)


def version() -> str:
    return next(JARS.glob("kafka_2.13-*.jar")).stem.removeprefix("kafka_2.13-")


def compilers(cluster: Cluster) -> list[proc.Task]:
    threads = (thread for pid in cluster.pids for thread in proc.threads(pid))
    return [thread for thread in threads if "CompilerThre" in thread.name]


def compiler_cpu(cluster: Cluster) -> float:
    """CPU seconds of the JIT compilers."""
    return sum(thread.cpu for thread in compilers(cluster))


@contextmanager
def compiling_first(cluster: Cluster) -> Iterator[None]:
    """Raises the JIT compilers' priority, if permitted: on few cores the load starves them."""

    def renice(niceness: int) -> None:
        for thread in compilers(cluster):
            with suppress(PermissionError, ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, thread.id, niceness)

    renice(os.nice(0) - 10)
    try:
        yield
    finally:
        renice(os.nice(0))


class Kafka(Cluster):
    """Each node is a broker and a controller."""

    is_jvm = True

    def __init__(self, run: Run, nodes: int, is_paused: bool = True) -> None:
        super().__init__(KAFKA, nodes, run.scratch, run.logs, run.options.cloud)
        self.common = {
            "ssl.keystore.location": str(certificates.keystore(run.scratch)),
            "ssl.keystore.type": "PEM",
            "offsets.topic.replication.factor": str(nodes),
            "share.coordinator.state.topic.replication.factor": str(nodes),
            "share.coordinator.state.topic.min.isr": str(min(nodes, 2)),
            **RETENTION,
            **(PAUSE if is_paused else {}),
            **dict(run.options.kafka_settings),
        }

    def settings(self, node: int) -> dict[str, str]:
        return {
            "node.id": str(node),
            "process.roles": "broker,controller",
            "listeners": f"{self.listeners(node)},CONTROLLER://{HOST}:{self.ports[node].peer}",
            "advertised.listeners": self.listeners(node),
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": self.voters(),
            "log.dirs": str(self.data(node)),
            **self.common,
        }

    def command(self, node: int) -> list[str]:
        return java(BROKER_HEAP, "kafka.Kafka", str(self.config(node)))

    def prepare(self) -> None:
        super().prepare()
        for node in self.ports:
            arguments = ["format", "-t", CLUSTER_ID, "-c", str(self.config(node))]
            command = java(TOOL_HEAP, "kafka.tools.StorageTool", *arguments)
            done = subprocess.run(command, capture_output=True, text=True)
            if done.returncode != 0:
                output = (done.stdout + done.stderr).strip()[:500]
                raise BenchError(f"Kafka cannot format its directory; check --kafka-set: {output}")

"""How MirrorMaker 2 is fetched, configured and started."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from . import kafka
from .children import spawn
from .cluster import Cluster, write_properties
from .run import Run

JARS = kafka.JARS.with_name("mirror-maker-jars")
# Its defaults of 16 KiB, with one request in flight, would understate it.
PRODUCER = {"batch.size": "524288", "linger.ms": "10"}


def fetch() -> None:
    """Kafka's own jars have all that these two need."""
    for name in ("connect-mirror", "connect-mirror-client"):
        if not (JARS / f"{name}-{kafka.version()}.jar").exists():
            artifact = f"-Dartifact=org.apache.kafka:{name}:{kafka.version()}"
            goal = ["dependency:copy", artifact, f"-DoutputDirectory={JARS}"]
            subprocess.run(["mvn", "-q", "-B", *goal], check=True)


@contextmanager
def running(
    run: Run, source: Cluster, target: Cluster, topic: str
) -> Iterator[subprocess.Popen[str]]:
    """It copies only the records of one topic, under the same name."""
    settings = {
        "clusters": "source,target",
        "source.bootstrap.servers": source.bootstrap(),
        "target.bootstrap.servers": target.bootstrap(),
        "source->target.enabled": "true",
        "source->target.topics": topic,
        "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
        "replication.factor": str(target.nodes),
        "offset-syncs.topic.replication.factor": str(source.nodes),
        "emit.heartbeats.enabled": "false",
        "emit.checkpoints.enabled": "false",
        "sync.topic.acls.enabled": "false",
        "sync.topic.configs.enabled": "false",
        **{f"{kind}.storage.replication.factor": "1" for kind in ("config", "offset", "status")},
        **{f"target.producer.{key}": value for key, value in PRODUCER.items()},
    }
    run.results.settings["MirrorMaker 2"] = settings
    file = run.scratch / "mirror-maker.properties"
    write_properties(file, settings)
    main = "org.apache.kafka.connect.mirror.MirrorMaker"
    command = kafka.java(kafka.BROKER_HEAP, main, str(file), classes=JARS / "*")
    with (run.logs / "mirror-maker.log").open("ab") as log, spawn(command, log) as process:
        try:
            yield process
        finally:
            process.kill()

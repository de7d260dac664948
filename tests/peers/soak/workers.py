"""The members of a share group, which read both topics as one queue."""

import logging
import random
import time

import confluent_kafka as kafka
from confluent_kafka import admin
from kills import take

from .audit import TOPICS, History, Place
from .clients import TIMEOUT, Client, note
from .cluster import Cluster

WORKERS = "soak-workers"
RELEASE_SHARE = 0.05
CONFIG = {
    "share.auto.offset.reset": "earliest",
    "share.isolation.level": "read_committed",
    "share.record.lock.duration.ms": "15000",
    # The most that is allowed, so that faults do not use up a record's attempts.
    "share.delivery.count.limit": "10",
}

log = logging.getLogger(__name__)


def configure(cluster: Cluster) -> None:
    client = admin.AdminClient(cluster.client({}))
    operation = admin.AlterConfigOpType.SET
    entries = [admin.ConfigEntry(k, v, incremental_operation=operation) for k, v in CONFIG.items()]
    group = admin.ConfigResource(admin.ResourceType.GROUP, WORKERS, incremental_configs=entries)
    client.incremental_alter_configs([group])[group].result(TIMEOUT)


class Worker(Client):
    """Accepts most records, and releases some on their first delivery."""

    def __init__(self, number: int, cluster: Cluster, history: History, seed: int) -> None:
        super().__init__(f"soak-worker{number}", cluster, history)
        self.random = random.Random(f"{seed} {self.name}")
        # When the client last had no records. Those of later polls were acquired after that.
        self.drained = time.monotonic()

    def work(self) -> None:
        keys = {"group.id": WORKERS, "share.acknowledgement.mode": "explicit"}
        with kafka.ShareConsumer(self.cluster.client(keys)) as member:
            member.subscribe(list(TOPICS))
            while not self.stopping.is_set():
                try:
                    self.poll(member)
                except kafka.KafkaException as error:
                    log.info("%s", error)

    def poll(self, member: kafka.ShareConsumer) -> None:
        history, began = self.history, time.monotonic()
        accepted: list[Place] = []
        messages = member.poll(0.01)
        if not len(messages):
            self.drained = began
            self.stopping.wait(self.cluster.rest / 4)
            return
        for message in messages:
            if error := message.error():
                raise RuntimeError(f"a record has the error {error}")
            [partition] = note(history, history.delivered, message)
            place = (partition, take(message).offset)
            history.acquired(place, self.drained)
            if message.delivery_count() == 1 and self.random.random() < RELEASE_SHARE:
                member.acknowledge(message, kafka.AcknowledgeType.RELEASE)
                history.count("releases")
            else:
                member.acknowledge(message, kafka.AcknowledgeType.ACCEPT)
                accepted.append(place)
        history.processed.update(accepted)
        results = member.commit_sync(TIMEOUT).items()
        confirmed = {(p.topic, p.partition) for p, error in results if error is None}
        for place in accepted:
            if place[0] in confirmed:
                history.confirmed(place, time.monotonic())
            history.count("accepts" if place[0] in confirmed else "unconfirmed accepts")

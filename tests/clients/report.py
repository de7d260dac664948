"""A consumer group's life with default client IDs: `report.py CLIENT BOOTSTRAP STEP`.

`clean` hands partitions over while records are prefetched. `faulty` expects the first Produce to
lose its response and the first commit to be rejected.
"""

import contextlib
import sys
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka
import kafka

CLIENT, BOOTSTRAP, STEP = sys.argv[1:]
COUNT = 90 if STEP == "clean" else 1


class Member:
    """A consumer that commits only when it is told to."""

    def __init__(self, group: str) -> None:
        if CLIENT == "kafka-python":
            self.consumer = kafka.KafkaConsumer(
                bootstrap_servers=BOOTSTRAP,
                group_id=group,
                auto_offset_reset="earliest",
                enable_auto_commit=False,
                heartbeat_interval_ms=200,
            )
        else:
            config = {
                "bootstrap.servers": BOOTSTRAP,
                "group.id": group,
                "group.protocol": CLIENT.removeprefix("confluent-"),
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
            }
            self.consumer = confluent_kafka.Consumer(config)
        self.consumer.subscribe(["orders"])
        if CLIENT == "kafka-python":
            self.consumer.topics()  # before the first join: see kafka_python_basic.py

    def read(self, count: int) -> Member:
        while count:
            if CLIENT == "kafka-python":
                count -= sum(map(len, self.consumer.poll(1000, max_records=count).values()))
            else:
                message = self.consumer.poll(1)
                count -= message is not None and not message.error()
        return self

    def commit_and_close(self) -> None:
        with contextlib.closing(self.consumer):
            self.consumer.commit(**({} if CLIENT == "kafka-python" else {"asynchronous": False}))


def produce() -> None:
    if CLIENT == "kafka-python":
        producer = kafka.KafkaProducer(
            bootstrap_servers=BOOTSTRAP, enable_idempotence=STEP == "clean", retries=5
        )
        send = producer.send
    else:
        producer = confluent_kafka.Producer({"bootstrap.servers": BOOTSTRAP})
        send = producer.produce
    for number in range(COUNT):
        send("orders", str(number).encode(), partition=number % 3)
    producer.flush()


produce()
if STEP == "clean":
    Member("billing").read(10).commit_and_close()
    Member("billing").read(COUNT - 10).commit_and_close()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda group: Member(group).read(COUNT).commit_and_close(), ["a", "b"]))
else:
    with contextlib.suppress(confluent_kafka.KafkaException, kafka.errors.KafkaError):
        Member("billing").read(2).commit_and_close()
    Member("billing").read(2).commit_and_close()

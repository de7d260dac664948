"""Commits a record and an offset with each of twelve librdkafka producers, for each line of input.

Prints how many still commit. Their groups differ, so that every node is a coordinator.
"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor, wait

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

BROKERS, TOPIC, TIMEOUT = sys.argv[1], sys.argv[2], float(sys.argv[3])
COUNT = 12


class Application:
    """A transactional producer, and the group for which it commits."""

    def __init__(self, number: int) -> None:
        consumer = Consumer({"group.id": f"group-{number}", "log_level": 0})
        self.group = consumer.consumer_group_metadata()
        consumer.close()
        self.producer = Producer(
            {"bootstrap.servers": BROKERS, "transactional.id": f"id-{number}", "log_level": 0}
        )
        self.producer.init_transactions(TIMEOUT)

    def commit(self) -> bool:
        """Whether a transaction completes. It writes to every node before it sends its offset."""
        try:
            self.producer.begin_transaction()
            for partition in range(3):
                self.producer.produce(TOPIC, b"x", partition=partition)
            self.producer.flush(TIMEOUT)
            offsets = [TopicPartition(TOPIC, 0, 1)]
            self.producer.send_offsets_to_transaction(offsets, self.group, TIMEOUT)
            self.producer.commit_transaction(TIMEOUT)
        except KafkaException as error:
            print(error, file=sys.stderr)
            return False
        return True


pool = ThreadPoolExecutor(COUNT)
applications = list(pool.map(Application, range(COUNT)))
for _ in sys.stdin:
    commits = {pool.submit(one.commit): one for one in applications}
    # A call that hangs ignores its own timeout.
    applications = [commits[done] for done in wait(commits, TIMEOUT).done if done.result()]
    print(len(applications), flush=True)
# A producer that hangs would also hang in its destructor.
os._exit(0)

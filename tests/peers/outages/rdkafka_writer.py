"""librdkafka with its defaults and idempotence. load.py describes the arguments and the output."""

import itertools
import select
import sys
import time
from functools import partial

import confluent_kafka as kafka

TICKS_PER_FLUSH = 10


def report(partition: int, number: int, error: kafka.KafkaError | None, _: kafka.Message) -> None:
    if error is None:
        print(f"acked {partition} {number} {time.monotonic_ns()}")
    else:
        print(f"failed {partition} {number} {error.name()}")


def main() -> None:
    addresses, topic, partitions, tick, name = sys.argv[1:]
    producer = kafka.Producer({"bootstrap.servers": addresses, "enable.idempotence": True})
    for number in itertools.count():
        if number % TICKS_PER_FLUSH == 0:
            print(f"sent {number}", flush=True)
            if select.select([sys.stdin], [], [], 0)[0]:
                break
        for partition in range(int(partitions)):
            done = partial(report, partition, number)
            producer.produce(topic, f"{name} {number}", partition=partition, on_delivery=done)
        # Polling instead of sleeping stamps each acknowledgement as it arrives.
        deadline = time.monotonic() + float(tick)
        while (left := deadline - time.monotonic()) > 0:
            producer.poll(max(left, 0.001))
    producer.flush()


if __name__ == "__main__":
    main()

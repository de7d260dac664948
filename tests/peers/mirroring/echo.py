"""One producer writes numbers to a partition, and one group member reads them, until killed.

Arguments: a JSON file of librdkafka's keys, and the topic. Each event is a line of output.
"""

import itertools
import json
import sys
from pathlib import Path
from typing import Any

import confluent_kafka as kafka


def on_delivery(error: kafka.KafkaError | None, sent: kafka.Message) -> None:
    print(f"error {error}" if error else f"acknowledged {(sent.value() or b'').decode()}")


def main(file: str, topic: str) -> None:
    keys = json.loads(Path(file).read_text())
    producer = kafka.Producer({**keys, "enable.idempotence": True})
    group = {"group.id": topic, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = kafka.Consumer({**keys, **group})
    consumer.subscribe([topic])
    for number in itertools.count():
        try:
            messages: list[Any] = consumer.consume(500, 0.2)
            offsets = [message.offset() for message in messages if not message.error()]
            for offset in offsets:
                print(f"read {offset}")
            if offsets and not any(one.error for one in consumer.commit(asynchronous=False)):
                print(f"committed {offsets[-1] + 1}")
            producer.poll(0)
            producer.produce(topic, str(number), on_delivery=on_delivery)
        except kafka.KafkaException as error:
            print(f"error {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])

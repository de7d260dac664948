"""A test written for the first sordini_test.py, which must keep working as a copied file."""

from kafka import KafkaConsumer, KafkaProducer
from sordini_test import Broker

with Broker("orders:1") as broker:
    fault = broker.fault("disconnect", when="after", api="Produce")
    producer = KafkaProducer(bootstrap_servers=broker.bootstrap, enable_idempotence=True)
    producer.send("orders", b"order-1").get(timeout=30)
    assert fault.hits() == 1

    options = {"auto_offset_reset": "earliest", "consumer_timeout_ms": 2000}
    consumer = KafkaConsumer("orders", bootstrap_servers=broker.bootstrap, **options)
    assert [record.value for record in consumer] == [b"order-1"]

    # Without idempotence the same fault stores a duplicate, so the test above proves something.
    broker.reset()
    fault = broker.fault("disconnect", when="after", times=1, api="Produce")
    producer = KafkaProducer(bootstrap_servers=broker.bootstrap, enable_idempotence=False)
    producer.send("orders", b"order-1").get(timeout=30)
    assert fault.hits(wait="1s") == 1
    fault.end()
    assert [record.value for record in broker.records("orders")] == ["order-1", "order-1"]

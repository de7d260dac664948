"""The REST proxy reads what confluent-kafka's serializers write, and the reverse.

See serializers.sh.
"""

import base64
import json
import sys
import time
import urllib.request
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import (
    Deserializer,
    MessageField,
    SerializationContext,
    Serializer,
)
from order_pb2 import Order

HTTP = sys.argv[1]
AVRO = """{"type": "record", "name": "Reading", "fields": [
    {"name": "at", "type": "long"}, {"name": "value", "type": ["null", "double"]}]}"""
JSON = '{"title": "Pair", "type": "object", "properties": {"z": {"type": "number"}}}'
ORDER = {
    "counts": {"a": 1},
    "id": "a",
    "price": {"currencyCode": "EUR", "units": "3", "nanos": 0},
    "due": {"year": 2030, "month": 0, "day": 0},
    "rate": {"value": "AQ==", "precision": 0, "scale": 2},
}


def ask(path: str, embedded: str, body: object = None) -> list[dict[str, object]]:
    """Only the response to a poll is used, which is a list of records."""
    kind = f"application/vnd.kafka.{embedded}.v2+json"
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": kind} if data else {"Accept": kind}
    with urllib.request.urlopen(urllib.request.Request(HTTP + path, data, headers)) as response:
        return json.loads(response.read() or "null")


def consume(topic: str, embedded: str, count: int) -> list[Any]:
    group = f"/consumers/{topic}-{embedded}"
    ask(group, embedded, {"name": "c", "format": embedded, "auto.offset.reset": "earliest"})
    partitions = {"partitions": [{"topic": topic, "partition": 0}]}
    ask(f"{group}/instances/c/assignments", embedded, partitions)
    values: list[Any] = []
    deadline = time.monotonic() + 60
    while len(values) < count:
        assert time.monotonic() < deadline, (topic, values)
        values += [one["value"] for one in ask(f"{group}/instances/c/records", embedded)]
    return values


def check(
    embedded: str,
    write: Serializer,
    read: Deserializer,
    value: object,
    shown: object,
    back: bool = True,
) -> None:
    topic = f"rest-{embedded}-{type(value).__name__}"
    context = SerializationContext(topic, MessageField.VALUE)
    written = write(value, context)
    record = {"value": base64.b64encode(written).decode(), "partition": 0}
    ask(f"/topics/{topic}", "binary", {"records": [record]})
    assert (found := consume(topic, embedded, 1)) == [shown], found
    assert read(written, context) == value
    if back:
        records = [{"value": shown, "partition": 0}]
        schema = int.from_bytes(written[1:5])
        ask(f"/topics/{topic}", embedded, {"value_schema_id": schema, "records": records})
        assert read(base64.b64decode(consume(topic, "binary", 2)[1]), context) == value
    print(f"Python and REST, {topic}: written and read")


def main() -> None:
    def registry() -> SchemaRegistryClient:
        return SchemaRegistryClient({"url": HTTP})

    reading = {"at": 2**63 - 1, "value": 0.1 + 0.2}
    shown = reading | {"value": {"double": 0.1 + 0.2}}
    check("avro", AvroSerializer(registry(), AVRO), AvroDeserializer(registry()), reading, shown)
    pair = {"z": 10**30, "a": "é"}
    read = JSONDeserializer(None, schema_registry_client=registry())
    check("jsonschema", JSONSerializer(JSON, registry()), read, pair, pair)
    order = Order(
        counts={"a": 1},
        id="a",
        price={"currency_code": "EUR", "units": 3},
        due={"year": 2030},
        rate={"value": b"\x01", "scale": 2},
    )
    settings = {"use.deprecated.format": False}
    # The proxy writes only the first message of a file. The index of Line counts a map entry.
    for value, fields in [(order, ORDER), (Order.Line(item="x"), {"item": "x"})]:
        write = ProtobufSerializer(type(value), registry(), settings)
        parse = ProtobufDeserializer(type(value), settings, registry())
        check("protobuf", write, parse, value, fields, back=value is order)


main()

"""confluent-kafka's serializers against the schema registry of a broker; see serializers.sh."""

import sys

import order_pb2
import person_pb2
import place_pb2
from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

KAFKA, HTTP = sys.argv[1:3]
AVRO = """{"type": "record", "name": "User", "namespace": "clients", "fields": [
    {"name": "name", "type": "string"},
    {"name": "age", "type": ["null", "int"], "default": null}]}"""
JSON = """{"title": "User", "type": "object", "properties": {"name": {"type": "string"}},
    "required": ["name"]}"""


def registry():
    """A client that remembers nothing."""
    return SchemaRegistryClient({"url": HTTP})


def protobuf(registry):
    return ProtobufDeserializer(person_pb2.Person, {"use.deprecated.format": False}, registry)


def main():
    person = person_pb2.Person(
        name="Ada", home=place_pb2.Place(town="London"), scores={"a": 7}, height=3
    )
    settings = {"use.deprecated.format": False}
    cases = {
        "avro": (AvroSerializer(registry(), AVRO), AvroDeserializer, {"name": "Ada", "age": 36}),
        "json": (
            JSONSerializer(JSON, registry()),
            lambda registry: JSONDeserializer(None, schema_registry_client=registry),
            {"name": "Ada"},
        ),
        "protobuf": (
            ProtobufSerializer(person_pb2.Person, registry(), settings),
            protobuf,
            person,
        ),
        "builtin": (
            ProtobufSerializer(order_pb2.Order, registry(), settings),
            lambda registry: ProtobufDeserializer(order_pb2.Order, settings, registry),
            order_pb2.Order(
                id="a",
                price={"currency_code": "EUR", "units": 3},
                due={"year": 2030},
                rate={"value": b"\x01", "scale": 2},
            ),
        ),
    }
    producer = Producer({"bootstrap.servers": KAFKA})
    for topic, (write, _, value) in cases.items():
        producer.produce(topic, write(value, SerializationContext(topic, MessageField.VALUE)))
    producer.flush()
    for topic, (_, reader, value) in cases.items():
        consumer = Consumer(
            {"bootstrap.servers": KAFKA, "group.id": topic, "auto.offset.reset": "earliest"}
        )
        consumer.subscribe([topic])
        message = consumer.poll(30)
        context = SerializationContext(topic, MessageField.VALUE)
        read = reader(registry())(message.value(), context)
        assert read == value, (topic, read, value)
        consumer.close()
        print(f"Python, {topic}: written and read")
    client = registry()
    imports = ["google/api/field_behavior.proto", "place.proto"]
    assert client.get_subjects() == sorted([f"{topic}-value" for topic in cases] + imports)
    assert not client.test_compatibility("avro-value", Schema('"int"', "AVRO"))
    try:
        client.register_schema("avro-value", Schema('"int"', "AVRO"))
        raise AssertionError("it was not refused")
    except SchemaRegistryError as error:
        assert error.http_status_code == 409, error
    assert client.set_compatibility("avro-value", "NONE") == {"compatibility": "NONE"}
    client.register_schema("avro-value", Schema('"int"', "AVRO"))
    assert client.get_latest_version("avro-value").version == 2
    assert client.delete_subject("avro-value") == [1, 2]
    assert client.delete_subject("avro-value", permanent=True) == [1, 2]


main()

"""gatewayd as the schema registry of confluent-kafka's serializers, with their default settings."""

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import schema_chaos
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from gateway import Gateway, avro_record, beside
from google.rpc.error_details_pb2 import QuotaFailure, RetryInfo
from harness import Context, Skip, case

Registry = Callable[[], SchemaRegistryClient]


@contextmanager
def registries(context: Context) -> Iterator[tuple[Registry, Registry]]:
    """New clients of two instances: records are written through one, and read through the other."""
    if not context.brokerd:
        raise Skip("needs a gatewayd beside brokerd")
    topic = context.topic("schemas")
    program, settings = beside(context.brokerd), {"kafkastore.topic": topic}
    with (
        Gateway(program, context.folder / f"{topic}-a", context.address, settings) as first,
        Gateway(program, context.folder / f"{topic}-b", context.address, settings) as second,
    ):
        yield (
            lambda: SchemaRegistryClient({"url": first.url}),
            lambda: SchemaRegistryClient({"url": second.url}),
        )
        first.stop()
        second.stop()


def round_trip(context: Context, topic: str, written: list[tuple[Any, Any]], read: Any) -> list:
    """Sends each value through its serializer, and returns what `read` makes of the records."""
    producer = Producer({"bootstrap.servers": context.address})
    for serializer, value in written:
        place = SerializationContext(topic, MessageField.VALUE, [])
        producer.produce(topic, serializer(value, place), partition=0, headers=place.headers)
    assert producer.flush(60) == 0
    consumer = Consumer(
        {"bootstrap.servers": context.address, "group.id": topic, "fetch.wait.max.ms": 10}
    )
    try:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        records = consumer.consume(len(written), 60)
    finally:
        consumer.close()
    return [
        read(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))
        for record in records
    ]


def require_incompatible(
    client: SchemaRegistryClient, topic: str, schema: Schema, word: str
) -> None:
    assert not client.test_compatibility(f"{topic}-value", schema)
    try:
        client.register_schema(f"{topic}-value", schema)
    except SchemaRegistryError as error:
        assert error.error_code == 409 and word in error.error_message, str(error)
    else:
        raise AssertionError("an incompatible schema was registered")


@case("schemas: Avro evolves, has references, and is found by id and by GUID")
def avro(context: Context) -> None:
    with registries(context) as (writer, reader):
        topic = context.topic("avro")
        writer().register_schema("part", Schema(avro_record("Part"), "AVRO"))
        fields = [
            {"name": "part", "type": "Part"},
            {"name": "note", "type": "string", "default": "-"},
        ]

        def order(fields: list) -> Schema:
            text = json.dumps({"type": "record", "name": "Order", "fields": fields}, indent=2)
            return Schema(text, "AVRO", [SchemaReference("Part", "part", 1)])

        part = {"part": {"field0": 1 << 60}}
        by_guid = {"schema.id.serializer": header_schema_id_serializer}
        written = [
            (AvroSerializer(writer(), order(fields[:1])), part),
            (AvroSerializer(writer(), order(fields), conf=by_guid), {**part, "note": "é"}),
            (
                AvroSerializer(writer(), order(fields[:1]), conf={"auto.register.schemas": False}),
                part,
            ),
        ]
        found = round_trip(context, topic, written, AvroDeserializer(reader(), order(fields)))
        assert found == [{**part, "note": note} for note in "-é-"], found
        assert reader().get_versions(f"{topic}-value") == [1, 2]
        added = order([*fields, {"name": "price", "type": "int"}])
        require_incompatible(writer(), topic, added, "price")


@case("schemas: Protobuf registers descriptors and their imports, and reads them back")
def protobuf(context: Context) -> None:
    with registries(context) as (writer, reader):
        # The first imports another file, and the second is nested in a later message.
        for message in (RetryInfo(retry_delay={"seconds": 3}), QuotaFailure.Violation(subject="é")):
            topic, kind = context.topic("protobuf"), type(message)
            latest = {"auto.register.schemas": False, "use.latest.version": True}
            # The client cannot use the latest version of a nested message.
            settings = [{}, {"auto.register.schemas": False}, latest if kind is RetryInfo else {}]
            written = [(ProtobufSerializer(kind, writer(), conf), message) for conf in settings]
            found = round_trip(context, topic, written, ProtobufDeserializer(kind, {}, reader()))
            assert found == [message] * 3, found
        stored = reader().get_latest_version(f"{topic}-value")
        assert stored.version == 1 and "message RetryInfo" in stored.schema.schema_str
        text = stored.schema.schema_str.replace("string subject = 1", "int32 subject = 1")
        changed = Schema(text, "PROTOBUF", stored.schema.references)
        require_incompatible(writer(), topic, changed, "subject")


@case("schemas: JSON Schema evolves while it is closed, and has references")
def json_schema(context: Context) -> None:
    with registries(context) as (writer, reader):
        topic = context.topic("json")
        writer().register_schema("count", Schema('{"type": "integer", "minimum": 0}', "JSON"))

        def order(**more: Any) -> Schema:
            properties = {"count": {"$ref": "count.json"}, **more}
            closed = {"type": "object", "properties": properties, "additionalProperties": False}
            text = json.dumps({"title": "Order", **closed})
            return Schema(text, "JSON", [SchemaReference("count.json", "count", 1)])

        values = [{"count": 1}, {"count": 2, "note": "é"}]
        schemas = [order(), order(note={"type": "string"})]
        written = [(JSONSerializer(s, writer()), v) for s, v in zip(schemas, values, strict=True)]
        read = JSONDeserializer(None, schema_registry_client=reader())
        assert round_trip(context, topic, written, read) == values
        require_incompatible(writer(), topic, order(note={"type": "integer"}), "note")


@case("schemas: an id means one schema while registries and brokers are killed", 300, True)
def kills(context: Context) -> None:
    seconds = 6 if context.short else 30
    seed = int(time.time())
    with context.own_cluster(schema_chaos.SETTINGS) as cluster:
        program = beside(context.brokerd)
        faults = schema_chaos.race(cluster, program, seconds, 2, seed, lambda text: None)
        assert not faults, f"seed {seed}: {faults}"

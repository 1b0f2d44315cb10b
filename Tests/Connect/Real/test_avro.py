"""The Avro converter against a real registry, with Confluent's Python serializers on the other side."""

import base64
import datetime
import decimal
import http.server
import json
import threading

from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from lab import BIN, PASSWORD, Broker, Lab, Postgres, Process, free_port, until

AVRO = "io.confluent.connect.avro.AvroConverter"


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]}


def sample(**fields):
    """A generator's schema whose fields each have one value."""
    types = {n: {"type": t, "arg.properties": {"options": [v]}} for n, (t, v) in fields.items()}
    return json.dumps(record("Row", **types))


class AvroTests(Lab):
    def setUp(self):
        self.broker = Broker(self)
        self.url = f"http://127.0.0.1:{free_port()}"
        lines = f"bootstrap.servers={self.broker.address}\nlisteners={self.url}\nrecords.listeners=\n"
        self.gateway = Process(self, [BIN / "gatewayd", self.file(lines)], ready="ready ")
        self.registry = SchemaRegistryClient({"url": self.url})

    def avro(self, part="value", **more):
        settings = {"schema.registry.url": self.url, **{name.replace("_", "."): v for name, v in more.items()}}
        return {f"{part}.converter": AVRO, **{f"{part}.converter.{name}": v for name, v in settings.items()}}

    def generate(self, topic, name=None, **settings):
        return self.broker.connect({"name": name or topic, "connector.class": "Datagen", "kafka.topic": topic,
                                    "max.interval": "0", "iterations": "1", **settings})

    def decoded(self, topic, data):
        return AvroDeserializer(self.registry)(data, SerializationContext(topic, MessageField.VALUE))

    def lines(self, path, count, sink):
        until(lambda: path.exists() and path.read_text().count("\n") >= count, sink.tail)
        return path.read_text().splitlines()

    def test_keys_and_values_are_registered_and_read_by_confluents_deserializer(self):
        strategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
        source = self.generate("orders", quickstart="orders", iterations="3", **self.avro("key"),
                               **self.avro(value_subject_name_strategy=strategy))
        self.assertEqual(source.wait(), 0, source.tail())
        records = self.broker.reader("orders").at_least(3)
        pairs = [(self.decoded("orders", r.key()), self.decoded("orders", r.value())["orderid"]) for r in records]
        self.assertEqual(sorted(pairs), [(0, 0), (1, 1), (2, 2)])
        self.assertEqual(sorted(self.registry.get_subjects()), ["orders-key", "orders-ksql.orders"])

    def test_logical_types_and_unions_go_both_ways(self):
        money = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
        schema = record(
            "shop.Sale", price=money, day={"type": "int", "logicalType": "date"},
            at={"type": "long", "logicalType": "timestamp-millis"}, note=["null", "string"], mixed=["int", "string"],
            state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}, tags={"type": "map", "values": "long"})
        schema["fields"][3]["default"] = None
        sale = {"price": decimal.Decimal("-12.50"), "day": datetime.date(2024, 2, 29),
                "at": datetime.datetime(2024, 2, 29, 1, 2, 3, tzinfo=datetime.UTC), "note": None,
                "mixed": "é", "state": "PAID", "tags": {"a": 1 << 40}}
        text, headers = json.dumps(schema), []
        data = AvroSerializer(self.registry, text)(sale, SerializationContext("sales", MessageField.VALUE))
        in_header = AvroSerializer(self.registry, text, conf={"schema.id.serializer": header_schema_id_serializer})
        bare = in_header(sale, SerializationContext("sales", MessageField.VALUE, headers))
        bad = [b'{"json":1}', b"\0\0\0\7\7", data[:-1]]
        self.broker.produce("sales", [(None, each) for each in [data, *bad, None]], partition=0)
        self.broker.produce("sales", [(None, bare)], partition=0, headers=headers)
        path = self.folder() / "out"
        sink = self.broker.connect({
            "name": "out", "connector.class": "FileStreamSink", "topics": "sales", "file": str(path), **self.avro(),
            "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "bad"})
        line = ("Struct{price=-12.50,day=2024-02-29,at=2024-02-29T01:02:03.000Z,mixed=Struct{string=é},state=PAID,"
                "tags={a=1099511627776}}")
        self.assertEqual(self.lines(path, 3, sink), [line, "null", line])
        self.assertCountEqual([letter.value() for letter in self.broker.reader("bad").at_least(3)], bad)

        option = {**sale, "price": -12.5, "day": 19782, "at": 1709168523000}
        schema_file = self.file(json.dumps({**schema, "arg.properties": {"options": [option]}}))
        settings = self.avro(enhanced_avro_schema_support="true", connect_meta_data="false", auto_register_schemas="false")
        source = self.generate("sales", **{"schema.filename": str(schema_file)}, **settings)
        self.assertEqual(source.wait(), 0, source.tail())
        self.assertEqual([r.value() for r in self.broker.reader("sales").at_least(7)].count(data), 2)

    def test_captured_changes_are_read_by_confluents_deserializer_while_their_table_changes(self):
        server = Postgres(self)
        server.sql("""CREATE TABLE "my-sales" (id serial PRIMARY KEY, "unit-price" numeric(8,2), old numeric, rest numeric,
                day date, tags text[], raw bytea, doc jsonb, ok bool, n smallint, f real, at timestamptz);
            INSERT INTO "my-sales" VALUES (1, -12.5, 1, 0.5, '2024-02-29', '{é,NULL}', '\\xff', '[1]', true, -7, 1.5,
                '2024-02-29 01:02:03+00')""")
        settings = server.capture() | {"topic.prefix": "my-shop", "column.propagate.source.type": ".*"} | self.avro("key")
        source = self.broker.connect(settings | self.avro())
        source.says("scrub.invalid.names=true")
        self.assertEqual(source.wait(), 1)
        source = self.broker.connect(settings | self.avro(scrub_invalid_names="true"))
        source.says("has copied")
        server.sql("""ALTER TABLE "my-sales" ADD note text, DROP old; UPDATE "my-sales" SET note = 'new';
            ALTER TABLE "my-sales" ALTER n TYPE bigint; UPDATE "my-sales" SET n = 5000000000; DELETE FROM "my-sales";""")
        topic = "my-shop.public.my-sales"
        reader = self.broker.reader(topic)
        records = reader.at_least(5, source)
        row = {"id": 1, "unit_price": decimal.Decimal("-12.50"), "rest": {"scale": 1, "value": b"\5"}, "day": 19782,
               "tags": ["é", None], "raw": b"\xff", "doc": "[1]", "ok": True, "n": -7, "f": 1.5,
               "at": "2024-02-29T01:02:03.000000Z"}
        values = [self.decoded(topic, each.value()) for each in records]
        self.assertEqual([each and (each["op"], each["after"]) for each in values], [
            ("r", row | {"old": {"scale": 0, "value": b"\1"}}), ("u", row | {"note": "new"}),
            ("u", row | {"note": "new", "n": 5000000000}), ("d", None), None])
        self.assertEqual([self.decoded(topic, each.key()) for each in records], [{"id": 1}] * 5)

        server.sql("""ALTER TABLE "my-sales" ALTER n TYPE text; INSERT INTO "my-sales" (id, n) VALUES (2, 'x')""")
        source.says("compatibility level to NONE")
        self.assertEqual(source.wait(), 1)
        self.registry.set_compatibility(f"{topic}-value", "NONE")
        source.start()
        self.assertEqual(self.decoded(topic, reader.at_least(6, source)[5].value())["after"]["n"], "x")

    def test_a_schema_evolves_until_it_is_incompatible(self):
        first = {"id": ("int", 1)}
        tolerant = {"errors.tolerance": "all", **self.avro()}
        for name, fields in (("a", first), ("b", {"id": ("long", 2)})):
            source = self.generate("rows", name, **{"schema.string": sample(**fields)}, **tolerant)
            self.assertEqual(source.wait(), 0, source.tail())
        source = self.generate("rows", "c", **{"schema.string": sample(id=("string", "x"))}, **tolerant)
        self.assertNotEqual(source.wait(), 0)
        self.assertIn("subject rows-value: the registry refuses", source.output)

        latest = record("Row", id=["null", "long"])
        latest["fields"].append({"name": "added", "type": "string", "default": "none"})
        self.registry.register_schema("rows-value", Schema(json.dumps(latest), "AVRO"))
        settings = self.avro(auto_register_schemas="false", use_latest_version="true")
        source = self.generate("rows", "d", **{"schema.string": sample(id=("int", 3))}, **settings)
        self.assertEqual(source.wait(), 0, source.tail())
        self.assertCountEqual([self.decoded("rows", r.value()) for r in self.broker.reader("rows").at_least(3)],
                              [{"id": 1}, {"id": 2}, {"id": 3, "added": "none"}])
        path = self.folder() / "out"
        sink = self.broker.connect(
            {"name": "out", "connector.class": "FileStreamSink", "topics": "rows", "file": str(path), **settings})
        self.assertEqual(sorted(self.lines(path, 3, sink)), [f"Struct{{id={n},added=none}}" for n in (1, 2, 3)])

    def test_a_registry_that_is_away_sets_no_record_aside(self):
        data = AvroSerializer(self.registry, '"string"')("kept", SerializationContext("in", MessageField.VALUE))
        self.broker.produce("in", [(None, data)])
        self.gateway.stop()
        path, tolerant = self.folder() / "out", {"errors.tolerance": "all", **self.avro()}
        sink = self.broker.connect(
            {"name": "out", "connector.class": "FileStreamSink", "topics": "in", "file": str(path), **tolerant})
        source = self.generate("users", quickstart="users", **tolerant)
        for process in (sink, source):
            process.says("keeps trying")
        self.gateway.start()
        self.assertEqual(self.lines(path, 1, sink), ["kept"])
        self.assertEqual(len(self.broker.reader("users").at_least(1, source)), 1)

    def test_the_login_is_sent_and_a_refusal_stops_the_connector(self):
        seen = []

        class Refusing(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                seen.append(self.headers["Authorization"])
                self.send_error(401)

            def log_message(self, *_):
                pass

        server = http.server.HTTPServer(("127.0.0.1", 0), Refusing)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        login = self.avro(basic_auth_credentials_source="USER_INFO", basic_auth_user_info=f"ann:{PASSWORD}")
        source = self.generate("users", quickstart="users", **login)
        self.assertNotEqual(source.wait(), 0)
        self.assertEqual(seen, ["Basic " + base64.b64encode(f"ann:{PASSWORD}".encode()).decode()])
        self.assertIn("basic.auth.user.info", source.output)
        self.assertNotIn(PASSWORD, source.output)

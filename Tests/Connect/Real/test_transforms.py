"""Transforms and converters in `apus connect run`."""

import json

from lab import PLAIN_JSON, Broker, Lab

KAFKA = "org.apache.kafka.connect.transforms."


def chain(**steps):
    """Takes each transform's class and settings, by its alias."""
    settings = {"transforms": ",".join(steps)}
    for alias, (name, own) in steps.items():
        settings |= {f"transforms.{alias}.{key}": value for key, value in {"type": name, **own}.items()}
    return settings


class Transforms(Lab):
    def setUp(self):
        self.broker = Broker(self)

    def test_a_source_routes_its_lines_and_a_sink_reshapes_them(self):
        source = {"name": "in", "connector.class": "FileStreamSource", "file": str(self.file("1700000000\n")), "topic": "a.b"}
        source |= {"value.converter": "io.debezium.converters.BinaryDataConverter",
                   "value.converter.delegate.converter.type": "org.apache.kafka.connect.json.JsonConverter",
                   "value.converter.delegate.converter.type.schemas.enable": "false",
                   "key.converter": "org.apache.kafka.connect.storage.StringConverter"}
        source |= chain(
            wrap=(KAFKA + "HoistField$Value", {"field": "at"}),
            cast=(KAFKA + "Cast$Value", {"spec": "at:int64"}),
            key=(KAFKA + "ValueToKey", {"fields": "at"}),
            header=(KAFKA + "InsertHeader", {"header": "from", "value.literal": "file"}),
            route=(KAFKA + "RegexRouter", {"regex": r"(\w+)\.(\w+)", "replacement": "$2-$1"}),
        )
        [record] = self.broker.reader("b-a").at_least(1, self.broker.connect(source))
        self.assertEqual((record.key(), record.value(), record.headers()),
                         (b"Struct{at=1700000000}", b'{"at":1700000000}', [("from", b"file")]))

        self.broker.produce("b-a", [(None, {"at": True})])
        out = self.folder() / "out"
        sink = {"name": "out", "connector.class": "FileStreamSink", "topics": "b-a", "file": str(out)} | PLAIN_JSON
        sink["key.converter"] = source["key.converter"]
        day = {"field": "at", "target.type": "string", "format": "yyyy-MM-dd", "unix.precision": "seconds"}
        sink |= chain(day=(KAFKA + "TimestampConverter$Value", day), place=(KAFKA + "InsertField$Value", {"offset.field": "n"}))
        done = self.broker.apus("connect", "run", self.file(json.dumps(sink), "a.json"), "--until-end")
        self.assertEqual((done.returncode, out.read_text()), (1, "{at=2023-11-14, n=0}\n"), done.stderr)
        self.assertIn("the transform day: at: a time must be", done.stderr)

    def test_a_dead_letter_of_a_source_keeps_what_was_masked_before_the_error(self):
        source = {"name": "in", "connector.class": "FileStreamSource", "file": str(self.file("card4111\n")), "topic": "a",
                  "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "bad"}
        source |= chain(
            wrap=(KAFKA + "HoistField$Value", {"field": "card"}),
            mask=(KAFKA + "MaskField$Value", {"fields": "card", "replacement": "x"}),
            cast=(KAFKA + "Cast$Value", {"spec": "card:int32"}),
        )
        [letter] = self.broker.reader("bad").at_least(1, self.broker.connect(source))
        self.assertEqual(letter.value(), b'{"card":"x"}')
        source |= {"name": "late", "transforms": "wrap,cast,mask", "errors.deadletterqueue.topic.name": "late"}
        [letter] = self.broker.reader("late").at_least(1, self.broker.connect(source))
        self.assertIsNone(letter.value())

"""The Elasticsearch sink against a small mock, or against the server on loopback that ELASTICSEARCH_URL names."""

import base64
import os
import time
import uuid
from urllib.parse import urlsplit

from confluent_kafka.admin import AdminClient, NewPartitions
from lab import PASSWORD, PLAIN_JSON, Broker, Lab, call, free_port, until
from search_mock import LEDGER, Mock, Relay, refusal

REAL = os.environ.get("ELASTICSEARCH_URL")
CONNECT, DEBEZIUM = "org.apache.kafka.connect.data.", "io.debezium."
UNCHANGED = "__debezium_unavailable_value"
LETTERS = {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"}


def struct(fields, row):
    return {"schema": {"type": "struct", "fields": fields}, "payload": row}


def unscaled(number):
    return base64.b64encode(number.to_bytes(16, "big", signed=True)).decode()


class ElasticsearchSink(Lab):
    def setUp(self):
        self.broker = Broker(self)
        self.mock = None if REAL else Mock(self)
        self.port = urlsplit(REAL).port if REAL else self.mock.server_port
        self.topic = f"Shop-{uuid.uuid4().hex}"
        self.index = self.topic.lower()
        self.settings = {
            "name": "search", "connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
            "topics": self.topic, "connection.url": f"http://127.0.0.1:{free_port()},http://127.0.0.1:{self.port}/",
            "type.name": "_doc", "behavior.on.null.values": "delete", **PLAIN_JSON,
        }

    def run_to_end(self, more=None, code=0):
        sink = self.broker.connect(self.settings | (more or {}), "--until-end")
        self.assertEqual(sink.wait(), code, sink.tail())
        return sink.output

    def documents(self):
        call(self.port, "POST", f"/{self.index}/_refresh")
        status, found = call(self.port, "GET", f"/{self.index}/_search?size=1000")
        return {hit["_id"]: hit["_source"] for hit in found["hits"]["hits"]} if status == 200 else {}

    def properties(self):
        return call(self.port, "GET", f"/{self.index}/_mapping")[1][self.index]["mappings"]["properties"]

    def count(self, query):
        return call(self.port, "POST", f"/{self.index}/_count", {"query": query})[1]["count"]

    def test_repeats_change_nothing_and_a_new_topics_lower_offsets_win(self):
        changes = [("a", {"n": 1}), ("b", {"n": 2}), (7, {"n": 3}), ("a", {"n": 4}), ("b", None), ("never", None)]
        self.broker.produce(self.topic, changes)
        for name in ("search", "repeat"):
            self.assertNotIn("higher version", self.run_to_end({"name": name}))
            self.assertEqual(self.documents(), {"a": {"n": 4}, "7": {"n": 3}})

        self.assertEqual(self.broker.apus("topics", "delete", self.topic).returncode, 0)
        self.broker.produce(self.topic, [("a", {"n": 5}), (7, None), ("b", {"n": 6})])
        self.assertIn("3 changes met a document with a higher version", self.run_to_end())
        self.assertEqual(self.documents(), {"a": {"n": 5}, "b": {"n": 6}})

    def test_a_move_past_a_refused_document_skips_no_held_change(self):
        self.broker.produce(self.topic, [("a", {"n": n}) for n in range(5)])
        self.run_to_end()
        self.assertEqual(self.broker.apus("topics", "delete", self.topic).returncode, 0)
        self.broker.produce(self.topic, [("a", {"n": 9}), ("b", {"n": "text"})])
        self.assertIn("mapper_parsing_exception", self.run_to_end(code=1))
        self.assertEqual(self.documents(), {"a": {"n": 9}})

    def test_a_moved_keys_older_change_is_left_out_also_after_a_restart(self):
        self.assertEqual(self.broker.apus("topics", "create", self.topic, "--partitions", 2).returncode, 0)
        now = int(time.time() * 1000)
        sinks = [{"name": method, "write.method": method, "transforms": "r", "transforms.r.regex": ".*",
                  "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter",
                  "transforms.r.replacement": f"{self.index}-{method}"} for method in ("insert", "upsert")]
        for partition, changes in ((1, [("a", {"n": 2}), ("b", None)]), (0, [(key, {"n": 1}) for key in "abc"])):
            self.broker.produce(self.topic, changes, partition=partition, timestamp=now + partition)
            for sink in sinks:
                self.run_to_end(sink)
        for sink in sinks:
            self.index = sink["transforms.r.replacement"]
            self.assertEqual(self.documents(), {"a": {"n": 2}, "c": {"n": 1}})
        self.broker.produce(self.topic, [("a", {"n": 1, "other": 1})], partition=0, timestamp=now)
        self.assertIn("later upsert with other fields", self.run_to_end(sinks[1], code=1))

    def test_moved_keys_are_ordered_from_memory_without_the_right_to_their_index(self):
        if REAL:
            self.skipTest("it needs the mock's faults")
        self.mock.forbidden.add(LEDGER)
        self.assertEqual(self.broker.apus("topics", "create", self.topic, "--partitions", 2).returncode, 0)
        now = int(time.time() * 1000)
        # Whichever partition is read first, one key's older change comes last.
        for partition, late, early in ((0, "a", "b"), (1, "b", "a")):
            self.broker.produce(self.topic, [(late, {"n": 2})], partition=partition, timestamp=now)
            self.broker.produce(self.topic, [(early, {"n": 1})], partition=partition, timestamp=now - 1000)
        self.assertIn("only from memory", self.run_to_end())
        self.assertEqual(self.documents(), {"a": {"n": 2}, "b": {"n": 2}})

    def test_a_request_that_arrives_after_its_timeout_undoes_nothing(self):
        relay = Relay(self, self.port)
        self.settings |= {"connection.url": f"http://127.0.0.1:{relay.server_port}", "write.method": "upsert"}
        self.broker.produce(self.topic, [(key, {"n": 0, "kept": 1}) for key in ("changed", "deleted", "revived")])
        self.run_to_end()
        relay.delayed = b'"n":1'
        late = [("changed", {"n": 1}), ("deleted", {"n": 1}), ("revived", None), ("new", {"n": 1}), ("brief", {"n": 1}),
                ("absent", None)]
        self.broker.produce(self.topic, late)
        self.run_to_end({"read.timeout.ms": "2000" if REAL else "500"})
        self.broker.produce(self.topic, [(key, None if key in ("deleted", "brief") else {"n": 2}) for key, _ in late])
        self.run_to_end()
        relay.deliver()
        self.assertEqual(self.documents(), {
            "changed": {"n": 2, "kept": 1}, "revived": {"n": 2}, "new": {"n": 2}, "absent": {"n": 2}})

    def test_a_busy_keys_upserts_do_together_what_they_would_do_one_by_one(self):
        self.settings |= {"write.method": "upsert", **LETTERS}
        self.broker.produce(self.topic, [(key, {"n": 0, "o": {"old": 1}}) for key in "abcd"])
        self.run_to_end()
        self.broker.produce(self.topic, [
            *(("a", {"n": n, "o": {f"x{n % 2}": n}}) for n in range(500)), ("b", {"o": None}), ("b", {"o": {"new": 1}}),
            ("c", None), ("c", {"n": 1}), ("d", {"good": 1}), ("d", {"n": "text"}), ("d", {"better": 1})])
        self.run_to_end()
        self.assertEqual(self.documents(), {
            "a": {"n": 499, "o": {"old": 1, "x0": 498, "x1": 499}}, "b": {"n": 0, "o": {"new": 1}}, "c": {"n": 1},
            "d": {"n": 0, "o": {"old": 1}, "good": 1, "better": 1}})
        self.assertEqual([letter.value() for letter in self.broker.reader("dead").at_least(1)], [b'{"n": "text"}'])

    def test_an_upsert_rounds_no_number_without_a_schema(self):
        self.broker.produce(self.topic, [("a", b'{"x":[0.12345678901234567891],"id":1234567890123456789012}'), ("a", {"n": 1})])
        call(self.port, "PUT", f"/{self.index}", {"mappings": {"properties": {"id": {"type": "keyword"}}}})
        self.run_to_end({"write.method": "upsert", "batch.size": "1"})
        self.assertEqual(self.documents(), {"a": {"x": ["0.12345678901234567891"], "id": 1234567890123456789012, "n": 1}})

    def test_upserts_go_through_the_indexs_pipeline(self):
        if not REAL:
            self.skipTest("the mock has no pipelines")
        call(self.port, "PUT", f"/_ingest/pipeline/{self.index}", {"processors": [{"uppercase": {"field": "text"}}]})
        call(self.port, "PUT", f"/{self.index}", {"settings": {"index.default_pipeline": self.index}})
        for text in ("first", "second"):
            self.broker.produce(self.topic, [("a", {"text": text})])
            self.run_to_end({"write.method": "upsert"})
            self.assertEqual(self.documents(), {"a": {"text": text.upper()}})

    def test_a_placeholder_is_never_stored_and_a_truncation_stops_the_sink(self):
        self.broker.produce(self.topic, [("a", {"n": 1, "body": "long"}), ("a", {"n": 2, "body": UNCHANGED})])
        self.assertRegex(self.run_to_end(code=1), "offset 1 .*field body has Debezium's placeholder")
        self.settings["write.method"] = "upsert"
        self.broker.produce(self.topic, [("b", {"n": 3, "body": UNCHANGED})])
        self.assertRegex(self.run_to_end(code=1), "offset 2 .*field body .*lacks its document")
        self.settings["behavior.on.unavailable.values"] = "omit"
        truncation = {"op": "t", "before": None, "after": None, "source": {"connector": "postgresql"}}
        self.broker.produce(self.topic, [(None, truncation)])
        self.assertRegex(self.run_to_end({"drop.invalid.message": "true"}, code=1), "offset 3 .*was truncated.*delete them first")
        admin = AdminClient({"bootstrap.servers": self.broker.address, "log_level": 0})
        admin.create_partitions([NewPartitions(self.topic, 2)])[self.topic].result()
        self.assertIn("in all 2 partitions, then delete them", self.run_to_end(code=1))
        self.run_to_end({"behavior.on.truncations": "ignore"})
        self.assertEqual(self.documents(), {"a": {"n": 2, "body": "long"}, "b": {"n": 3}})

    def test_what_key_ignore_would_lose_is_refused_or_warned_of(self):
        self.settings["key.ignore"] = "true"
        self.broker.produce(self.topic, [("a", {"n": 1}), ("a", None)])
        output = self.run_to_end(code=1)
        self.assertIn("can delete no document", output)
        self.assertNotIn("created again", output)
        self.assertEqual(self.broker.apus("topics", "delete", self.topic).returncode, 0)
        self.broker.produce(self.topic, [("b", {"n": 2})])
        self.assertIn("replacing the former one's documents", self.run_to_end())

    def test_a_fault_of_the_index_drops_no_record_and_a_large_one_slows_no_others(self):
        if REAL:
            self.skipTest("it needs the mock's faults")
        self.settings |= {"behavior.on.malformed.documents": "ignore", "batch.size": "16"}
        self.broker.produce(self.topic, [(n, {"text": "x" * (9000 if n == 0 else 1)}) for n in range(100)])
        for kind, reason in (("routing_missing_exception", "routing is required"),
                             ("illegal_argument_exception", "no write index is defined for alias [a]")):
            self.mock.item_faults = [refusal(400, kind, reason)]
            self.assertIn(reason, self.run_to_end(code=1))
        self.mock.most_bytes, self.mock.bulks = 8000, 0
        self.assertIn("too large", self.run_to_end())
        self.assertEqual(len(self.mock.documents), 99)
        self.assertLess(self.mock.bulks, 50)

    def test_a_schema_gives_the_mapping_and_upserts_merge(self):
        fields = [
            {"field": "price", "type": "bytes", "name": CONNECT + "Decimal",
             "parameters": {"scale": "2", "connect.decimal.precision": "10"}},
            {"field": "at", "type": "int64", "name": CONNECT + "Timestamp"},
            {"field": "size", "type": "int16", "optional": True, "default": 3},
            {"field": "tags", "type": "map", "keys": {"type": "int32"}, "values": {"type": "boolean"}},
            {"field": "name", "type": "string"},
        ]
        row = {"price": "BOI=", "at": 1_700_000_000_000, "size": None, "tags": [[1, True]], "name": "é\n"}
        self.broker.produce(self.topic, [("a", struct(fields, row)), ("a", struct(fields[4:], {"name": "x"}))])
        self.run_to_end({"value.converter.schemas.enable": "true", "write.method": "upsert"})
        merged = row | {"price": 12.5, "tags": [{"key": 1, "value": True}], "name": "x"}
        self.assertEqual(self.documents(), {"a": merged})
        self.assertEqual(self.properties(), {
            "price": {"type": "double"}, "at": {"type": "date"}, "size": {"type": "short"},
            "tags": {"properties": {"key": {"type": "integer"}, "value": {"type": "boolean"}}},
            "name": {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}},
        })

    def test_dates_and_decimals_arrive_exactly_in_new_and_in_existing_indices(self):
        self.settings |= {"value.converter.schemas.enable": "true", "write.method": "upsert"}
        micros, variable = 1_709_285_400_123_456, [{"field": "scale", "type": "int32"}, {"field": "value", "type": "bytes"}]
        decimal = {"type": "bytes", "name": CONNECT + "Decimal", "parameters": {"scale": "2"}}
        # The schema, the value, what a new index gets, and the mapping that an existing one may have.
        columns = {
            "day": ({"type": "int32", "name": CONNECT + "Date"}, 19783, "2024-03-01", {"type": "date"}),
            "born": ({"type": "int32", "name": DEBEZIUM + "time.Date"}, -1, "1969-12-31", {"type": "integer"}),
            "at": ({"type": "int64", "name": DEBEZIUM + "time.MicroTimestamp"}, micros, "2024-03-01T09:30:00.123456Z",
                   {"type": "long"}),
            "hour": ({"type": "int64", "name": DEBEZIUM + "time.MicroTime"}, 34_200_000_001, "09:30:00.000001",
                     {"type": "long"}),
            "iso": ({"type": "string", "name": DEBEZIUM + "time.IsoDate"}, "2024-03-01Z", "2024-03-01", {"type": "text"}),
            "sum": (decimal, unscaled(1234567890123456789012), "12345678901234567890.12", {"type": "double"}),
            "rate": ({"type": "struct", "name": DEBEZIUM + "data.VariableScaleDecimal", "fields": variable},
                     {"scale": 3, "value": unscaled(-1500)}, -1.5,
                     {"properties": {"scale": {"type": "integer"}, "value": {"type": "binary"}}}),
        }
        fields = [{"field": name, **column[0]} for name, column in columns.items()]
        row, expected, old = ({name: column[place] for name, column in columns.items()} for place in (1, 2, 3))
        # The index is set up before most columns exist, and the last upsert makes the server parse the document again.
        first = ("a", struct(fields[:1], {"day": 19783}))
        self.broker.produce(self.topic, [first, ("a", struct(fields, row)), first])
        self.run_to_end({"batch.size": "1"})
        self.assertEqual(self.documents(), {"a": expected})
        types = {name: mapping["type"] for name, mapping in self.properties().items()}
        self.assertEqual(types, dict.fromkeys(("day", "born", "at", "iso"), "date") | {
            "hour": "keyword", "sum": "double", "rate": "double"})
        if REAL:
            for name in ("day", "at", "iso"):
                self.assertEqual(self.count({"range": {name: {"gte": "2024-03-01", "lt": "2024-03-02"}}}), 1)
            self.assertEqual([self.count({"term": {"sum.exact": f"12345678901234567890.1{n}"}}) for n in (2, 3)], [1, 0])
        self.broker.produce(self.topic, [("a", struct(fields, row | {"born": 2**31 - 1}))])
        self.assertRegex(self.run_to_end(code=1), "offset 3 .*born: it is infinite")

        self.topic = self.index = self.settings["topics"] = self.index + "-old"
        call(self.port, "PUT", f"/{self.index}", {"mappings": {"properties": old}})
        self.broker.produce(self.topic, [("a", struct(fields, row))])
        self.run_to_end()
        self.assertEqual(self.documents(), {"a": row | {"day": expected["day"], "sum": expected["sum"]}})

    def test_times_follow_the_template_of_an_index_that_the_server_creates(self):
        # The schema, the value, the template's mapping, and what the document gets.
        columns = {
            "at": ("int64", "MicroTimestamp", 1_709_285_400_123_456, "long", 1_709_285_400_123_456),
            "polled": ("string", "IsoTime", "09:30:00.000001Z", "date", "1970-01-01T09:30:00.000001Z"),
            "zoned": ("string", "ZonedTime", "09:30:00+09:00", "date", "1970-01-01T09:30:00+09:00"),
            "counted": ("int64", "MicroTime", 34_200_000_001, "date", "1970-01-01T09:30:00.000001"),
        }
        fields = [{"field": name, "type": each[0], "name": f"{DEBEZIUM}time.{each[1]}"} for name, each in columns.items()]
        row, types, expected = ({name: column[place] for name, column in columns.items()} for place in (2, 3, 4))
        mappings = {"properties": {name: {"type": kind} for name, kind in types.items()}}
        call(self.port, "PUT", f"/_index_template/{self.index}", {"index_patterns": [self.index], "template": {"mappings": mappings}})
        self.broker.produce(self.topic, [("a", struct(fields, row))])
        self.run_to_end({"value.converter.schemas.enable": "true", "schema.ignore": "true"})
        self.assertEqual(self.documents(), {"a": expected})

    def test_a_refused_document_stops_the_sink_or_is_set_aside(self):
        self.settings["topic.key.ignore"] = self.topic
        self.broker.produce(self.topic, [(None, value) for value in ({"n": 1}, {"n": "text"}, [], {"n": 2})])
        self.assertRegex(self.run_to_end(code=1), "offset 1 .*mapper_parsing_exception")
        dropping = {"name": "dropping", "behavior.on.malformed.documents": "warn"}
        self.assertRegex(self.run_to_end(dropping, code=1), "(?s)dropped 1 record.*offset 2 .*JSON object")
        self.run_to_end(dropping | {"drop.invalid.message": "true"})
        self.assertEqual(self.documents(), {f"{self.topic}+0+0": {"n": 1}, f"{self.topic}+0+3": {"n": 2}})
        self.run_to_end(LETTERS)
        letters = self.broker.reader("dead").at_least(2)
        self.assertEqual(sorted(letter.value() for letter in letters), [b"[]", b'{"n": "text"}'])

    def test_a_write_block_and_a_closed_index_are_waited_out(self):
        call(self.port, "PUT", f"/{self.index}")
        self.broker.produce(self.topic, [("a", {"n": 1})])
        self.assertEqual(call(self.port, "PUT", f"/{self.index}/_settings", {"index.blocks.write": True})[0], 200)
        sink = self.broker.connect(self.settings | LETTERS | {"max.retries": "0"}, "--until-end")
        sink.says("cluster_block_exception")
        self.assertNotIn("has failed", sink.output)
        call(self.port, "POST", f"/{self.index}/_close")
        call(self.port, "PUT", f"/{self.index}/_settings", {"index.blocks.write": False})
        sink.says("index_closed_exception")
        call(self.port, "POST", f"/{self.index}/_open")
        self.assertEqual((sink.wait(), self.documents()), (0, {"a": {"n": 1}}), sink.tail())

    def test_status_500_makes_a_bad_record_only_if_it_is_the_documents(self):
        if REAL:
            self.skipTest("it needs the mock's faults")
        self.settings |= {"retry.backoff.ms": "0", **LETTERS}
        texts = ["good", "breaks the item", "good", "breaks the request", "good", "good", "breaks the item"]
        self.broker.produce(self.topic, [(n, {"text": text}) for n, text in enumerate(texts)])
        self.assertIn("status 500", self.run_to_end())
        self.assertEqual(sorted(self.documents()), ["0", "2", "4", "5"])
        self.assertEqual([letter.key() for letter in self.broker.reader("dead").at_least(3)], [b"1", b"3", b"6"])

        self.mock.request_faults, self.mock.item_faults = [500] * 4, [refusal(500, "exception")] * 20
        self.broker.produce(self.topic, [(n, {"text": "good"}) for n in (7, 8)])
        self.assertNotIn("bad record", self.run_to_end())
        self.assertEqual(len(self.documents()), 6)

    def test_overload_and_a_refused_login_are_waited_out_in_order(self):
        if REAL:
            self.skipTest("it needs the mock's faults")
        self.mock.login = "Basic " + base64.b64encode(f"elastic:{PASSWORD}".encode()).decode()
        self.broker.produce(self.topic, [(n % 2, {"n": n}) for n in range(20)])
        self.mock.request_faults, self.mock.most_bytes = [401, 401, 503, 429], 1500
        self.mock.item_faults = [None] * 2 + [refusal(429, "rejected_execution_exception")]
        login = {"connection.username": "elastic", "connection.password": PASSWORD}
        self.settings |= {"write.method": "upsert", "max.retries": "1", "retry.backoff.ms": "1", "batch.size": "7"}
        self.assertRegex(self.run_to_end(login), "keeps trying: .*check the login")
        self.assertEqual(list(self.mock.documents.values()), [{"n": 18}, {"n": 19}])

        self.mock.login = "ApiKey b3du"
        sink = self.broker.connect(self.settings | {"connection.api.key": "b3du"})
        self.broker.produce(self.topic, [(2, {"n": 20})])
        until(lambda: len(self.mock.documents) == 3, sink.tail)

"""The Elasticsearch sink against a small mock, or against the server on loopback that ELASTICSEARCH_URL names."""

import base64
import json
import os
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from lab import PASSWORD, PLAIN_JSON, Broker, Lab, call, free_port, until

REAL = os.environ.get("ELASTICSEARCH_URL")


def refusal(status, kind, reason=""):
    return {"status": status, "error": {"type": kind, "reason": reason}}


class Mock(ThreadingHTTPServer):
    """Keeps mappings, documents and versions. A field `n` must be a number."""

    def __init__(self, lab):
        super().__init__(("127.0.0.1", 0), Routes)
        self.mappings, self.documents, self.versions = {}, {}, {}
        # The statuses of the next bulk requests, and the results of the next items. None is no fault.
        self.request_faults, self.item_faults = [], []
        self.login, self.most_bytes, self.bulks = None, 1 << 20, 0
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        lab.addCleanup(self.server_close)
        lab.addCleanup(self.shutdown)

    def respond(self, method, path, body):
        index, _, rest = path[1:].partition("/")
        if not index:
            return {"version": {"number": "8.0.0"}}
        if index == "_bulk":
            if self.request_faults:
                return refusal(self.request_faults.pop(0), "unavailable")
            self.bulks += 1
            if len(body) > self.most_bytes:
                return refusal(413, "too_long")
            lines = map(json.loads, body.splitlines())
            return {"items": [{action: self.apply(action, head, None if action == "delete" else next(lines))}
                              for line in lines for action, head in line.items()]}
        if method == "PUT":
            self.mappings[index] = json.loads(body or "{}")
            return {}
        if index not in self.mappings:
            return refusal(404, "index_not_found_exception")
        if rest == "_mapping":
            return {index: {"mappings": self.mappings[index]}}
        hits = [{"_id": key, "_source": source} for (name, key), source in self.documents.copy().items() if name == index]
        return {"hits": {"hits": hits}}

    def apply(self, action, head, source):
        if self.item_faults and (fault := self.item_faults.pop(0)):
            return fault
        place, version = (head["_index"], head["_id"]), head.get("version")
        self.mappings.setdefault(place[0], {})
        if action == "update":
            source = self.documents.get(place, {}) | source["doc"]
        if source and isinstance(source.get("n"), str):
            return refusal(400, "mapper_parsing_exception", "failed to parse field [n]")
        if version is not None:
            if version < (stored := self.versions.get(place, -1)):
                reason = f"version conflict, current version [{stored}] is higher than the one provided [{version}]"
                return refusal(409, "version_conflict_engine_exception", reason)
            self.versions[place] = version
        if source is None:
            return {"status": 404 if self.documents.pop(place, None) is None else 200}
        status = 200 if place in self.documents else 201
        self.documents[place] = source
        return {"status": status}


class Routes(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        result = refusal(401, "security_exception")
        if self.server.login in (None, self.headers.get("Authorization")):
            result = self.server.respond(self.command, urlsplit(self.path).path, body)
        data = json.dumps(result).encode()
        self.send_response(result.get("status", 200))
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = respond

    def log_message(self, *_):
        pass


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

    def test_of_a_keys_changes_in_two_partitions_the_later_one_stays(self):
        self.assertEqual(self.broker.apus("topics", "create", self.topic, "--partitions", 2).returncode, 0)
        now = int(time.time() * 1000)
        # Whichever partition is read first, one key's older change comes last.
        for partition, late, early in ((0, "a", "b"), (1, "b", "a")):
            self.broker.produce(self.topic, [(late, {"n": 2})], partition=partition, timestamp=now)
            self.broker.produce(self.topic, [(early, {"n": 1})], partition=partition, timestamp=now - 1000)
        self.assertIn("another partition", self.run_to_end())
        self.assertEqual(self.documents(), {"a": {"n": 2}, "b": {"n": 2}})

    def test_what_key_ignore_loses_is_warned_of(self):
        self.settings["key.ignore"] = "true"
        self.broker.produce(self.topic, [("a", {"n": 1}), ("a", None)])
        output = self.run_to_end()
        self.assertIn("deletes no document", output)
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
        logical = "org.apache.kafka.connect.data."
        fields = [
            {"field": "price", "type": "bytes", "name": logical + "Decimal", "parameters": {"scale": "2"}},
            {"field": "at", "type": "int64", "name": logical + "Timestamp"},
            {"field": "size", "type": "int16", "optional": True, "default": 3},
            {"field": "tags", "type": "map", "keys": {"type": "int32"}, "values": {"type": "boolean"}},
            {"field": "name", "type": "string"},
        ]
        row = {"price": "BOI=", "at": 1_700_000_000_000, "size": None, "tags": [[1, True]], "name": "é\n"}
        values = [{"schema": {"type": "struct", "fields": fields}, "payload": row},
                  {"schema": {"type": "struct", "fields": fields[4:]}, "payload": {"name": "x"}}]
        self.broker.produce(self.topic, [("a", value) for value in values])
        self.run_to_end({"value.converter.schemas.enable": "true", "write.method": "upsert"})
        merged = row | {"price": 12.5, "size": 3, "tags": [{"key": 1, "value": True}], "name": "x"}
        self.assertEqual(self.documents(), {"a": merged})
        self.assertEqual(call(self.port, "GET", f"/{self.index}/_mapping")[1][self.index]["mappings"]["properties"], {
            "price": {"type": "double"}, "at": {"type": "date"}, "size": {"type": "short", "null_value": 3},
            "tags": {"properties": {"key": {"type": "integer"}, "value": {"type": "boolean"}}},
            "name": {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}},
        })

    def test_a_refused_document_stops_the_sink_or_is_set_aside(self):
        self.settings["topic.key.ignore"] = self.topic
        self.broker.produce(self.topic, [(None, value) for value in ({"n": 1}, {"n": "text"}, [], {"n": 2})])
        self.assertRegex(self.run_to_end(code=1), "offset 1 .*mapper_parsing_exception")
        dropping = {"name": "dropping", "behavior.on.malformed.documents": "warn"}
        self.assertRegex(self.run_to_end(dropping, code=1), "(?s)dropped 1 record.*offset 2 .*JSON object")
        self.run_to_end(dropping | {"drop.invalid.message": "true"})
        self.assertEqual(self.documents(), {f"{self.topic}+0+0": {"n": 1}, f"{self.topic}+0+3": {"n": 2}})
        self.run_to_end({"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead"})
        letters = self.broker.reader("dead").at_least(2)
        self.assertEqual(sorted(letter.value() for letter in letters), [b"[]", b'{"n": "text"}'])

    def test_overload_is_waited_out_in_order_and_a_wrong_login_is_not(self):
        if REAL:
            self.skipTest("it needs the mock's faults")
        self.mock.login = "Basic " + base64.b64encode(f"elastic:{PASSWORD}".encode()).decode()
        self.broker.produce(self.topic, [(n % 2, {"n": n}) for n in range(20)])
        self.assertIn("check the login", self.run_to_end(code=1))
        self.mock.request_faults, self.mock.most_bytes = [503, 429], 1500
        self.mock.item_faults = [None] * 16 + [refusal(429, "rejected_execution_exception")]
        login = {"connection.username": "elastic", "connection.password": PASSWORD}
        self.settings |= {"write.method": "upsert", "max.retries": "1", "retry.backoff.ms": "1"}
        self.assertIn("keeps trying", self.run_to_end(login))
        self.assertEqual(list(self.mock.documents.values()), [{"n": 18}, {"n": 19}])

        self.mock.login = "ApiKey b3du"
        sink = self.broker.connect(self.settings | {"connection.api.key": "b3du"})
        self.broker.produce(self.topic, [(2, {"n": 20})])
        until(lambda: len(self.mock.documents) == 3, sink.tail)

"""All four sinks run while their broker loses its power."""

import json
import os
import shutil
import signal
import unittest

from lab import PASSWORD, PLAIN_JSON, Broker, Disk, Lab, Postgres, until
from test_elasticsearch import Mock
from test_s3 import KEY, Minio

SCHEMA = {"type": "struct", "fields": [{"field": "n", "type": "int32"}]}


@unittest.skipUnless(shutil.which("minio"), "minio is not on PATH")
class Sinks(Lab):
    def start_sinks(self):
        self.path, self.database = self.folder() / "lines", Postgres(self)
        self.search, self.minio = Mock(self), Minio(self)
        self.database.sql("CREATE TABLE events (n int)")
        own = {
            "file": {"connector.class": "FileStreamSink", "file": str(self.path), "value.converter": "StringConverter"},
            "table": {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.user": "postgres",
                      "connection.url": f"jdbc:postgresql://127.0.0.1:{self.database.port}/postgres",
                      "connection.password": PASSWORD},
            "search": {"connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
                       "connection.url": f"http://127.0.0.1:{self.search.server_port}"},
            "lake": {"connector.class": "io.confluent.connect.s3.S3SinkConnector", "s3.bucket.name": "bucket",
                     "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "flush.size": "1",
                     "store.url": f"http://{self.minio.host}", "aws.access.key.id": KEY,
                     "aws.secret.access.key": PASSWORD},
        }
        common = {"topics": "events", **PLAIN_JSON, "value.converter.schemas.enable": "true"}
        self.sinks = [self.broker.connect({"name": name, **common, **settings}) for name, settings in own.items()]

    def produce(self, numbers):
        self.broker.produce("events", [(n, {"schema": SCHEMA, "payload": {"n": n}}) for n in numbers])

    def targets(self):
        lines = self.path.read_text().splitlines(keepends=True) if self.path.exists() else []
        return {
            "file": [json.loads(line)["payload"]["n"] for line in lines if line.endswith("\n")],
            "table": [row["n"] for row in self.database.rows("TABLE events")],
            "search": [document["n"] for document in self.search.documents.copy().values()],
            "lake": [json.loads(line)["n"] for data in self.minio.objects().values() for line in data.splitlines()],
        }

    def expect(self, numbers):
        """Each target has each of them once. A file keeps no offsets, so its sink may repeat lines."""
        until(lambda: all(set(found) >= set(numbers) for found in self.targets().values()),
              lambda: "\n".join([str(self.targets()), *(sink.output[-1000:] for sink in self.sinks)]))
        for name, found in self.targets().items():
            self.assertEqual(sorted(set(found) if name == "file" else found), list(numbers), name)

    def test_a_power_cut_loses_and_repeats_no_record(self):
        self.broker = Broker(self, disk=Disk(self))
        self.produce(range(10))
        self.start_sinks()
        self.expect(range(10))
        self.produce(range(10, 20))
        self.broker.cut_power()
        self.broker.start()
        self.produce(range(20, 30))
        self.expect(range(30))

    def test_they_go_on_after_the_log_has_lost_records_that_they_have_written(self):
        self.broker = Broker(self)
        self.produce(range(5))
        segment = self.broker.data / "events-0" / f"{0:020}.log"
        self.broker.stop(signal.SIGTERM)
        size = segment.stat().st_size
        self.broker.start()
        self.produce(range(5, 10))
        self.start_sinks()
        self.expect(range(10))
        self.broker.stop(signal.SIGTERM)
        os.truncate(segment, size)
        self.broker.start()
        self.produce(range(10, 20))
        self.expect(range(20))
        for sink in self.sinks:
            self.assertIn("has lost the records from offset 5 on", sink.output)

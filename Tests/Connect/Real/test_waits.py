"""Each connector behind a faulty proxy, all at once in one gateway. It recovers, or its status says why not, within a minute.

APUS_LONG_WAITS=1 adds the faults that show only after half a minute. The S3 sink needs `minio` on PATH.
"""

import os
import shutil
import socket
import ssl
import subprocess
import unittest

from lab import PASSWORD, PLAIN_JSON, Broker, Gateway, Lab, Postgres, Session, until
from proxy import FILLING, HALF_CLOSED, HALF_OPEN, SILENT, SLOW, Proxy
from test_elasticsearch import Mock
from test_s3 import KEY, Minio

IS_LONG = bool(os.environ.get("APUS_LONG_WAITS"))
FAULTS = [FILLING, HALF_CLOSED, *([SILENT, SLOW, HALF_OPEN] if IS_LONG else [])]
ROW = {"type": "struct", "fields": [{"field": "id", "type": "int32"}]}


class Case:
    """One connector. `feed` gives it `size` more records, and `count` says how many have arrived."""

    def __init__(self, test, fault):
        self.test, self.fault = test, fault
        self.name = f"{type(self).__name__}_{fault}".lower().replace("-", "_")
        self.size, self.fed = 1000 if fault == FILLING else 1, 0

    def proxied(self, port, is_postgres=False):
        self.proxy = Proxy(self.test, port, self.test.tls if self.fault == FILLING else None, is_postgres)
        return self.proxy.port

    def url(self, port):
        return f"{'https' if self.fault == FILLING else 'http'}://127.0.0.1:{self.proxied(port)}"

    def jdbc(self, hosts=None):
        hosts = hosts or f"127.0.0.1:{self.proxied(self.test.postgres.port, True)}"
        return {"connection.url": f"jdbc:postgresql://{hosts}/postgres", "connection.user": "postgres",
                "connection.password": PASSWORD}

    def is_done(self):
        return self.count() >= self.fed


class Source(Case):
    def table(self, topic):
        self.test.postgres.sql(f"CREATE TABLE {self.name} (id serial PRIMARY KEY, note text)")
        self.reader = self.test.broker.reader(topic)

    def polling(self, hosts=None):
        self.table(self.name)
        return {"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "mode": "incrementing", **PLAIN_JSON,
                "table.whitelist": self.name, "batch.max.rows": "8", "poll.interval.ms": "1000", **self.jdbc(hosts)}

    def feed(self):
        # The responses differ in size, so that some end in a TLS record that does not fit the rest of libpq's buffer.
        self.test.postgres.sql(f"INSERT INTO {self.name} (note) SELECT repeat('x', n * n % 6000 * 7919 % 6000) "
                               f"FROM generate_series(1, {self.size}) n")
        self.fed += self.size

    def count(self):
        return len({record.value() for record in self.reader.poll()})


class Capture(Source):
    def settings(self):
        self.table(f"{self.name}.public.{self.name}")
        return {**self.test.postgres.capture(), **PLAIN_JSON, "topic.prefix": self.name, "slot.name": self.name,
                "publication.name": self.name, "table.include.list": f"public.{self.name}",
                "database.port": str(self.proxied(self.test.postgres.port, True))}


class Polling(Source):
    def settings(self):
        return self.polling()


class Registry(Source):
    def settings(self):
        self.size = 1
        return {**self.polling(f"127.0.0.1:{self.test.postgres.port}"),
                "value.converter": "io.confluent.connect.avro.AvroConverter",
                "value.converter.schema.registry.url": self.url(int(self.test.gateway.registry.rsplit(":", 1)[1]))}

    def feed(self):
        """Each record has a new schema."""
        self.test.postgres.sql(f"ALTER TABLE {self.name} ADD c{self.fed} int")
        super().feed()


class Sink(Case):
    def feed(self):
        numbers = range(self.fed, self.fed + self.size)
        self.test.broker.produce(self.name, [(None, {"schema": ROW, "payload": {"id": n}}) for n in numbers])
        self.fed += self.size

    def settings(self):
        return {"topics": self.name, "value.converter": "org.apache.kafka.connect.json.JsonConverter", **self.target()}


class Table(Sink):
    def target(self):
        self.test.postgres.sql(f"CREATE TABLE {self.name} (id int)")
        return {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", **self.jdbc()}

    def count(self):
        return int(self.test.postgres.sql(f"SELECT count(*) FROM {self.name}"))


class Search(Sink):
    def target(self):
        return {"connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector", "key.ignore": "true",
                "connection.url": self.url(self.test.search.server_port)}

    def count(self):
        return sum(index == self.name for index, _ in self.test.search.documents.copy())


class Objects(Sink):
    def target(self):
        return {"connector.class": "io.confluent.connect.s3.S3SinkConnector", "s3.bucket.name": "bucket",
                "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "flush.size": str(self.size),
                "aws.access.key.id": KEY, "aws.secret.access.key": PASSWORD,
                "store.url": self.url(int(self.test.minio.host.split(":")[1]))}

    def count(self):
        keys = self.test.minio.keys()
        return self.size * sum(f"/{self.name}/" in key for key in keys)


class Waits(Lab):
    def setUp(self):
        folder = self.folder()
        certificate, key = folder / "certificate", folder / "key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=proxy", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                       check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certificate, key)
        self.postgres, self.broker = Postgres(self, "--max_wal_senders=30"), Broker(self)
        self.gateway = Gateway(self, self.broker, env={**os.environ, "SSL_CERT_FILE": str(certificate)})

    def put(self, name, settings):
        status, body = self.gateway.call("PUT", f"/connectors/{name}/config", {**settings, "name": name})
        self.assertEqual(status, 201, body)

    def task(self, name):
        return self.gateway.call("GET", f"/connectors/{name}/status")[1]["tasks"][0]

    def all_come_to(self, holds, cases, seconds):
        left = list(cases)

        def have_come():
            left[:] = [case for case in left if not holds(case)]
            return not left

        until(have_come, lambda: "".join(f"\n{case.name}: {self.task(case.name)}" for case in left), seconds)

    def says_why(self, case):
        task = self.task(case.name)
        self.assertNotEqual(task["state"], "FAILED", f"{case.name}: {task}")
        return task["state"] == "RESTARTING" and task.get("trace")

    def test_each_connector_recovers_or_says_why_not(self):
        self.search, self.minio = Mock(self), shutil.which("minio") and Minio(self)
        kinds = [Capture, Polling, Registry, Table, Search, *([Objects] if self.minio else [])]
        cases = [kind(self, fault) for kind in kinds for fault in FAULTS]
        failover = Source(self, "failover")
        silent = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(silent.close)
        self.put(failover.name, failover.polling(f"127.0.0.1:{silent.getsockname()[1]},localhost:{self.postgres.port}"))
        failover.feed()
        for case in cases:
            settings = case.settings()
            case.feed()
            self.put(case.name, settings)
        self.all_come_to(Case.is_done, cases, 90)

        for case in cases:
            if case.fault == HALF_OPEN:
                case.proxy.lose_connections()
            elif case.fault != FILLING:
                case.proxy.fault = case.fault
        for case in cases:
            case.feed()
        self.all_come_to(lambda case: case.fault in (FILLING, HALF_OPEN) and case.is_done() or self.says_why(case), cases, 60)

        for case in cases:
            case.proxy.fault = None
        self.all_come_to(lambda case: case.is_done() and self.task(case.name)["state"] == "RUNNING", [*cases, failover], 60)
        # These were idle for most of the time, which is no fault.
        self.assertNotIn(f"_{FILLING} keeps trying", self.gateway.output)

    def test_a_paused_connector_reports_what_its_slot_retains(self):
        case = Capture(self, "paused")
        self.put(case.name, case.settings())
        case.feed()
        self.all_come_to(Case.is_done, [case], 60)
        self.gateway.call("PUT", f"/connectors/{case.name}/pause")
        until(lambda: self.postgres.sql("SELECT active FROM pg_replication_slots") == "f", self.gateway.tail)
        self.postgres.sql("SELECT pg_logical_emit_message(true, 'test', repeat('x', 5000000))")
        self.all_come_to(lambda _: self.task(case.name).get("retained_bytes", 0) > 5_000_000, [case], 60)
        self.assertEqual(self.task(case.name)["state"], "PAUSED")

    @unittest.skipUnless(IS_LONG, "it takes a minute")
    def test_a_long_statement_a_lock_and_an_open_transaction_are_named_and_outlasted(self):
        traces = {"long": "still working on a statement", "locked": "needs a lock", "open": "the open transaction of"}
        cases = [Source(self, name) for name in traces]
        long, locked, opened = cases
        settings = [case.polling(f"127.0.0.1:{self.postgres.port}") for case in cases]
        settings[0] |= {"table.whitelist": "", "topic.prefix": long.name, "mode": "bulk", "poll.interval.ms": "600000",
                        "query": f"SELECT id FROM {long.name}, pg_sleep(50)"}
        session = Session(self, self.postgres)
        session.run(f"BEGIN; INSERT INTO {opened.name} VALUES (0)")
        for case in cases:
            case.feed()
        session.run(f"LOCK {locked.name}")
        for case, each in zip(cases, settings):
            self.put(case.name, each)
        self.all_come_to(lambda case: traces[case.fault] in (self.says_why(case) or ""), cases, 60)
        session.run("COMMIT")
        self.all_come_to(lambda case: case.is_done() and self.task(case.name)["state"] == "RUNNING", cases, 60)
        self.assertNotIn("no response", self.gateway.output)

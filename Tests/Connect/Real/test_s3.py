"""The S3 sink against MinIO on loopback. It is skipped unless `minio` is on PATH."""

import gzip
import hashlib
import hmac
import json
import os
import re
import shutil
import signal
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import quote

import confluent_kafka
import requests
from lab import PASSWORD, PLAIN_JSON, Broker, Lab, Process, free_port, until

KEY = "own-key"


class Minio(Process):
    def __init__(self, lab):
        self.host, home = f"127.0.0.1:{free_port()}", lab.folder()
        self.session = requests.Session()
        self.session.trust_env = False
        lab.addCleanup(self.session.close)
        variables = {"PATH": os.environ["PATH"], "HOME": str(home), "MINIO_ROOT_USER": KEY, "MINIO_UPDATE": "off",
                     "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off"}
        super().__init__(lab, ["minio", "server", home / "objects", "--address", self.host, "--quiet"], env=variables)

    def start(self):
        super().start()
        until(self.has_bucket, self.tail)

    def has_bucket(self):
        try:
            return self.request("PUT", "").status_code in (200, 409)
        except requests.ConnectionError:
            return False

    def request(self, method, key):
        path, stamp = quote(f"/bucket/{key}"), time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {"host": self.host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": stamp}
        names, scope = ";".join(headers), f"{stamp[:8]}/us-east-1/s3/aws4_request"
        lines = [method, path, "", *(f"{name}:{value}" for name, value in headers.items()), "", names]
        digest = hashlib.sha256("\n".join([*lines, "UNSIGNED-PAYLOAD"]).encode()).hexdigest()
        proof = f"AWS4{PASSWORD}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{digest}"]:
            proof = hmac.digest(proof, part.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={KEY}/{scope}, SignedHeaders={names}, Signature={proof.hex()}")
        return self.session.request(method, f"http://{self.host}{path}", headers=headers, timeout=60)

    def keys(self):
        """Those outside the sink's journal."""
        text = self.request("GET", "").text
        assert "<IsTruncated>false" in text, text[:500]
        return [key for key in re.findall("<Key>(.*?)</Key>", text) if "_apus-sinks" not in key]

    def objects(self):
        return {key: self.request("GET", key).content for key in self.keys()}


class RefusedToken(BaseHTTPRequestHandler):
    """An STS that cannot get the keys of the token's issuer."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(400)
        self.end_headers()
        self.wfile.write(b"<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>")

    def log_message(self, *_):
        pass


class RefusedLogin(RefusedToken):
    """A proxy in front of the bucket whose own session has ended."""

    def do_GET(self):
        self.send_error(401)


@unittest.skipUnless(shutil.which("minio"), "minio is not on PATH")
class S3Sink(Lab):
    def setUp(self):
        self.broker = Broker(self, "num.partitions=2")
        self.minio = Minio(self)
        self.settings = {
            "name": "lake", "connector.class": "io.confluent.connect.s3.S3SinkConnector", "topics": "events",
            "storage.class": "io.confluent.connect.s3.storage.S3Storage", "store.url": f"http://{self.minio.host}",
            "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "s3.bucket.name": "bucket",
            "aws.access.key.id": KEY, "aws.secret.access.key": PASSWORD, "flush.size": "2", **PLAIN_JSON,
        }

    def run_to_end(self, code=0, **more):
        sink = self.broker.connect(self.settings | more, "--until-end")
        self.assertEqual(sink.wait(), code, sink.tail())
        return sink.output

    def serve(self, handler, port=0):
        server = HTTPServer(("127.0.0.1", port), handler)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def test_objects_have_confluents_names_and_outlive_their_topic(self):
        self.settings |= {"format.class": "io.confluent.connect.s3.format.bytearray.ByteArrayFormat",
                          "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
                          "behavior.on.null.values": "ignore"}
        self.broker.produce("events", [(None, value) for value in (b"a", None, b"b", b"c")], partition=1)
        self.assertIn("refuses the secret access key", self.run_to_end(1, **{"aws.secret.access.key": "not-this-one"}))
        self.run_to_end()
        self.run_to_end()
        stem = "topics/events/partition=1/events+1+000000000"
        expected = {stem + "0.bin": b"a\nb\n", stem + "3.bin": b"c\n"}
        self.assertEqual(self.minio.objects(), expected)

        self.assertEqual(self.broker.apus("topics", "delete", "events").returncode, 0)
        self.broker.produce("events", [(None, b"new")], partition=1)
        self.assertIn("created again", self.run_to_end())
        self.assertEqual(self.minio.objects(), expected | {stem + "0+2.bin": b"new\n"})

    def test_a_refused_identity_token_is_tried_again(self):
        sts = self.serve(RefusedToken)
        variables = {"AWS_ENDPOINT_URL_STS": f"http://127.0.0.1:{sts.server_port}", "AWS_ROLE_ARN": "own-role",
                     "AWS_WEB_IDENTITY_TOKEN_FILE": str(self.file("own-token")), "AWS_EC2_METADATA_DISABLED": "true"}
        settings = {name: value for name, value in self.settings.items() if not name.startswith("aws.")}
        sink = self.broker.connect(settings, env=variables)
        sink.says("InvalidIdentityToken")
        self.assertRegex(sink.output, "keeps trying: .*InvalidIdentityToken")

    def test_status_401_from_the_bucket_is_waited_out(self):
        self.broker.produce("events", [(None, {"n": 1})], partition=0)
        self.minio.stop()
        proxy = self.serve(RefusedLogin, int(self.minio.host.split(":")[1]))
        sink = self.broker.connect(self.settings, "--until-end")
        sink.says("401")
        self.assertRegex(sink.output, "keeps trying: .*401")
        proxy.shutdown()
        proxy.server_close()
        self.minio.start()
        self.assertEqual((sink.wait(), list(self.minio.objects().values())), (0, [b'{"n":1}\n']), sink.tail())

    def test_many_partitions_get_whole_objects_from_files_without_names(self):
        count, spill = 48, self.folder()
        self.assertEqual(self.broker.apus("topics", "create", "events", "--partitions", count).returncode, 0)
        self.settings |= {"format.class": "io.confluent.connect.s3.format.bytearray.ByteArrayFormat", "flush.size": "11",
                          "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"}
        values = [[b"%02d%03d" % (partition, n) * 20_000 for n in range(11)] for partition in range(count)]
        producer = confluent_kafka.Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True})

        def produce(part):
            for partition in range(count):
                for value in values[partition][part]:
                    producer.produce("events", value, partition=partition)
            self.assertEqual(producer.flush(60), 0)

        def spilled():
            return [name for name in map(os.path.realpath, Path(f"/proc/{sink.process.pid}/fd").iterdir())
                    if name.startswith(f"{spill}/apus-spill-")]

        produce(slice(10))
        sink = self.broker.connect(self.settings, env=os.environ | {"TMPDIR": str(spill)})
        until(lambda: any(name.endswith("(deleted)") for name in spilled()) or self.minio.keys(), sink.tail)
        self.assertEqual(self.minio.keys(), [])
        produce(slice(10, 11))
        until(lambda: len(self.minio.keys()) >= count and not spilled(), sink.tail)
        self.assertEqual(list(spill.glob("apus-spill-*")), [])
        self.assertTrue(sorted(self.minio.objects().values()) == [b"\n".join(own) + b"\n" for own in values])

    def test_each_record_is_stored_once_through_kills_and_an_outage(self):
        self.settings |= {"partitioner.class": "io.confluent.connect.storage.partitioner.HourlyPartitioner",
                          "timestamp.extractor": "RecordField", "flush.size": "70", "s3.compression.type": "gzip",
                          "rotate.schedule.interval.ms": "300"}
        total = 0

        def produce():
            nonlocal total
            numbers = range(total, total + 600)
            self.broker.produce("events", [(n, {"n": n, "timestamp": n % 3 * 3_600_000}) for n in numbers])
            total += len(numbers)

        for turn in range(int(os.environ.get("APUS_KILLS", "1")) + 1):
            produce()
            before = len(self.minio.keys())
            sink = self.broker.connect(self.settings)
            until(lambda before=before: len(self.minio.keys()) > before, sink.tail)
            if turn > 0:
                sink.stop()
                continue
            self.minio.stop()
            produce()
            sink.says("keeps trying")
            self.minio.start()
            self.assertEqual(sink.stop(signal.SIGTERM), 0, sink.tail())
        self.assertNotIn("may repeat", self.run_to_end())
        numbers = []
        for key, data in self.minio.objects().items():
            name = re.fullmatch(r"topics/events/year=1970/month=01/day=01/hour=0(\d)/events\+\d\+\d{10}\.json\.gz", key)
            found = [json.loads(line)["n"] for line in gzip.decompress(data).splitlines()]
            self.assertEqual({n % 3 for n in found}, {int(name[1])})
            numbers += found
        self.assertEqual(sorted(numbers), list(range(total)))

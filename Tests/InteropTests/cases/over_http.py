"""Records through gatewayd, written and followed by curl alone."""

import json
import subprocess
from typing import IO

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from gateway import Gateway, avro_record, beside
from harness import Context, Skip, case

CURL = ["curl", "--silent", "--show-error", "--no-buffer", "--noproxy", "*", "--max-time", "100"]
PIPE = subprocess.PIPE


def curl(*arguments: str, given: str = "") -> str:
    command = [*CURL, "--fail-with-body", *arguments]
    done = subprocess.run(command, input=given.encode(), stdout=PIPE, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout.decode()


def post(url: str, embedded: str, body: dict) -> dict:
    kind = f"Content-Type: application/vnd.kafka.{embedded}.v2+json"
    return json.loads(curl("-H", kind, "--data-binary", "@-", url, given=json.dumps(body)))


def next_event(stream: IO[bytes]) -> dict:
    return next(json.loads(line[5:]) for line in stream if line.startswith(b"data:"))


@case("over HTTP: curl writes by v2 and by a v3 stream, follows events, and reads by a cursor")
def with_curl(context: Context) -> None:
    if not context.brokerd:
        raise Skip("needs a gatewayd beside brokerd")
    topic = context.topic("http")
    settings = {"kafkastore.topic": f"{topic}-schemas"}
    folder = context.folder / topic
    with Gateway(beside(context.brokerd), folder, context.address, settings) as gateway:
        base = f"http://{gateway.records_address}"
        url = f"{base}/topics/{topic}"
        # From 1 MiB on curl waits for "100 Continue".
        long = [{"value": "x" * 600_000, "partition": 0}] * 2
        written = post(url, "json", {"records": long})["offsets"]
        assert [place["offset"] for place in written] == [0, 1]
        typed = {"value_schema": avro_record("Order"), "records": [{"value": {"field0": 7}}]}
        assert post(f"{url}/partitions/0", "avro", typed)["value_schema_id"] == 1
        cursor = json.loads(curl(f"{url}/records?from=latest"))["cursor"]

        cluster = json.loads(curl(f"{base}/v3/clusters"))["data"][0]["cluster_id"]
        upload = ["-H", "Content-Type: application/json", "-X", "POST", "--upload-file", "-"]
        upload.append(f"{base}/v3/clusters/{cluster}/topics/{topic}/records")
        follow = ["-H", "Accept: text/event-stream", f"{url}/records?from={cursor}"]
        with (
            subprocess.Popen([*CURL, *follow], stdout=PIPE) as events,
            subprocess.Popen([*CURL, *upload], stdin=PIPE, stdout=PIPE, bufsize=0) as writer,
        ):
            assert events.stdout and writer.stdin
            try:
                # Each record arrives while both requests go on.
                for text in ("one", "two"):
                    record = {"partition_id": 0, "value": {"type": "STRING", "data": text}}
                    writer.stdin.write(json.dumps(record).encode())
                    assert next_event(events.stdout)["value"] == text
                answers = writer.communicate()[0].splitlines()
            finally:
                events.terminate()
                writer.kill()
        assert [json.loads(line)["offset"] for line in answers] == [3, 4]

        page = json.loads(curl(f"{url}/records?max_bytes=8000000"))["records"]
        consume = [context.apus, "consume", topic, "--json"]
        printed = subprocess.check_output([*consume, "--bootstrap-server", context.address])
        assert page == [json.loads(line) for line in printed.splitlines()]
        gateway.stop()

    consumer = Consumer({"bootstrap.servers": context.address, "group.id": topic})
    try:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        values = [record.value() for record in consumer.consume(5, 60)]
    finally:
        consumer.close()
    assert values[2:] == [b"\0\0\0\0\1\x0e", b"one", b"two"], values[2:]

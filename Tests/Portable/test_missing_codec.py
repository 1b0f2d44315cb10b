#!/usr/bin/env python3
"""A missing codec is an error that says what to install, and never counts as damage.

    .build/interop-venv/bin/python Tests/Portable/test_missing_codec.py PORTABLE_BIN [TEST]...

PORTABLE_BIN holds a `brokerd` and an `apus` that load libzstd and liblz4 at first use. A junk file
of the same name on LD_LIBRARY_PATH hides a library from them. librdkafka has codecs of its own.

One broker writes the data and is killed. Each class of tests then starts from a copy of that data.
"""

import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Producer,
    TopicPartition,
)

DEADLINE = 60  # Seconds; it only catches hangs.
LIBRARIES = {"zstd": "libzstd.so.1", "lz4": "liblz4.so.1"}
# Batches that compression does not shrink are sent without it.
VALUES = [f"{number} {'x' * 200}" for number in range(20)]
KEYS = ["a", "b"]
SETTINGS = {
    "listeners": "PLAINTEXT://127.0.0.1:0",
    "console.listener": "",
    "metrics.listener": "",
    "num.network.threads": "1",
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.dedupe.buffer.size": "1048576",
    "log.cleaner.min.cleanable.ratio": "0",
}

Result = subprocess.CompletedProcess[str]


def wait_until(condition: Callable[[], bool], what: str) -> None:
    end = time.monotonic() + DEADLINE
    while not condition():
        if time.monotonic() > end:
            raise AssertionError(f"timed out waiting until {what}")
        time.sleep(0.02)


def environment(hidden: bool) -> dict[str, str]:
    folders = [str(WORK / "hidden") if hidden else "", os.environ.get("LD_LIBRARY_PATH", "")]
    return {"LD_LIBRARY_PATH": ":".join(filter(None, folders))}


def apus(*arguments: str | Path, hidden: bool = False, given: str = "") -> Result:
    return subprocess.run(
        [PROGRAMS / "apus", *arguments], env=environment(hidden), input=given, text=True,
        capture_output=True, timeout=DEADLINE, check=False)


def segments(data: Path) -> dict[Path, bytes]:
    """The contents of the segments that have compressed batches."""
    files = [file for codec in LIBRARIES for file in data.glob(f"{codec}*-0/*.log")]
    return {file.relative_to(data): file.read_bytes() for file in files if file.stat().st_size}


class Broker:
    def __init__(self, data: Path, hidden: bool = False, cleans: bool = True) -> None:
        settings = SETTINGS | {"log.dirs": str(data), "log.cleaner.enable": str(cleans).lower()}
        overrides = [part for pair in settings.items() for part in ("--override", "=".join(pair))]
        self.log_file = data.with_suffix(".stderr")
        with self.log_file.open("wb") as log:
            self.process = subprocess.Popen(
                [PROGRAMS / "brokerd", *overrides], cwd=WORK, env=environment(hidden), text=True,
                stdout=subprocess.PIPE, stderr=log)
        unittest.addModuleCleanup(self.kill)
        assert self.process.stdout
        with self.process.stdout as output:
            ready = re.match(r"ready.*?(127\.0\.0\.1:\d+)", output.readline())
        assert ready, self.log()
        self.address = ready[1]

    def log(self) -> str:
        return self.log_file.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait(DEADLINE)

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(DEADLINE) == 0, self.log()

    def apus(self, *arguments: str | Path, hidden: bool = False, given: str = "") -> Result:
        return apus(*arguments, "-b", self.address, hidden=hidden, given=given)

    def succeeds(self, *arguments: str | Path, given: str = "") -> str:
        result = self.apus(*arguments, given=given)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def wait_for_log(self, pattern: str) -> str:
        """Returns the first line of the log that matches."""
        wait_until(lambda: bool(re.search(pattern, self.log())), f"the log has {pattern!r}")
        return next(line for line in self.log().splitlines() if re.search(pattern, line))

    def wait_for_values(self, topic: str, values: list[str]) -> None:
        wait_until(lambda: self.read(topic) == values, f"{topic} has {len(values)} records")

    def search(self, topic: str) -> int:
        """The error code of one ListOffsets (version 1) by time. Clients would retry it."""
        name = topic.encode()
        header = struct.pack(">hhih", 2, 1, 0, -1)
        request = header + struct.pack(f">iih{len(name)}siiq", -1, 1, len(name), name, 1, 0, 1)
        host, port = self.address.split(":")
        with socket.create_connection((host, int(port)), DEADLINE) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            with connection.makefile("rb") as stream:
                response = stream.read(int.from_bytes(stream.read(4), "big"))
        # A timestamp and an offset follow it.
        return int.from_bytes(response[-18:-16], "big", signed=True)

    def write(self, topic: str, codec: str, values: list[str], timestamp: int = 0) -> list[int]:
        """Sends one batch with librdkafka, and returns the error codes of its records."""
        codes: list[int] = []
        producer = Producer({
            "bootstrap.servers": self.address, "compression.type": codec, "linger.ms": 1000,
            "enable.idempotence": True, "log_level": 0})
        # Records that are sent before the partition is known may end up in several batches.
        producer.list_topics(topic, timeout=DEADLINE)
        for number, value in enumerate(values):
            producer.produce(
                topic, value, KEYS[number % len(KEYS)], partition=0, timestamp=timestamp,
                on_delivery=lambda error, _: codes.append(error.code() if error else 0))
        assert producer.flush(DEADLINE) == 0
        return codes

    def read(self, topic: str) -> list[str]:
        """All values of a topic, as librdkafka reads them."""
        consumer = Consumer({
            "bootstrap.servers": self.address, "group.id": "unused", "enable.auto.commit": False,
            "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10,
            "log_level": 0})
        values: list[str] = []
        try:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            while True:
                message = consumer.poll(DEADLINE)
                assert message is not None, f"{topic} has no end"
                if error := message.error():
                    assert error.code() == KafkaError._PARTITION_EOF, error
                    return values
                values.append((message.value() or b"").decode())
        finally:
            consumer.close()


def setUpModule() -> None:
    (WORK / "hidden").mkdir()
    for library in LIBRARIES.values():
        (WORK / "hidden" / library).write_text("This is not a library. " * 100)
    broker = Broker(WORK / "written", cleans=False)
    for codec in LIBRARIES:
        broker.succeeds("topic", "create", codec)
        broker.succeeds(
            "topic", "create", f"{codec}-compacted", "--config", "cleanup.policy=compact",
            "--config", "segment.ms=60000")
        assert not any(broker.write(codec, codec, VALUES))
        # The first batch is so old that the second one starts a new segment.
        earlier = int(time.time() * 1000) - 3_600_000
        assert not any(broker.write(f"{codec}-compacted", codec, VALUES, earlier))
        assert not any(broker.write(f"{codec}-compacted", codec, VALUES[:1]))
    broker.kill()
    for name, content in segments(WORK / "written").items():
        # The low byte of the first batch's attributes has its codec.
        assert content[22] & 7 == (4 if name.parts[0].startswith("zstd") else 3), name


def copy_of_data(name: str) -> Path:
    return Path(shutil.copytree(WORK / "written", WORK / name))


class Checks(unittest.TestCase):
    def assert_says_what_to_install(self, text: str, codec: str) -> None:
        self.assertIn(f"lib{codec}", text)
        self.assertIn("install", text)
        self.assertNotRegex(text, r"(?i)damage|corrupt")

    def assert_fails(self, result: Result, codec: str, code: int = 1) -> None:
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        self.assert_says_what_to_install(result.stdout + result.stderr, codec)

    def assert_everything_works(self, broker: Broker, data: Path) -> None:
        compacted = VALUES[-len(KEYS):] + VALUES[:1]
        for codec in LIBRARIES:
            broker.wait_for_values(f"{codec}-compacted", compacted)
            self.assertEqual(broker.search(codec), 0)
            broker.succeeds("produce", codec, "-z", codec, given=VALUES[0] + "\n")
            read = broker.succeeds("consume", codec, "--from", "1h")
            self.assertEqual(read.splitlines(), VALUES + VALUES[:1])
        broker.stop()
        result = apus("log", "verify", data)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)


class BrokerWithoutCodecs(Checks):
    def test_data_survives_until_the_codecs_are_back(self) -> None:
        data = copy_of_data("without")
        before = segments(data)
        # So that recovery has to rebuild them.
        for codec in LIBRARIES:
            for file in data.glob(f"{codec}*-0/*index"):
                file.unlink()
        broker = Broker(data, hidden=True)
        for codec in LIBRARIES:
            with self.subTest("a client with its own codec reads everything", codec=codec):
                self.assertEqual(broker.read(codec), VALUES)
                self.assertEqual(broker.read(f"{codec}-compacted"), VALUES + VALUES[:1])
            with self.subTest("the cleaner gives up", codec=codec):
                line = broker.wait_for_log(f"{codec}-compacted-0 will not be cleaned")
                self.assert_says_what_to_install(line, codec)
            with self.subTest("compressed batches are refused", codec=codec):
                result = broker.apus("produce", codec, "-z", codec, given=VALUES[0] + "\n")
                self.assert_fails(result, codec)
                codes = broker.write(codec, codec, VALUES)
                self.assertEqual(set(codes), {KafkaError.UNSUPPORTED_COMPRESSION_TYPE})
            with self.subTest("a search by time fails", codec=codec):
                self.assertEqual(broker.search(codec), KafkaError.UNSUPPORTED_COMPRESSION_TYPE)
                line = broker.wait_for_log(f"cannot search {codec}-0 by time")
                self.assert_says_what_to_install(line, codec)
        with self.subTest("other codecs work"):
            broker.succeeds("topic", "create", "other")
            broker.succeeds("produce", "other", "-z", "gzip", given=VALUES[0] + "\n")
            self.assertEqual(broker.read("other"), VALUES[:1])
        broker.stop()
        self.assertNotRegex(broker.log(), r"(?i)damage|corrupt")
        self.assertEqual(segments(data), before)
        self.assert_everything_works(Broker(data), data)


class ToolsWithoutCodecs(Checks):
    """The broker has its codecs here, and `apus` does not."""

    broker: Broker

    @classmethod
    def setUpClass(cls) -> None:
        cls.broker = Broker(copy_of_data("tools"), cleans=False)
        cls.addClassCleanup(cls.broker.kill)

    def test_producer_sends_nothing(self) -> None:
        for codec in LIBRARIES:
            result = self.broker.apus("produce", codec, "-z", codec, hidden=True, given="new\n")
            self.assert_fails(result, codec)
            self.assertEqual(self.broker.read(codec), VALUES)

    def test_consumer_fails(self) -> None:
        for codec in LIBRARIES:
            self.assert_fails(self.broker.apus("consume", codec, hidden=True), codec)

    def test_group_keeps_its_position(self) -> None:
        command = ["consume", "zstd", "--group", "readers"]
        self.assert_fails(self.broker.apus(*command, hidden=True), "zstd")
        self.assertEqual(self.broker.succeeds(*command).splitlines(), VALUES)

    def test_share_group_keeps_its_records(self) -> None:
        self.broker.succeeds(
            "group", "reset-offsets", "workers", "--share", "--topic", "zstd", "--to-earliest",
            "--execute")
        command = ["consume", "zstd", "--share-group", "workers", "--max", str(len(VALUES))]
        self.assert_fails(self.broker.apus(*command, hidden=True), "zstd")
        self.assertCountEqual(self.broker.succeeds(*command).splitlines(), VALUES)

    def test_log_verify_and_dump_find_no_damage(self) -> None:
        for codec in LIBRARIES:
            for command in ("verify", "dump"):
                result = apus("log", command, WORK / "written" / f"{codec}-0", hidden=True)
                self.assert_fails(result, codec, code=74)

    def test_log_verify_still_finds_damage(self) -> None:
        data = copy_of_data("flipped")
        Broker(data, cleans=False).stop()
        segment = next(data.glob("zstd-0/*.log"))
        content = bytearray(segment.read_bytes())
        content[-1] ^= 1
        segment.write_bytes(content)
        result = apus("log", "verify", data, hidden=True)
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertIn(f"damaged: {segment}", result.stdout)
        self.assertIn("liblz4", result.stdout)


def main() -> None:
    result = unittest.main(argv=[sys.argv[0], *sys.argv[2:]], exit=False).result
    # A test counts once, however many of its subtests fail.
    failed = {getattr(test, "test_case", test).id() for test, _ in result.failures + result.errors}
    skipped = len(result.skipped)
    passed = max(result.testsRun - len(failed) - skipped, 0)
    print(f"{passed} passed, {len(failed)} failed, {skipped} skipped")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    PROGRAMS = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        WORK = Path(folder)
        main()

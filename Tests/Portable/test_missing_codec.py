#!/usr/bin/env python3
"""A missing codec is an error that says what to install, and never counts as damage.

    .build/interop-venv/bin/python Tests/Portable/test_missing_codec.py PORTABLE_BIN [TEST]...

PORTABLE_BIN holds a `brokerd` and an `apus` that load libzstd and liblz4 at first use. A junk file
of the same name on LD_LIBRARY_PATH hides a library from them. librdkafka has codecs of its own.

One broker writes the data and is killed. Each class of tests then starts from a copy of that data.
"""

import shutil
import sys
import time
import unittest
from pathlib import Path

from confluent_kafka import KafkaError
from programs import KEYS, Broker, Place, Result, apus, main

LIBRARIES = {"zstd": "libzstd.so.1", "lz4": "liblz4.so.1"}
# Batches that compression does not shrink are sent without it.
VALUES = [f"{number} {'x' * 200}" for number in range(20)]


def segments(data: Path) -> dict[Path, bytes]:
    """The contents of the segments that have compressed batches."""
    files = [file for codec in LIBRARIES for file in data.glob(f"{codec}*-0/*.log")]
    return {file.relative_to(data): file.read_bytes() for file in files if file.stat().st_size}


def setUpModule() -> None:
    (Place.work / "hidden").mkdir()
    for library in LIBRARIES.values():
        (Place.work / "hidden" / library).write_text("This is not a library. " * 100)
    broker = Broker(Place.work / "written", cleans=False)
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
    for name, content in segments(Place.work / "written").items():
        # The low byte of the first batch's attributes has its codec.
        assert content[22] & 7 == (4 if name.parts[0].startswith("zstd") else 3), name


def copy_of_data(name: str) -> Path:
    return Path(shutil.copytree(Place.work / "written", Place.work / name))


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
        # More starts than a record has deliveries.
        for _ in range(6):
            self.assert_fails(self.broker.apus(*command, hidden=True), "zstd")
        self.assertCountEqual(self.broker.succeeds(*command).splitlines(), VALUES)

    def test_log_verify_and_dump_find_no_damage(self) -> None:
        for codec in LIBRARIES:
            for command in ("verify", "dump"):
                result = apus("log", command, Place.work / "written" / f"{codec}-0", hidden=True)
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


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2:])

#!/usr/bin/env python3
"""The portable programs open the data of Linux's and the other way round, and work within a Mac's limits.

    .build/interop-venv/bin/python Tests/Portable/test_both_paths.py PORTABLE_BIN LINUX_BIN [TEST]...
"""

import os
import select
import signal
import socket
import subprocess
import sys
import unittest
from pathlib import Path

from programs import DEADLINE, Broker, Place, apus, main, wait_until

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]


class BothPaths(unittest.TestCase):
    def test_only_linux_programs_use_epoll(self) -> None:
        uses = [b"epoll_create1" in (folder / "brokerd").read_bytes() for folder in (LINUX, Place.programs)]
        self.assertEqual(uses, [True, False])

    def test_each_opens_what_the_other_left(self) -> None:
        data, values = Place.work / "shared", []
        # Each path finds the other's data once after a kill, and once after a clean stop.
        for turn, end in enumerate([Broker.kill, Broker.kill, Broker.stop, Broker.stop, Broker.stop]):
            is_linux = turn % 2 == 0
            broker = Broker(data, programs=LINUX if is_linux else Place.programs)
            if turn == 0:
                broker.succeeds("topic", "create", "orders", "--config", "flush.messages=1")
            self.assertEqual(broker.read("orders"), values)
            # This one decompresses the other path's batches itself.
            if values:
                self.assertEqual(broker.succeeds("consume", "orders").splitlines(), values)
            for codec in CODECS:
                batch = [f"{turn} {codec} {number} {'x' * 200}" for number in range(10)]
                broker.succeeds("produce", "orders", "-z", codec, given="\n".join(batch) + "\n")
                values += batch
            end(broker)
        result = apus("log", "verify", data)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def test_files_of_the_finder_do_no_harm(self) -> None:
        data = Place.work / "browsed"
        broker = Broker(data)
        broker.succeeds("topic", "create", "orders", "--partitions", "8", "--config", "flush.messages=1")
        values = [f"{number}" for number in range(100)]
        broker.succeeds("produce", "orders", "--key-separator", ":", given="".join(f"{n}:{n}\n" for n in values))
        broker.kill()
        (data / "apus-journal").mkdir(exist_ok=True)
        for folder in [data, *filter(Path.is_dir, data.rglob("*"))]:
            (folder / ".DS_Store").write_text("Bud1")
        broker = Broker(data)
        self.assertCountEqual(broker.succeeds("consume", "orders").splitlines(), values)
        broker.stop()

    def test_many_partitions_and_connections_with_256_descriptors(self) -> None:
        data, values = Place.work / "narrow", [f"record {number}" for number in range(2000)]
        broker = Broker(data, descriptors=256)
        broker.succeeds("topic", "create", "wide", "--partitions", "300")
        host, port = broker.address.split(":")
        keyed = "".join(f"{number}:{value}\n" for number, value in enumerate(values))
        for _ in range(300):
            self.enterContext(socket.create_connection((host, int(port)), DEADLINE))
        broker.wait_for_log("file descriptors")
        self.doCleanups()
        broker.succeeds("produce", "wide", "--key-separator", ":", given=keyed)
        broker.kill()
        broker = Broker(data, descriptors=256)
        self.assertCountEqual(broker.succeeds("consume", "wide").splitlines(), values)
        broker.stop()


class Dev(unittest.TestCase):
    def start(self) -> tuple[subprocess.Popen[str], int]:
        """Returns `apus dev` once its command runs, and the broker's port."""
        script = "trap 'exit 7' TERM; echo $KAFKA_BOOTSTRAP_SERVERS; read -r line"
        dev = self.enterContext(subprocess.Popen(
            [Place.programs / "apus", "dev", "--", "sh", "-c", script], text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, env=os.environ | {"TMPDIR": str(Place.work)}))
        self.addCleanup(dev.kill)
        self.assertTrue(select.select([dev.stdout], [], [], DEADLINE)[0])
        port = int(dev.stdout.readline().split(":")[1])
        self.assertTrue(self.listens(port))
        return dev, port

    def listens(self, port: int) -> bool:
        with socket.socket() as connection:
            return connection.connect_ex(("127.0.0.1", port)) == 0

    def test_signal_reaches_the_command(self) -> None:
        dev, port = self.start()
        dev.send_signal(signal.SIGTERM)
        self.assertEqual(dev.wait(DEADLINE), 7)
        self.assertFalse(self.listens(port))

    def test_broker_ends_when_dev_is_killed(self) -> None:
        dev, port = self.start()
        dev.kill()
        wait_until(lambda: not self.listens(port), "the broker has ended")

    def test_missing_command(self) -> None:
        self.assertEqual(apus("dev", "--", Place.work / "missing").returncode, 127)


class MissingOpenSSL(unittest.TestCase):
    def test_error_says_what_to_install(self) -> None:
        (Place.work / "hidden").mkdir()
        (Place.work / "hidden/libssl.so.3").write_text("This is not a library. " * 100)
        settings = Place.work / "client.properties"
        settings.write_text("security.protocol=SSL\n")
        broker = Broker(Place.work / "plain")
        result = broker.apus("topic", "list", "--command-config", settings, hidden=True)
        self.assertNotEqual(result.returncode, 0)
        self.assertRegex(result.stderr, "TLS needs OpenSSL 3: cannot load libssl .*install it")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    LINUX = Path(sys.argv[2]).resolve()
    main(sys.argv[1], sys.argv[3:])

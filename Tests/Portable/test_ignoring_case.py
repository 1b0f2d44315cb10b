#!/usr/bin/env python3
"""Runs real programs on a volume that ignores case and preserves it, as a Mac's usually does.

    Tests/Portable/test_ignoring_case.py BIN [TEST]...

BIN holds `brokerd` and `apus`. This file serves the volume itself, through /dev/fuse. It moves into mount and pid
namespaces of its own, so neither the mount nor a process outlives it.
"""

import ctypes
import errno
import os
import resource
import signal
import stat
import struct
import subprocess
import sys
import tempfile
import time
import traceback
import unittest
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import ClassVar, NamedTuple

DEADLINE = 60  # Seconds; it only catches hangs.
# Dispatch looks its threads up in /proc, and traps if that belongs to another pid namespace.
ISOLATE = ["unshare", "--map-root-user", "--mount", "--pid", "--mount-proc", "--kill-child"]
CLUSTER_ID = "aWdub3JpbmctY2FzZS0wMQ"


class Volume:
    """Shows a folder through version 7.31 of the protocol in <linux/fuse.h>, and looks names up in any case.

    A node's id is its inode number in the folder, and a file's handle is its descriptor. The kernel keeps the locks.
    Syncs do nothing, because only a power cut could show that.
    """

    WRITE_BYTES = 1 << 17
    WITHOUT_REPLY: ClassVar = {2, 36, 42}  # FORGET, INTERRUPT, BATCH_FORGET

    def __init__(self, folder: Path) -> None:
        # These stay open, so that no inode number is used twice.
        self.nodes = {1: os.open(folder, os.O_PATH)}
        self.listings: dict[int, list[bytes]] = {}

    def serve(self, device: int) -> None:
        calls: dict[int, Callable[[int, bytes], bytes | None]] = {
            1: self.lookup, 3: self.getattr, 4: self.setattr, 9: self.mkdir, 10: self.unlink, 11: self.rmdir,
            12: self.rename, 14: self.open, 15: self.read, 16: self.write, 17: self.statfs, 18: self.release,
            26: self.init, 27: self.opendir, 28: self.readdir, 29: self.release, 35: self.create}
        while True:
            request = os.read(device, self.WRITE_BYTES + 4096)
            _, code, unique, node = struct.unpack_from("IIQQ", request)
            if code in self.WITHOUT_REPLY:
                continue
            # The kernel takes ENOSYS for a sync or a flush as success.
            error, reply = errno.ENOSYS, b""
            if code in calls:
                try:
                    error, reply = 0, calls[code](node, request[40:]) or b""
                except OSError as failure:
                    error = failure.errno or errno.EIO
            try:
                os.write(device, struct.pack("IiQ", 16 + len(reply), -error, unique) + reply)
            except FileNotFoundError:
                pass  # The caller was killed.

    def path(self, node: int) -> bytes:
        return b"/proc/self/fd/%d" % self.nodes[node]

    def child(self, node: int, text: bytes) -> bytes:
        """The path of the name that `text` starts with, in its stored spelling if it has one."""
        name = text.split(b"\0")[0]
        stored = (other for other in os.listdir(self.path(node)) if other.lower() == name.lower())
        return self.path(node) + b"/" + next(stored, name)

    def attributes(self, node: int) -> bytes:
        found = os.fstat(self.nodes[node])
        seconds, rest = divmod(found.st_mtime_ns, 10**9)
        return struct.pack(
            "6Q10I", node, found.st_size, found.st_blocks, *[seconds] * 3, *[rest] * 3,
            found.st_mode, found.st_nlink, 0, 0, 0, 4096, 0)

    def init(self, _: int, body: bytes) -> bytes:
        big_writes = 1 << 5
        return struct.pack("4I2HI", 7, 31, 0, big_writes, 0, 0, self.WRITE_BYTES).ljust(64, b"\0")

    def lookup(self, node: int, body: bytes) -> bytes:
        path = self.child(node, body)
        found = os.stat(path).st_ino
        if found not in self.nodes:
            self.nodes[found] = os.open(path, os.O_PATH)
        # Valid for no time, so that the kernel never remembers a spelling.
        return struct.pack("Q32x", found) + self.attributes(found)

    def getattr(self, node: int, body: bytes) -> bytes:
        return bytes(16) + self.attributes(node)

    def setattr(self, node: int, body: bytes) -> bytes:
        valid, size, modified = struct.unpack_from("I12xQ16xQ", body)
        if valid & 1 << 3:
            os.truncate(self.path(node), size)
        elif valid & 1 << 5:
            os.utime(self.path(node), (modified, modified))
        return self.getattr(node, body)

    def mkdir(self, node: int, body: bytes) -> bytes:
        os.mkdir(self.child(node, body[8:]))
        return self.lookup(node, body[8:])

    def unlink(self, node: int, body: bytes) -> None:
        os.unlink(self.child(node, body))

    def rmdir(self, node: int, body: bytes) -> None:
        os.rmdir(self.child(node, body))

    def rename(self, node: int, body: bytes) -> None:
        old, new = body[8:].split(b"\0")[:2]
        os.rename(self.child(node, old), self.child(struct.unpack_from("Q", body)[0], new))

    def open(self, node: int, body: bytes) -> bytes:
        return struct.pack("Q8x", os.open(self.path(node), os.O_RDWR))

    def create(self, node: int, body: bytes) -> bytes:
        flags = struct.unpack_from("I", body)[0] & (os.O_EXCL | os.O_TRUNC)
        file = os.open(self.child(node, body[16:]), os.O_RDWR | os.O_CREAT | flags, 0o644)
        return self.lookup(node, body[16:]) + struct.pack("Q8x", file)

    def read(self, _: int, body: bytes) -> bytes:
        file, position, count = struct.unpack_from("QQI", body)
        return os.pread(file, count, position)

    def write(self, _: int, body: bytes) -> bytes:
        file, position = struct.unpack_from("QQ", body)
        return struct.pack("I4x", os.pwrite(file, body[40:], position))

    def release(self, _: int, body: bytes) -> None:
        os.close(struct.unpack_from("Q", body)[0])

    def statfs(self, _: int, body: bytes) -> bytes:
        blocks = 1 << 24
        return struct.pack("5Q3I28x", *[blocks] * 5, 4096, 255, 4096)

    def opendir(self, node: int, body: bytes) -> bytes:
        folder = os.open(self.path(node), os.O_RDONLY)
        self.listings[folder] = os.listdir(self.path(node))
        return struct.pack("Q8x", folder)

    def readdir(self, _: int, body: bytes) -> bytes:
        folder, first, count = struct.unpack_from("QQI", body)
        reply = b""
        for after, name in enumerate(self.listings[folder][first:], first + 1):
            entry = struct.pack("QQI4x", 1, after, len(name)) + name + bytes(-len(name) % 8)
            if len(reply) + len(entry) > count:
                break
            reply += entry
        return reply


@contextmanager
def mounted(folder: Path, point: Path) -> Iterator[None]:
    """Shows `folder` at `point`. Raises OSError if this user may not mount it."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/dev/fuse", "r+b", buffering=0) as device:
        options = f"fd={device.fileno()},rootmode={stat.S_IFDIR:o},user_id=0,group_id=0"
        if libc.mount(b"ignoring-case", bytes(point), b"fuse", ctypes.c_ulong(0), options.encode()) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        server = os.fork()
        if server == 0:
            try:
                limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
                resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
                Volume(folder).serve(device.fileno())
            except Exception:  # noqa: BLE001 (the child must never return into the tests)
                traceback.print_exc()
            finally:
                os._exit(1)
    try:
        yield
    finally:
        os.kill(server, signal.SIGKILL)
        os.waitpid(server, 0)
        detach = 2
        libc.umount2(bytes(point), detach)


class Node(NamedTuple):
    process: "subprocess.Popen[str]"
    address: str


class IgnoringCase(unittest.TestCase):
    programs: Path
    mount_point: Path

    def setUp(self) -> None:
        self.plain = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.volume = Path(tempfile.mkdtemp(dir=self.mount_point))

    def brokerd(self, settings: dict[str, str]) -> list[str]:
        overrides = [word for name, value in settings.items() for word in ("--override", f"{name}={value}")]
        return [str(self.programs / "brokerd"), *overrides]

    def start(self, settings: dict[str, str]) -> Node:
        with open(self.plain / "log", "ab") as log:
            process = subprocess.Popen(
                self.brokerd(settings), cwd=self.plain, env={}, stdout=subprocess.PIPE, stderr=log, text=True)
        self.enterContext(process)
        self.addCleanup(process.kill)
        assert process.stdout is not None
        line = process.stdout.readline()
        self.assertTrue(line.startswith("ready"), self.log())
        return Node(process, line.split()[1].partition("://")[2])

    def restart(self, node: Node, settings: dict[str, str]) -> Node:
        node.process.kill()
        node.process.wait(DEADLINE)
        return self.start(settings)

    def single_node(self, folder: Path) -> dict[str, str]:
        return {"listeners": "PLAINTEXT://127.0.0.1:0", "log.dirs": str(folder / "data")}

    def broker_with_controller_elsewhere(self) -> dict[str, str]:
        """Starts a controller on an ordinary volume, and returns the settings of a broker on the other one."""
        common = {"controller.listener.names": "CONTROLLER"}
        controller = common | {
            "node.id": "1", "process.roles": "controller", "listeners": "CONTROLLER://127.0.0.1:0",
            "log.dirs": str(self.plain / "controller")}
        self.format(controller, "--standalone")
        broker = common | self.single_node(self.volume) | {
            "node.id": "2", "process.roles": "broker",
            "controller.quorum.bootstrap.servers": self.start(controller).address}
        self.format(broker)
        return broker

    def format(self, settings: dict[str, str], *options: str) -> None:
        result = subprocess.run(
            [*self.brokerd(settings), "--format", CLUSTER_ID, *options], env={}, capture_output=True, text=True,
            timeout=DEADLINE, check=False)
        self.assertEqual(result.returncode, 0, result.stderr)

    def log(self) -> str:
        return (self.plain / "log").read_text()

    def apus(self, node: Node, *arguments: str, given: str = "", status: int = 0) -> str:
        """What the command prints, with its errors if it is to fail."""
        result = subprocess.run(
            [str(self.programs / "apus"), *arguments, "-b", node.address], cwd=self.plain, env={}, input=given,
            capture_output=True, text=True, timeout=DEADLINE, check=False)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr + self.log())
        return result.stdout + (result.stderr if status else "")

    def fill(self, node: Node, topic: str) -> None:
        """Creates a topic whose only record is its name."""
        self.apus(node, "topic", "create", topic)
        self.apus(node, "produce", topic, given=topic)

    def assert_intact(self, node: Node, topic: str) -> None:
        self.assertEqual(self.apus(node, "consume", topic), f"{topic}\n")

    def await_log(self, text: str, count: int = 1) -> None:
        end = time.monotonic() + DEADLINE
        while self.log().count(text) < count:
            self.assertLess(time.monotonic(), end, self.log())
            time.sleep(0.01)

    def directories(self) -> list[str]:
        return sorted(name for name in os.listdir(self.volume / "data") if name.lower().startswith("orders"))

    def test_volume_ignores_case_and_preserves_it(self) -> None:
        (self.volume / "Name").write_text("first")
        (self.volume / "NAME").write_text("second")
        self.assertEqual((self.volume / "name").read_text(), "second")
        self.assertEqual(os.listdir(self.volume), ["Name"])

    def test_single_node_refuses_the_second_name(self) -> None:
        settings = self.single_node(self.volume)
        node = self.start(settings)
        self.fill(node, "orders")
        refusal = self.apus(node, "topic", "create", "Orders", status=1)
        self.assertRegex(refusal, "'orders'.*ignores case")
        self.apus(node, "produce", "ORDERS", given="other", status=1)
        self.assert_intact(node, "orders")
        node = self.restart(node, settings)
        self.assertEqual(self.apus(node, "topic", "create", "Orders", status=1), refusal)
        self.assert_intact(node, "orders")
        self.assertEqual(self.directories(), ["orders-0"])

    def test_name_is_free_once_the_first_topic_is_deleted(self) -> None:
        settings = self.single_node(self.volume)
        node = self.start(settings)
        self.fill(node, "orders")
        self.apus(node, "topic", "delete", "orders")
        self.fill(node, "Orders")
        self.assert_intact(self.restart(node, settings), "Orders")
        self.assertIn("Orders-0", self.directories())

    def test_broker_keeps_the_first_topic_if_the_controller_allows_the_second(self) -> None:
        settings = self.broker_with_controller_elsewhere()
        node = self.start(settings)
        self.fill(node, "orders")
        self.apus(node, "topic", "create", "Orders")
        reason = "the volume ignores case, so it would replace log orders-0"
        self.await_log(reason)
        self.assertIn(reason, self.apus(node, "cluster", status=1))
        self.assert_intact(node, "orders")
        node = self.restart(node, settings)
        self.await_log(reason, count=2)
        self.assert_intact(node, "orders")
        self.apus(node, "topic", "delete", "Orders")
        self.apus(node, "cluster", "--wait-healthy")
        self.assert_intact(node, "orders")
        self.assertEqual(self.directories(), ["orders-0"])

    def test_both_names_work_on_an_ordinary_volume_and_fit_into_a_backup(self) -> None:
        source, backup = self.start(self.single_node(self.plain)), str(self.volume / "backup")
        for topic in ("orders", "Orders"):
            self.fill(source, topic)
        for topic in ("orders", "Orders"):
            self.assert_intact(source, topic)
        self.apus(source, "backup", backup)
        target = self.start(self.single_node(self.volume))
        self.apus(target, "restore", backup, "--topic", "orders")
        self.assertIn("ignores case", self.apus(target, "restore", backup, "--topic", "Orders", status=1))
        self.apus(target, "restore", backup, "--topic", "Orders", "--as", "other")
        self.assert_intact(target, "orders")
        self.assertEqual(self.apus(target, "consume", "other"), "Orders\n")


def skip_all(reason: str) -> int:
    print(f"left out: {reason}", file=sys.stderr)
    print(f"0 passed, 0 failed, {len(unittest.defaultTestLoader.getTestCaseNames(IgnoringCase))} skipped")
    return 0


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if os.getpid() != 1:
        try:
            subprocess.run([*ISOLATE, "true"], check=True)
        except (OSError, subprocess.CalledProcessError):
            return skip_all("this user may not create namespaces")
        os.execvp("unshare", [*ISOLATE, sys.executable, *sys.argv])
    IgnoringCase.programs = Path(sys.argv[1]).resolve()
    with ExitStack() as stack:
        folder, point = (Path(stack.enter_context(tempfile.TemporaryDirectory())) for _ in range(2))
        try:
            stack.enter_context(mounted(folder, point))
        except OSError as error:
            return skip_all(f"cannot mount a FUSE volume: {error}")
        IgnoringCase.mount_point = point
        result = unittest.main(argv=[sys.argv[0], *sys.argv[2:]], exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed, 0 skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

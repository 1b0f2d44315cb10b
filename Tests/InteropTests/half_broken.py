#!/usr/bin/env python3
"""Whether an untuned librdkafka goes on while one node of three is half broken.

A sample of each family that `simulate breakages` enumerates. Each case has a cluster of its own in
network namespaces, so only root can run it. Exits with 1 if a write waits too long, a node ends, or
an acknowledged record is lost.
"""

import argparse
import contextlib
import fcntl
import logging
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import machines
from broker import BrokerError
from cluster import Cluster, Node
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ElectionType,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)
from false_alarms import ELECTION
from harness import print_left_out

TOPIC = "watched"
#: Seconds within which writes go on, and librdkafka's `socket.timeout.ms`.
PROMISE, SOCKET_TIMEOUT = 15, 60
QUIET = logging.getLogger("librdkafka")
QUIET.disabled = True


def run(*command: object) -> None:
    subprocess.run(
        [str(word) for word in command], check=True, stdout=subprocess.DEVNULL
    )


def until(what: str, holds: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(0.1)


class Writer:
    """A producer with no setting but the servers."""

    def __init__(self, bootstrap: str, acknowledged: dict[int, bytes]) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap}, logger=QUIET)
        self.acknowledged = acknowledged
        self.longest = 0.0
        self.errors: list[str] = []

    def send(self) -> None:
        value, sent = os.urandom(300), time.monotonic()

        def done(error, message) -> None:
            self.longest = max(self.longest, time.monotonic() - sent)
            if error:
                self.errors.append(str(error))
            elif self.acknowledged.setdefault(message.offset(), value) != value:
                self.errors.append(f"offset {message.offset()} is acknowledged twice")

        self.producer.produce(TOPIC, value, partition=0, on_delivery=done)

    def write(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.send()
            time.sleep(0.05)
            self.producer.poll(0)

    def finish(self, seconds: float) -> None:
        if self.producer.flush(seconds) or self.errors or self.longest > seconds:
            raise AssertionError(
                f"{len(self.producer)} writes are left, the longest took {self.longest:.1f} s, "
                f"errors: {self.errors[:3]}"
            )


class Trial:
    """A topic whose leader, the victim, is not the active controller."""

    def __init__(self, cluster: Cluster, segment_bytes: int) -> None:
        self.cluster, self.segment_bytes = cluster, segment_bytes
        self.admin = AdminClient({"bootstrap.servers": cluster.bootstrap}, logger=QUIET)
        self.victim = next(
            node for node in cluster.nodes if node is not self.controller
        )
        self.others = [node for node in cluster.nodes if node is not self.victim]
        self.replicas = [
            node.overrides["node.id"] for node in [self.victim, *self.others]
        ]
        self.acknowledged: dict[int, bytes] = {}
        self.create(TOPIC)

    @property
    def controller(self) -> Node:
        elections = (
            (int(found.group(1)), line.split(" node ")[1].split()[0])
            for node in self.cluster.nodes
            for line in node.log_text().splitlines()
            if (found := ELECTION.search(line))
        )
        return self.cluster.nodes[int(max(elections)[1]) - 1]

    def create(self, name: str) -> None:
        config = {
            "min.insync.replicas": "2",
            "internal.segment.bytes": str(self.segment_bytes),
        }
        topic = NewTopic(name, 1, replica_assignment=[self.replicas], config=config)
        self.admin.create_topics([topic])[name].result(30)

    def is_in_sync(self) -> bool:
        admin = AdminClient({"bootstrap.servers": self.others[0].address}, logger=QUIET)
        partitions = admin.list_topics(TOPIC, 10).topics[TOPIC].partitions
        return bool(partitions) and len(partitions[0].isrs) == 3

    def restart_victim(self, meanwhile: Callable[[], object]) -> None:
        """Afterwards it leads again."""
        self.victim.stop()
        meanwhile()
        self.victim.start()
        self.elect_victim()

    def elect_victim(self) -> None:
        until("all replicas are in sync", self.is_in_sync)
        admin = AdminClient({"bootstrap.servers": self.others[0].address}, logger=QUIET)
        admin.elect_leaders(ElectionType.PREFERRED, [TopicPartition(TOPIC, 0)]).result(
            30
        )

    def require_records(self) -> None:
        settings = {"bootstrap.servers": self.cluster.bootstrap, "group.id": "unused"}
        consumer = Consumer({**settings, "enable.auto.commit": False}, logger=QUIET)
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        found: dict[int, bytes] = {}

        def has_all() -> bool:
            found.update({m.offset(): m.value() for m in consumer.consume(1000, 0.2)})
            return max(found, default=-1) >= max(self.acknowledged)

        until("the last record is read", has_all)
        consumer.close()
        if lost := [
            at for at, value in self.acknowledged.items() if found.get(at) != value
        ]:
            raise AssertionError(
                f"{len(lost)} acknowledged records are lost, from offset {lost[0]}"
            )


# Each case prepares, yields, breaks the victim, yields again, and repairs it.


def oldest_segment(trial: Trial) -> Iterator[None]:
    yield
    logs = trial.victim.directory / "data" / f"{TOPIC}-0"
    trial.restart_victim(lambda: min(logs.glob("*.log")).unlink())
    yield


def dropping(links: list[tuple[Node, Node, int | None]]) -> Iterator[None]:
    """Nothing passes from the first node to the second, or only to that port of it."""

    def rules(verb: str) -> None:
        for source, target, port in links:
            match = ["to", target.host, *(["dport", port] if port else [])]
            run("ip", "-n", source.machine.name, "rule", verb, *match, "blackhole")

    yield
    rules("add")
    yield
    rules("del")


def unreachable_leader(trial: Trial) -> Iterator[None]:
    return dropping([(node, trial.victim, trial.victim.port) for node in trial.others])


def follower_cannot_fetch(trial: Trial) -> Iterator[None]:
    return dropping([(trial.others[0], trial.victim, trial.victim.port)])


def cut_off(trial: Trial) -> Iterator[None]:
    pairs = [(node, trial.victim) for node in trial.others]
    return dropping([(*ends, None) for pair in pairs for ends in (pair, pair[::-1])])


def forgotten_connections(trial: Trial) -> Iterator[None]:
    """A follower that acks=all needs gets nothing more on the connections that it has."""
    follower, leader = trial.others[0], trial.victim
    minimum = ConfigEntry(
        "min.insync.replicas", "3", incremental_operation=AlterConfigOpType.SET
    )
    topic = ConfigResource("topic", TOPIC, incremental_configs=[minimum])
    trial.admin.incremental_alter_configs([topic])[topic].result(30)
    yield
    listing = ["ss", "-N", follower.machine.name, "-tnH", "state", "established"]
    sockets = subprocess.check_output([*listing, "dst", leader.address], text=True)
    ports = [int(line.split()[2].rpartition(":")[2]) for line in sockets.splitlines()]
    if not ports:
        raise AssertionError("the follower has no connection to its leader")
    steps = dropping([(leader, follower, port) for port in ports])
    next(steps)
    yield from steps


def unread_log(trial: Trial) -> Iterator[None]:
    victim, pipe = trial.victim, trial.victim.directory / "pipe"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4096)
    file, victim.log = victim.log, pipe
    trial.restart_victim(lambda: None)
    victim.log = file
    yield
    for number in range(20):
        trial.create(f"{number}-" + "x" * 200)
    # Each of these is worth a line from the loop that gets it.
    for _ in range(8):
        with socket.create_connection((victim.host, victim.port)) as connection:
            connection.sendall(b"\0\0\0\4\x7f\x7f\0\0")
    yield
    os.close(reader)


def frozen_disk(trial: Trial) -> Iterator[None]:
    victim = trial.victim
    image, second = victim.directory / "image", victim.directory / "second"
    second.mkdir()
    run("mkfs.ext4", "-q", image, "256M")
    run("mount", "-o", "loop", image, second)
    try:
        victim.overrides["log.dirs"] = f"{victim.directory / 'data'},{second / 'data'}"
        trial.restart_victim(lambda: None)
        # It goes to the directory with the fewest partitions.
        trial.create("frozen")
        until("the second disk has a partition", (second / "data" / "frozen-0").exists)
        yield
        run("fsfreeze", "--freeze", second)
        # Each connection blocks the loop that it belongs to.
        producers = [
            Producer({"bootstrap.servers": victim.address}, logger=QUIET)
            for _ in range(4)
        ]
        for producer in producers:
            producer.produce("frozen", b"record", partition=0)
        yield
    finally:
        subprocess.run(
            ["fsfreeze", "--unfreeze", second], check=False, capture_output=True
        )
        run("umount", "--lazy", second)


def idle_connections(trial: Trial) -> Iterator[None]:
    victim, command = trial.victim, trial.victim.command
    victim.command = lambda: ["prlimit", "--nofile=256:256", *command()]
    trial.restart_victim(lambda: None)
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))
    idle = [socket.create_connection((victim.host, victim.port)) for _ in range(400)]
    # The victim has to write its vote.
    controller = trial.controller
    if controller is not victim:
        controller.stop()
        controller.start()
    yield
    for connection in idle:
        connection.close()


def full_disk(trial: Trial) -> Iterator[None]:
    data = trial.victim.directory / "data"
    run("mount", "-o", "remount,size=128m", data)
    yield
    with (
        contextlib.suppress(OSError),
        (data / "filler").open("wb", buffering=0) as filler,
    ):
        while True:
            filler.write(bytes(1 << 16))
    yield
    (data / "filler").unlink()


CASES = {
    case.__name__: case
    for case in (
        oldest_segment,
        unreachable_leader,
        follower_cannot_fetch,
        cut_off,
        forgotten_connections,
        unread_log,
        frozen_disk,
        idle_connections,
        full_disk,
    )
}
#: What --short runs: a damaged file, a lost link, forgotten connections and a full disk.
SHORT = ["oldest_segment", "unreachable_leader", "forgotten_connections", "full_disk"]


def try_case(name: str, cluster: Cluster) -> str:
    trial = Trial(cluster, 8192 if name == "oldest_segment" else 1 << 20)
    with contextlib.closing(CASES[name](trial)) as steps:
        next(steps)
        connected = Writer(cluster.bootstrap, trial.acknowledged)
        connected.write(3)
        connected.finish(PROMISE)
        next(steps)
        connected.write(PROMISE - 3)
        # One that starts now must not be held up, whatever has become of the other's connection.
        late = Writer(trial.others[0].address, trial.acknowledged)
        late.write(0.5)
        late.finish(3)
        connected.finish(PROMISE + (SOCKET_TIMEOUT if name == "frozen_disk" else 0))
        for node in cluster.nodes:
            node.require_alive()
        next(steps, None)
    trial.elect_victim()
    trial.require_records()
    return f"the longest write took {connected.longest:.1f} s; {len(trial.acknowledged)} records, none lost"


def run_alone(name: str, brokerd: str) -> int:
    machines.enter()
    with tempfile.TemporaryDirectory(prefix="apus-half-broken-") as directory:
        cluster = Cluster(brokerd, directory, on_machines=True, patient=False)
        try:
            print(f"ok    {name}: {try_case(name, cluster.start())}")
            return 0
        except (AssertionError, BrokerError, KafkaException, OSError) as error:
            print(
                f"FAIL  {name}: {error!r}",
                *(node.tail() for node in cluster.nodes),
                sep="\n",
            )
            return 1
        finally:
            cluster.kill()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--case", choices=CASES, help="default: all, four at a time")
    parser.add_argument("--short", action="store_true", help=", ".join(SHORT))
    options = parser.parse_args()
    if options.case:
        return run_alone(options.case, options.brokerd)
    command = [sys.executable, __file__, "--brokerd", options.brokerd, "--case"]
    chosen = SHORT if options.short else list(CASES)
    names = list(chosen)
    if "frozen_disk" in names and not os.path.exists("/dev/loop-control"):
        print("skip  frozen_disk: this machine has no loop devices", flush=True)
        names.remove("frozen_disk")
    with ThreadPoolExecutor(4) as pool:
        codes = list(pool.map(lambda name: subprocess.call([*command, name]), names))
    passed, skipped = codes.count(0), len(chosen) - len(names)
    print_left_out(len(CASES) - len(chosen))
    print(f"{passed} passed, {len(names) - passed} failed, {skipped} skipped")
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())

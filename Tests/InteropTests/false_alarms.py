#!/usr/bin/env python3
"""Whether a healthy cluster keeps its leaders while the processors and the disk are saturated.

Three nodes with default settings. Each leads a topic that is written with acks=all, and a topic is
created every ten seconds, so that the metadata log is synced too. Exits with 1 after any false alarm.
"""

import argparse
import multiprocessing
import os
import re
import sys
import tempfile
import time
from pathlib import Path

from cluster import Cluster
from failover import create, wait_for_leader, write
from wire import METADATA, Connection, array, string

PARTITIONS = 4
#: What the nodes log, by kind of alarm.
ALARMS = {
    "silent brokers": "does not respond: it leaves the in-sync sets",
    "fencings": "it is fenced",
    "disks that hang": "does not respond: its replicas leave",
    "stalled threads": "stands still: its replicas leave",
    "slow disks": "is much slower than its peers",
    "pausing brokers": "this broker keeps pausing",
    "narrow links": "network link is narrow: its replicas leave",
    "silent followers": "do not fetch",
    "handovers": "no follower fetches",
    "unreachable brokers": "cannot reach broker",
    "self-fencings": "it disconnects writers",
}
ELECTION = re.compile(r"leads the metadata quorum, in epoch (\d+)")


def burn(parent: int) -> None:
    while os.getppid() == parent:
        sum(range(1_000_000))


def saturate_disk(parent: int, path: Path) -> None:
    block = os.urandom(1 << 20)
    while os.getppid() == parent:
        with path.open("wb") as file:
            for _ in range(256):
                file.write(block)
            os.fsync(file.fileno())


def start_load(kinds: list[str], directory: Path) -> list[multiprocessing.Process]:
    jobs = []
    if "processors" in kinds:
        jobs += [(burn, ())] * (2 * len(os.sched_getaffinity(0)))
    if "disk" in kinds:
        jobs += [(saturate_disk, (directory / f"load-{number}",)) for number in range(2)]
    fork = multiprocessing.get_context("fork")
    load = [fork.Process(target=job, args=(os.getpid(), *rest), daemon=True) for job, rest in jobs]
    for process in load:
        process.start()
    return load


def partitions_of(connection: Connection, topic: str) -> list[tuple[int, int, int]]:
    """Index, leader and leader epoch of each partition. By Metadata 7."""
    reader = connection.ask(METADATA, 7, array([string(topic)]) + b"\0")
    reader.int32()
    reader.array(lambda: (reader.int32(), reader.string(), reader.int32(), reader.string()))
    reader.string(), reader.int32()

    def partition() -> tuple[int, int, int]:
        reader.int16()
        found = (reader.int32(), reader.int32(), reader.int32())
        for _ in range(3):
            reader.array(reader.int32)
        return found

    topics = reader.array(
        lambda: (reader.int16(), reader.string(), reader.int8(), reader.array(partition))
    )
    return topics[0][3]


def leader_epochs(connection: Connection, topics: list[str]) -> int:
    return sum(epoch for topic in topics for _, _, epoch in partitions_of(connection, topic))


def logged(cluster: Cluster) -> dict[str, int]:
    text = "".join(node.log_text() for node in cluster.nodes)
    counts = {kind: text.count(phrase) for kind, phrase in ALARMS.items()}
    return {**counts, "quorum elections": len(set(ELECTION.findall(text)))}


def work(connections: list[Connection], topics: list[str], seconds: float) -> None:
    """Writes to whichever node leads, and prints how that went."""
    end, next_topic = time.monotonic() + seconds, 0.0
    written, refused, longest = 0, 0, 0.0
    while time.monotonic() < end:
        if time.monotonic() >= next_topic:
            create(connections[0], f"new-{time.monotonic_ns()}")
            next_topic = time.monotonic() + 10
        for topic in topics:
            for index, leader, _ in partitions_of(connections[0], topic):
                begun = time.monotonic()
                if leader < 0 or write(connections[leader - 1], [index], topic):
                    refused += 1
                else:
                    written += 1
                longest = max(longest, time.monotonic() - begun)
        time.sleep(0.1)
    print(f"{written} writes, {refused} refused, the longest took {longest:.2f} s")


def watch(cluster: Cluster, options: argparse.Namespace) -> dict[str, int]:
    """How often each kind of alarm happened under load."""
    connections = [Connection(node.address, seconds=120) for node in cluster.nodes]
    topics = [f"led-by-{number}" for number in (1, 2, 3)]
    for number, topic in enumerate(topics, 1):
        if error := create(connections[0], topic, PARTITIONS, first=number):
            raise AssertionError(f"CreateTopics: error {error}")
        wait_for_leader(cluster, topic)

    def counts() -> dict[str, int]:
        return {"leader changes": leader_epochs(connections[0], topics), **logged(cluster)}

    before = counts()
    load = start_load(options.load, cluster.directory)
    try:
        work(connections, topics, options.minutes * 60)
    finally:
        for process in load:
            process.kill()
            process.join()
    return {kind: count - before[kind] for kind, count in counts().items()}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--minutes", type=float, default=15)
    kinds = ["processors", "disk"]
    parser.add_argument(
        "--load", nargs="*", choices=kinds, default=kinds, help="what to saturate; default: both"
    )
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="apus-false-alarms-") as directory:
        cluster = Cluster(options.brokerd, Path(directory), patient=False)
        try:
            cluster.start()
            alarms = watch(cluster, options)
        finally:
            cluster.kill()
        print(", ".join(f"{kind}: {count}" for kind, count in alarms.items()))
        if not any(alarms.values()):
            return 0
        for node in cluster.nodes:
            print(f"{node.name}:{node.tail(lines=40)}")
    return 1


if __name__ == "__main__":
    sys.exit(main())

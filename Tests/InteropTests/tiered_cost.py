#!/usr/bin/env python3
"""Measures tiered storage against MinIO on loopback: reading, producers' latency, and a long history.

MinIO runs at the lowest priority, because a real bucket takes no processor from the brokers. Pieces
and ranges have their default sizes.
"""

import argparse
import os
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import wire
from broker import Broker
from buckets import BUCKET, BucketServer
from cases.tiered import wait_until_archived
from clients.admin import confluent_admin
from clients.apus import Apus
from cluster import Cluster
from harness import count_brokers, require, scratch_folder

MIB = 1 << 20
RANGE = 4 * MIB
RECORDS = 250
BATCH = wire.batch([os.urandom(1000) for _ in range(RECORDS)])
TOPIC = ["--partitions", "1", "--config", f"segment.bytes={16 * MIB}"]
SHORT_TAIL = ["--config", f"local.retention.bytes={16 * MIB}"]
#: The cache gets an eighth of the memory, so both histories fill it.
SETTINGS = {"internal.remote.storage.append.interval.ms": 500, "memory.max": 512 * MIB}


def fill(address: str, topic: str, size: int) -> int:
    """Returns the number of records."""
    body = wire.produce_body(topic, 0, BATCH)
    with wire.Connection(address) as connection:
        require(
            "a first batch's error",
            0,
            lambda: wire.read_produced(connection.ask(wire.PRODUCE, 3, body))[0],
        )
        for _ in range(size // len(BATCH) - 1):
            error, _ = wire.read_produced(connection.ask(wire.PRODUCE, 3, body))
            assert error == 0, f"error {error}"
    return size // len(BATCH) * RECORDS


def local_bytes(node: Broker, topic: str) -> int:
    try:
        return sum(
            path.stat().st_size for path in (node.directory / "data" / f"{topic}-0").glob("*.log")
        )
    except FileNotFoundError:
        return local_bytes(node, topic)


def fetch_rate(address: str, end: int) -> float:
    """MB/s of one consumer that asks for 1 MiB at a time, as clients do by default.

    Like `get_rate`, it receives into one buffer and parses nothing, because Python's copies cost as much as the broker.
    """
    offset, began = 0, time.monotonic()
    with wire.Connection(address) as connection, connection.socket.makefile("rb") as stream:
        buffer = memoryview(bytearray(2 * MIB))
        while offset < end:
            # On a busy machine MinIO is slow, and a short wait would end without records.
            request = wire.fetch_body([("history", 0, offset, MIB)], wait=10_000)
            connection.socket.sendall(connection.frame(wire.FETCH, 11, request))
            size = stream.readinto(buffer[: int.from_bytes(stream.read(4), "big")])
            assert size > len(BATCH), f"no records at {offset}: {bytes(buffer[:size])!r}"
            offset += size // len(BATCH) * RECORDS
    return offset // RECORDS * len(BATCH) / 1e6 / (time.monotonic() - began)


def get_rate(server: BucketServer, prefix: str, connections: int) -> float:
    """MB/s of plain ranged GETs of the same pieces. MinIO keeps each object in a directory of its name."""
    top = server.data / BUCKET
    keys = [str(path.relative_to(top)) for path in (top / prefix).rglob("*.piece")]

    def read(share: list[str]) -> int:
        connection, total, buffer = server.connect(), 0, bytearray(RANGE)
        for key in share:
            start = 0
            while (count := server.read(connection, key, start, buffer)) == RANGE:
                start += RANGE
            total += start + count
        connection.close()
        return total

    began = time.monotonic()
    with ThreadPoolExecutor(connections) as pool:
        total = sum(pool.map(read, [keys[first::connections] for first in range(connections)]))
    return total / 1e6 / (time.monotonic() - began)


def new_replica_seconds(apus: Apus) -> float:
    admin = confluent_admin(apus.address)

    def state() -> tuple[int, int]:
        partition = admin.list_topics("history", timeout=10).topics["history"].partitions[0]
        return len(partition.replicas), len(partition.isrs)

    state()
    began = time.monotonic()
    apus.run("partition", "reassign", "history", "--replicas", "2", "--to", "1,2", "--execute")
    while state() != (2, 2):
        assert time.monotonic() < began + 60, "the new replica is not in sync"
    seconds = time.monotonic() - began
    move_to_first(apus)
    return seconds


def move_to_first(apus: Apus) -> None:
    apus.run("partition", "reassign", "history", "--replicas", "1", "--to", "1", "--execute")
    require("reassignments", [], lambda: apus.objects("partition", "reassignments"))


def history(
    options: argparse.Namespace, folder: Path, server: BucketServer, size: int
) -> dict[str, float]:
    prefix = f"history-{size}"
    cluster = Cluster(
        options.brokerd,
        folder / prefix,
        server.settings(prefix) | SETTINGS | {"remote.storage.interval.ms": 2000},
    )
    try:
        first = cluster.start().nodes[0]
        require("brokers", cluster.SIZE, lambda: count_brokers(first))
        apus = Apus(options.apus, first.address)
        apus.run("topic", "create", "history", "--replication-factor", "1", *TOPIC, *SHORT_TAIL)
        require("topics", 1, lambda: len(apus.objects("topic", "list")))
        move_to_first(apus)
        records = fill(first.address, "history", size)
        wait_until_archived(apus, records)
        require("a short tail", True, lambda: local_bytes(first, "history") <= 33 * MIB, seconds=60)
        starts, memory, rates = [], [], []
        for _ in range(3):
            first.stop()
            began = time.monotonic()
            first.start()
            starts.append(time.monotonic() - began)
            wait_until_archived(apus, records)
            memory.append(first.resident_bytes())
            # Only what has left the disk.
            evicted = records - local_bytes(first, "history") // len(BATCH) * RECORDS
            rates.append(
                (
                    fetch_rate(first.address, evicted),
                    get_rate(server, prefix, 1),
                    get_rate(server, prefix, 2),
                )
            )
        fetched, by_one, by_two = (statistics.median(column) for column in zip(*rates, strict=True))
        return {
            "start, ms": statistics.median(starts) * 1000,
            "memory after the start, MB": statistics.median(memory) / 1e6,
            "memory after reading it all, MB": first.resident_bytes() / 1e6,
            "a new replica is in sync, ms": statistics.median(
                new_replica_seconds(apus) for _ in range(3)
            )
            * 1000,
            "a consumer of the archive, MB/s": fetched,
            "ranged GETs, one at a time, MB/s": by_one,
            "ranged GETs, two at a time, MB/s": by_two,
        }
    finally:
        cluster.kill()


def latencies(
    options: argparse.Namespace, folder: Path, server: BucketServer
) -> dict[str, list[float]]:
    """Milliseconds from when each request was due, at 1,000 requests of 20 kB a second."""
    batch = wire.batch([os.urandom(1000) for _ in range(20)])
    found: dict[str, list[float]] = {"plain": [], "tiered": []}
    with Broker(
        options.brokerd, folder / "latency", server.settings("latency") | SETTINGS
    ) as broker:
        apus = Apus(options.apus, broker.address)
        apus.run("topic", "create", "tiered", "--partitions", "1")
        apus.run(
            "topic",
            "create",
            "plain",
            "--partitions",
            "1",
            "--config",
            "remote.storage.enable=false",
        )
        with wire.Connection(broker.address) as connection:
            for topic in list(found) * 3:
                body, began = wire.produce_body(topic, 0, batch), time.monotonic()
                for number in range(options.seconds * 1000):
                    due = began + number / 1000
                    time.sleep(max(due - time.monotonic(), 0))
                    error, _ = wire.read_produced(connection.ask(wire.PRODUCE, 3, body))
                    assert error == 0, f"error {error}"
                    found[topic].append((time.monotonic() - due) * 1000)
                # What this phase has left to do must not fall into the next one.
                time.sleep(1)
                os.sync()
        [topic] = apus.objects("archive", "status")[0]["topics"]
        assert topic["bytes"] > 0, "nothing was uploaded; raise --seconds"
        print(f"{topic['bytes'] / 1e6:.0f} MB were uploaded while the producer ran.\n")
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--mebibytes", type=int, default=128, help="of the shorter history")
    parser.add_argument(
        "--seconds", type=int, default=10, help="of each of six phases of producing"
    )
    options = parser.parse_args()
    sizes = [options.mebibytes, 10 * options.mebibytes]
    with (
        scratch_folder(keep=False) as folder,
        BucketServer("minio", folder / "bucket", 19) as server,
    ):
        short, long = (history(options, folder, server, size * MIB) for size in sizes)
        print(f"| history | {sizes[0]} MiB | {sizes[1]} MiB |\n|---|---|---|")
        for name in short:
            print(f"| {name} | {short[name]:.0f} | {long[name]:.0f} |")
        fetched, by_one, by_two = list(long.values())[-3:]
        print(
            f"\nA consumer reads {fetched / by_one:.2f} of one GET at a time, and {fetched / by_two:.2f} of two.",
            flush=True,
        )
        os.sync()
        found = latencies(options, folder, server)
    marks = {name: statistics.quantiles(times, n=1000) for name, times in found.items()}
    print("| produce, ms | median | 99% | 99.9% |\n|---|---|---|---|")
    for name, mark in marks.items():
        print(f"| {name} | {mark[499]:.2f} | {mark[989]:.2f} | {mark[998]:.2f} |")
    print(
        f"\nUploading makes the 99th percentile {marks['tiered'][989] / marks['plain'][989]:.2f} times as long."
    )


if __name__ == "__main__":
    main()

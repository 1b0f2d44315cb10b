#!/usr/bin/env python3
"""Measures the brokers' processor time for a transaction of 100 records of 1 KB over 10 partitions.

On one node, each client's transaction stands beside the same records of the same client, only
idempotent. Clients cut their requests differently, so their ratios differ.

On three nodes with three replicas the client is confluent-kafka. `--beside` names another brokerd,
which takes turns with this one.
"""

import argparse
import os
import re
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from broker import Broker
from clients import transactional
from cluster import Cluster
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from harness import scratch_folder

TOPIC, PARTITIONS, RECORDS, VALUE = "cost", 10, 100, os.urandom(1000)
#: Longer than a client takes for its records: each partition gets one batch.
LINGER_MS = 30
WARM_UP = 10


class Cost(NamedTuple):
    """Of all nodes together."""

    processor_ms: float
    elapsed_ms: float
    wake_ups: float

    @staticmethod
    def so_far(nodes: Sequence[Broker]) -> "Cost":
        statuses = "".join(
            status.read_text()
            for node in nodes
            for status in Path(f"/proc/{node.process.pid}/task").glob("*/status")
        )
        return Cost(
            1000 * sum(node.processor_seconds() for node in nodes),
            1000 * time.monotonic(),
            sum(map(int, re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", statuses, re.MULTILINE))),
        )


def send(producer: Any, in_transaction: bool) -> None:
    if in_transaction:
        producer.begin()
    for number in range(RECORDS):
        producer.send(TOPIC, number % PARTITIONS, VALUE)
    if in_transaction:
        producer.commit()
    else:
        producer.flush()


def measure(nodes: Sequence[Broker], client: Any, in_transaction: bool, count: int) -> Cost:
    """What the records of one transaction cost new nodes, each of which has a replica."""
    address = ",".join(node.address for node in nodes)
    admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
    admin.create_topics([NewTopic(TOPIC, PARTITIONS, len(nodes))])[TOPIC].result(30)
    producer = client(address, "cost" if in_transaction else None, linger_ms=LINGER_MS)
    for _ in range(WARM_UP):
        send(producer, in_transaction)
    before = Cost.so_far(nodes)
    for _ in range(count):
        send(producer, in_transaction)
    after = Cost.so_far(nodes)
    producer.close()
    first = TopicPartition(TOPIC, 0)
    end = admin.list_offsets({first: OffsetSpec.latest()})[first].result(30).offset
    # A refusal would be cheap. A marker takes an offset, too; the last one may be on its way.
    least = (WARM_UP + count) * (RECORDS // PARTITIONS + in_transaction) - in_transaction
    assert end >= least, f"{client.name}: partition 0 ends at {end}, not at {least}"
    return Cost(*((late - early) / count for early, late in zip(before, after, strict=True)))


def on_one_node(brokerd: str, client: Any, in_transaction: bool, count: int) -> Cost:
    with scratch_folder(keep=False) as folder, Broker(brokerd, folder) as broker:
        return measure([broker], client, in_transaction, count)


def on_three_nodes(brokerd: str, in_transaction: bool, count: int) -> Cost:
    with scratch_folder(keep=False) as folder:
        cluster = Cluster(brokerd, folder)
        try:
            nodes = cluster.start().brokers
            return measure(nodes, transactional.ConfluentTransactions, in_transaction, count)
        finally:
            cluster.kill()


def compare_clients(options: argparse.Namespace) -> None:
    """The best round counts."""
    print("| client | transaction | plain | ratio |\n|---|---:|---:|---:|")
    for client in transactional.ALL:
        rounds = [
            [on_one_node(options.brokerd, client, kind, options.count) for kind in (False, True)]
            for _ in range(options.rounds)
        ]
        plain, whole = (min(costs).processor_ms for costs in zip(*rounds, strict=True))
        print(f"| {client.name} | {whole:.2f} | {plain:.2f} | {whole / plain:.2f} |", flush=True)


def compare_programs(options: argparse.Namespace) -> None:
    """The median counts, because each round puts the connections on other event loops."""
    rows = [(program, True) for program in [options.brokerd, *options.beside]]
    rows.append((options.brokerd, False))
    rounds = [
        [on_three_nodes(program, kind, options.count) for program, kind in rows]
        for _ in range(options.rounds)
    ]
    print("| three nodes | processor ms | least to most | elapsed ms | wake-ups |")
    print("|---|---:|---:|---:|---:|")
    for (program, in_transaction), costs in zip(rows, zip(*rounds, strict=True), strict=True):
        used, elapsed, wake_ups = map(median, zip(*costs, strict=True))
        print(
            f"| {program}{'' if in_transaction else ', plain'} | {used:.2f} "
            f"| {min(costs).processor_ms:.2f} to {max(costs).processor_ms:.2f} "
            f"| {elapsed:.2f} | {wake_ups:.0f} |"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--beside", action="append", default=[], help="another brokerd")
    parser.add_argument("--nodes", type=int, choices=[1, 3], help="only this table")
    parser.add_argument("--count", type=int, default=300, help="transactions in a round; 300")
    parser.add_argument("--rounds", type=int, default=3, help="each with new nodes; 3")
    options = parser.parse_args()
    if options.nodes != 3:
        compare_clients(options)
    if options.nodes != 1:
        compare_programs(options)


if __name__ == "__main__":
    main()

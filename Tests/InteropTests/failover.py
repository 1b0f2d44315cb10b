#!/usr/bin/env python3
"""How long a partition cannot be written when its leader stops, dies or hangs, and how long no topic
can be made when the leader of the metadata quorum dies.

Three nodes, each broker and controller, with default settings; one partition with three replicas, of which
two must be in sync. The time is from the signal to the first acks=all produce that is acknowledged by
the next leader, asked for again and again at the nodes that are left; or to the first CreateTopics that
one of them answers without an error. With `--led-quorum` each try has a new topic, led by the node that
also leads the metadata quorum, or by another.
"""

import argparse
import signal
import struct
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import machines
from cluster import Cluster
from wire import (
    METADATA,
    PRODUCE,
    Closed,
    Connection,
    array,
    batch,
    compact,
    produce_to_all,
    read_all_produced,
    string,
    uvarint,
)

CREATE_TOPICS, DESCRIBE_QUORUM = 19, 55
SIGNALS = {"stop": signal.SIGTERM, "kill": signal.SIGKILL, "pause": signal.SIGSTOP}
#: `cut` is the cable of the leader's machine; `quorum` the death of the node that leads the quorum.
FAULTS = [*SIGNALS, "cut", "quorum"]
TOPIC = "t"


def leader(connection, topic):
    """Who leads all partitions and has all replicas in sync; None if nobody does. By Metadata 1."""
    reader = connection.ask(METADATA, 1, array([string(topic)]))
    reader.array(lambda: (reader.int32(), reader.string(), reader.int32(), reader.string()))
    reader.int32()
    found = set()

    def one():
        reader.int16(), reader.int32()
        node = reader.int32()
        reader.array(reader.int32)
        found.add((node, len(reader.array(reader.int32))))

    reader.array(lambda: (reader.int16(), reader.string(), reader.int8(), reader.array(one)))
    node, in_sync = found.pop() if len(found) == 1 else (-1, 0)
    return node if node > 0 and in_sync == 3 else None


def quorum_leader(connection) -> int:
    """By DescribeQuorum 0, whose header ends with tagged fields."""
    metadata = compact("__cluster_metadata") + uvarint(2) + bytes(4) + b"\0"
    reader = connection.ask(DESCRIBE_QUORUM, 0, b"\0" + uvarint(2) + metadata + b"\0\0")
    reader.uvarint()
    reader.int16(), reader.uvarint()
    reader.take(reader.uvarint() - 1)
    reader.uvarint(), reader.int32(), reader.int16()
    return reader.int32()


def create(connection, topic, partitions=None, first=1):
    """With a number of `partitions`, node `first` leads them all. By CreateTopics 0."""
    settings = array([string("min.insync.replicas") + string("2")])
    replicas = array(struct.pack(">i", node) for node in sorted((1, 2, 3), key=first.__ne__))
    placed = array(struct.pack(">i", index) + replicas for index in range(partitions or 0))
    counts = struct.pack(">ih", -1, -1) if partitions else struct.pack(">ih", 1, 3)
    body = string(topic) + counts + placed + settings
    reader = connection.ask(CREATE_TOPICS, 0, array([body]) + struct.pack(">i", 30_000))
    return reader.array(lambda: (reader.string(), reader.int16()))[0][1]


def write(connection, partitions, topic=TOPIC) -> list:
    """A record to each. Returns those that did not acknowledge it."""
    body = produce_to_all(topic, partitions, batch([b"record"]))
    answers = read_all_produced(connection.ask(PRODUCE, 3, body))
    return [partition for partition in partitions if answers[partition][0] != 0]


def wait_for_leader(cluster, topic=TOPIC) -> int:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with Connection(cluster.nodes[0].address) as connection:
            if node := leader(connection, topic):
                return node
        time.sleep(0.05)
    raise AssertionError("not all replicas are in sync after 60 s")


def harm(node, fault):
    if fault == "cut":
        node.machine.cut()
    else:
        node.process.send_signal(SIGNALS[fault])


def mend(node, fault):
    if fault == "cut":
        node.machine.mend()
    elif fault == "pause":
        node.process.send_signal(signal.SIGCONT)
    else:
        node.process.wait()
        node.start()


def measure(cluster, partitions, fault, topic=TOPIC) -> tuple:
    """Milliseconds until one partition can be written again, and until all can. The leader is back afterwards."""
    partitions = range(partitions)
    while True:
        number = wait_for_leader(cluster, topic)
        node = cluster.nodes[number - 1]
        with suppress(Closed), Connection(node.address) as connection:
            # A node that has just been paused may not know yet who leads, or may have fenced itself.
            if not write(connection, partitions, topic):
                break
    others = [Connection(other.address) for other in cluster.nodes if other is not node]
    begun, first, left = time.monotonic(), None, partitions
    harm(node, fault)
    while left:
        for connection in others:
            if first is None and not write(connection, left[:1], topic):
                first = time.monotonic()
                left = left[1:]
            if first and left:
                left = write(connection, left, topic)
        time.sleep(0.001)
    end = time.monotonic()
    for connection in others:
        connection.socket.close()
    mend(node, fault)
    return (first - begun) * 1000, (end - begun) * 1000


def new_topic(cluster, partitions, led_quorum) -> str:
    """A topic that the quorum's leader leads, or another node."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        wait_for_leader(cluster)
        topic = f"t-{time.monotonic_ns()}"
        with Connection(cluster.nodes[0].address, seconds=60) as connection:
            active = quorum_leader(connection)
            first = active if led_quorum else active % 3 + 1
            if active > 0 and not create(connection, topic, partitions, first):
                if (wait_for_leader(cluster, topic), quorum_leader(connection)) == (first, active):
                    return topic
        time.sleep(0.05)
    raise AssertionError("the leaders have not settled after 60 s")


def measure_quorum(cluster, topic) -> float:
    """Milliseconds from the death of the quorum's leader until `topic` is made."""
    wait_for_leader(cluster)
    with Connection(cluster.nodes[0].address) as connection:
        node = cluster.nodes[quorum_leader(connection) - 1]
    other = Connection(next(one for one in cluster.nodes if one is not node).address, seconds=60)
    begun = time.monotonic()
    node.kill()
    while error := create(other, topic):
        if time.monotonic() > begun + 60:
            raise AssertionError(f"CreateTopics: error {error} after 60 s")
        time.sleep(0.001)
    taken = (time.monotonic() - begun) * 1000
    other.socket.close()
    node.start()
    return taken


def report(what, times):
    times = sorted(times)
    middle = times[len(times) // 2]
    print(f"{what}, {len(times)} tries: median {middle:.0f} ms, worst {times[-1]:.0f} ms", flush=True)


def try_out(cluster, options):
    with Connection(cluster.nodes[0].address, seconds=60) as connection:
        if error := create(connection, TOPIC, options.partitions):
            raise AssertionError(f"CreateTopics: error {error}")
    tries = range(options.tries)
    for fault in options.faults:
        if fault == "quorum":
            report(fault, [measure_quorum(cluster, f"made-{number}") for number in tries])
            continue
        for led in options.led_quorum or [None]:
            count, times = options.partitions, []
            for _ in tries:
                topic = new_topic(cluster, count, led == "yes") if led else TOPIC
                times.append(measure(cluster, count, fault, topic))
            what = f"{fault}, led the quorum: {led}" if led else fault
            report(f"{what}, 1 of {count}", [first for first, _ in times])
            if count > 1:
                report(f"{what}, all {count}", [end for _, end in times])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True, action="append", help="the first one counts")
    parser.add_argument("--controllerd", help="not used here; scripts/interop gives it with --machines")
    parser.add_argument("--machines", action="store_true", help="each node on one of its own; for root")
    parser.add_argument("--partitions", type=int, default=1)
    parser.add_argument("--tries", type=int, default=20)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, help="default: all; cut needs --machines")
    parser.add_argument("--led-quorum", nargs="+", choices=["no", "yes"], help="default: as it comes")
    options = parser.parse_args()
    if options.machines:
        machines.enter()
    elif "cut" in (options.faults or []):
        parser.error("cut needs --machines")
    options.faults = options.faults or [f for f in FAULTS if f != "cut" or options.machines]
    with tempfile.TemporaryDirectory(prefix="apus-failover-") as directory:
        cluster = Cluster(
            options.brokerd[0], Path(directory), on_machines=options.machines, patient=False
        )
        try:
            cluster.start()
            try_out(cluster, options)
        finally:
            cluster.kill()
    return 0


if __name__ == "__main__":
    sys.exit(main())

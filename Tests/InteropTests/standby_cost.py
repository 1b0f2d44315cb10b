#!/usr/bin/env python3
"""A standby's lag over a long link, its processor time beside a follower's, its memory, and what its points cost.

The source has three nodes, and a topic with two replicas whose leaders are all on the first. The standby is one node.
A relay in this program delays its link. That relay has no window, so it does not show what TCP's buffers limit.
With --kafka, MirrorMaker 2 then copies the same load over the same link to one node of Kafka.
"""

import argparse
import json
import os
import queue
import socket
import statistics
import subprocess
import threading
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from apache.distribution import NO_JMX, Script, write_properties
from broker import Broker
from clients.admin import confluent_admin, settle
from clients.apus import Apus
from clients.confluent import consumer, listed_ends, producer
from cluster import Cluster, free_ports
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import NewTopic
from harness import require, scratch_folder

RECORD_BYTES = 1000
PARTITIONS = 6


def delay(source: socket.socket, target: socket.socket, seconds: float) -> None:
    """Passes one direction of a connection on, that much later."""
    pieces: queue.SimpleQueue = queue.SimpleQueue()

    def send() -> None:
        with suppress(OSError):
            while (piece := pieces.get())[1]:
                time.sleep(max(piece[0] - time.monotonic(), 0))
                target.sendall(piece[1])
            target.shutdown(socket.SHUT_WR)

    threading.Thread(target=send, daemon=True).start()
    with suppress(OSError):
        while data := source.recv(1 << 20):
            pieces.put((time.monotonic() + seconds, data))
    pieces.put((0, b""))


def relay(listener: socket.socket, port: int, seconds: float) -> None:
    while True:
        near, _ = listener.accept()
        far = socket.create_connection(("127.0.0.1", port))
        for one, other in ((near, far), (far, near)):
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=delay, args=(one, other, seconds), daemon=True).start()


def start_source(brokerd: str, folder: Path, round_trip_ms: int) -> tuple[Cluster, str]:
    """Also returns the address of its distant listener."""
    cluster = Cluster(brokerd, folder / "source")
    for node, port in zip(cluster.nodes, free_ports(3 * Cluster.SIZE)[-Cluster.SIZE :], strict=True):
        listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=relay, args=(listener, port, round_trip_ms / 2000), daemon=True).start()
        distant = f"127.0.0.1:{listener.getsockname()[1]}"
        plain = node.overrides["listeners"].split(",")[0]
        node.overrides["listeners"] += f",DISTANT://127.0.0.1:{port}"
        node.overrides["advertised.listeners"] = f"{plain},DISTANT://{distant}"
        node.overrides["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,DISTANT:PLAINTEXT"
    return cluster.start(), distant


def create_topic(source: Cluster, topic: str) -> None:
    admin = confluent_admin(source.bootstrap)
    settle(admin.create_topics([NewTopic(topic, PARTITIONS, replica_assignment=[[1, 2]] * PARTITIONS)]))


def write(apus: str, source: Cluster, topic: str, megabytes: int, rate: int) -> subprocess.Popen:
    count, pace = (str(number * 1_000_000 // RECORD_BYTES) for number in (megabytes, rate))
    words = ["perf", "produce", topic, "--size", str(RECORD_BYTES), "--records", count, "--rate", pace, "--json"]
    return subprocess.Popen([apus, *words, "-b", source.bootstrap], stdout=subprocess.PIPE)


def measure_following(options: argparse.Namespace, source: Cluster, distant: str, folder: Path) -> float:
    """Returns the standby's processor seconds for a GB."""
    with Broker(options.brokerd, folder / "standby") as standby:
        shell = Apus(options.apus, standby.address)
        shell.run("standby", "start", "--source", distant)
        shell.run("standby", "status", "--wait-current")
        nodes = (standby, source.nodes[1])
        before = [node.processor_seconds() for node in nodes]
        megabytes = options.rate * options.seconds
        create_topic(source, "large")
        writer, lags = write(options.apus, source, "large", megabytes, options.rate), []
        while writer.poll() is None:
            time.sleep(0.37)
            lags.append(shell.objects("standby", "status")[0]["lagMs"])
        shell.run("standby", "status", "--wait-current")
        own, follower = ((node.processor_seconds() - used) * 1000 / megabytes for node, used in zip(nodes, before, strict=True))
        print(f"the producer: {json.loads(writer.stdout.read())}")
        # The first seconds include the creation of the topic.
        steady = lags[len(lags) // 5 :]
        print(f"lag: median {statistics.median(steady):.0f} ms, most {max(steady)} ms; while the topic is new, {max(lags)} ms")
        print(f"processor seconds for a GB: standby {own:.2f}, follower {follower:.2f}, ratio {own / follower:.2f}")
        return own


def kafka_script(home: Path, folder: Path, name: str, *words: object) -> Script:
    """With the heap and the compiler that Kafka's own scripts choose."""
    script = Script([str(home / "bin" / name), *map(str, words)], folder / name, "")
    script.environment = os.environ | NO_JMX | {"LOG_DIR": str(script.directory)}
    return script


def measure_mirror_maker(options: argparse.Namespace, source: Cluster, distant: str, folder: Path, own: float) -> None:
    """A first load of the same size warms Java up."""
    target, controller = (f"127.0.0.1:{port}" for port in free_ports(2))
    node = {
        "process.roles": "broker,controller",
        "node.id": 1,
        "listeners": f"PLAINTEXT://{target},CONTROLLER://{controller}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller}",
        "log.dirs": folder / "target",
        "offsets.topic.replication.factor": 1,
    }
    kept = ("checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.", "config.storage.")
    mirror = {"clusters": "from,to", "from.bootstrap.servers": distant, "to.bootstrap.servers": target}
    mirror |= {"from->to.enabled": "true", "from->to.topics": "mirrored", "to->from.emit.heartbeats.enabled": "false"}
    mirror |= {f"{prefix}replication.factor": 1 for prefix in ("", *kept)}
    files = [write_properties(folder / name, settings) for name, settings in (("node", node), ("mirror", mirror))]
    kafka_script(options.kafka, folder, "kafka-storage.sh", "format", "--cluster-id", "A" * 21 + "Q", "-c", files[0]).run()
    create_topic(source, "mirrored")
    megabytes = options.rate * options.seconds
    with (
        kafka_script(options.kafka, folder, "kafka-server-start.sh", files[0]) as kafka,
        kafka_script(options.kafka, folder, "connect-mirror-maker.sh", files[1]) as maker,
        closing(consumer(target)) as client,
    ):
        require("Kafka is up", True, lambda: "Kafka Server started" in kafka.log_text(), 120)
        require("the topic is mirrored", True, lambda: "from.mirrored" in client.list_topics(timeout=60).topics, 120)
        copies = [TopicPartition("from.mirrored", index) for index in range(PARTITIONS)]
        for loads in (1, 2):
            before = [process.processor_seconds() for process in (maker, kafka)]
            assert write(options.apus, source, "mirrored", megabytes, options.rate).wait() == 0
            count = loads * megabytes * 1_000_000 // RECORD_BYTES
            require("mirrored records", count, lambda: sum(listed_ends(client, copies).values()), 600)
        used = [(process.processor_seconds() - was) * 1000 / megabytes for process, was in zip((maker, kafka), before, strict=True)]
    print(f"processor seconds for a GB: MirrorMaker 2 {used[0]:.2f}, its target {used[1]:.2f}, ratio {own / sum(used):.2f}")


def measure_backlog(options: argparse.Namespace, distant: str, folder: Path, topic: str, megabytes: int) -> None:
    with Broker(options.brokerd, folder / f"standby-{topic}") as standby:
        shell, began = Apus(options.apus, standby.address), time.monotonic()
        shell.run("standby", "start", "--source", distant, "--topic", topic)
        shell.run("standby", "status", "--wait-current", "--timeout", "10m", seconds=600)
        seconds = time.monotonic() - began
        peak = Path(f"/proc/{standby.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]
        print(f"a backlog of {megabytes} MB: {seconds:.1f} s, peak memory {int(peak) / 1000:.0f} MB")


def commit_times(address: str, seconds: float) -> list[float]:
    """Milliseconds for each of a producer's transactions, which have one record."""
    client = producer(address, transactional_id="timed", linger_ms=0, retry_backoff_ms=1)
    client.init_transactions(60)
    times, end = [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        client.begin_transaction()
        client.produce("wide-0", b"x", partition=0)
        client.commit_transaction(60)
        times.append((time.monotonic() - began) * 1000)
    return sorted(times)


def measure_points(options: argparse.Namespace, source: Cluster, distant: str, folder: Path) -> None:
    """What the points of a quiet source cost it, and its transactions. Each group has offsets in one topic."""
    admin = confluent_admin(source.bootstrap)
    names = [f"wide-{index}" for index in range(options.partitions // 10)]
    settle(admin.create_topics([NewTopic(name, 10, 2) for name in names]))
    Apus(options.apus, source.bootstrap).run("cluster", "--wait-healthy")
    for name in names:
        offsets = ConsumerGroupTopicPartitions(name, [TopicPartition(name, index, 0) for index in range(10)])
        settle(admin.alter_consumer_group_offsets([offsets]))

    def report(what: str, others: list[Broker]) -> None:
        before = [node.processor_seconds() for node in source.nodes + others]
        time.sleep(10)
        used = [(node.processor_seconds() - was) * 10 for node, was in zip(source.nodes + others, before, strict=True)]
        times = commit_times(source.bootstrap, 10)
        print(
            f"{options.partitions} partitions {what}: % of a core for the source {sum(used[: Cluster.SIZE]):.1f}, "
            f"the standby {sum(used[Cluster.SIZE :]):.1f}; {len(times)} transactions, median {times[len(times) // 2]:.1f} ms, "
            f"99 % within {times[len(times) * 99 // 100]:.1f} ms, most {times[-1]:.1f} ms"
        )

    with Broker(options.brokerd, folder / "standby-wide") as standby:
        shell = Apus(options.apus, standby.address)
        shell.run("standby", "start", "--source", distant, "--topic", "wide-*")
        shell.run("standby", "status", "--wait-current", "--timeout", "5m", seconds=300)
        report("with a standby", [standby])
        print(f"lag: {shell.objects('standby', 'status')[0]['lagMs']} ms")
    # Afterwards, because the source is busy for a while with its new topics.
    report("without a standby", [])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--rate", type=int, default=50, help="MB a second; 50")
    parser.add_argument("--seconds", type=int, default=30, help="30")
    parser.add_argument("--round-trip", type=int, default=60, help="milliseconds; 60")
    parser.add_argument("--partitions", type=int, default=5000, help="of the quiet source; 5000")
    parser.add_argument("--kafka", type=Path, help="a distribution of Apache Kafka, whose MirrorMaker 2 is measured too")
    options = parser.parse_args()
    with scratch_folder(keep=False) as folder, ExitStack() as stack:
        source, distant = start_source(options.brokerd, folder, options.round_trip)
        stack.callback(source.kill)
        Apus(options.apus, source.bootstrap).run("cluster", "--wait-healthy")
        own = measure_following(options, source, distant, folder)
        if options.kafka:
            measure_mirror_maker(options, source, distant, folder, own)
        create_topic(source, "small")
        large = options.rate * options.seconds
        assert write(options.apus, source, "small", large // 10, options.rate).wait() == 0
        for topic, megabytes in (("small", large // 10), ("large", large)):
            measure_backlog(options, distant, folder, topic, megabytes)
        measure_points(options, source, distant, folder)


if __name__ == "__main__":
    main()

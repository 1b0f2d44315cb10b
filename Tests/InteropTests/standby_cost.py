#!/usr/bin/env python3
"""A standby's lag over a long link, its processor time beside a follower's, and its memory beside a backlog.

The source has three nodes, and a topic with two replicas whose leaders are all on the first. The standby is one node.
A relay in this program delays its link. That relay has no window, so it does not show what TCP's buffers limit.
"""

import argparse
import json
import queue
import socket
import statistics
import subprocess
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from broker import Broker
from clients.admin import confluent_admin, settle
from clients.apus import Apus
from cluster import Cluster, free_ports
from confluent_kafka.admin import NewTopic
from harness import scratch_folder

RECORD_BYTES = 1000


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


def write(apus: str, source: Cluster, topic: str, megabytes: int, rate: int) -> subprocess.Popen:
    admin = confluent_admin(source.bootstrap)
    settle(admin.create_topics([NewTopic(topic, 6, replica_assignment=[[1, 2]] * 6)]))
    count, pace = (str(number * 1_000_000 // RECORD_BYTES) for number in (megabytes, rate))
    words = ["perf", "produce", topic, "--size", str(RECORD_BYTES), "--records", count, "--rate", pace, "--json"]
    return subprocess.Popen([apus, *words, "-b", source.bootstrap], stdout=subprocess.PIPE)


def measure_following(options: argparse.Namespace, source: Cluster, distant: str, folder: Path) -> None:
    with Broker(options.brokerd, folder / "standby") as standby:
        shell = Apus(options.apus, standby.address)
        shell.run("standby", "start", "--source", distant)
        shell.run("standby", "status", "--wait-current")
        nodes = (standby, source.nodes[1])
        before = [node.processor_seconds() for node in nodes]
        megabytes = options.rate * options.seconds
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


def measure_backlog(options: argparse.Namespace, distant: str, folder: Path, topic: str, megabytes: int) -> None:
    with Broker(options.brokerd, folder / f"standby-{topic}") as standby:
        shell, began = Apus(options.apus, standby.address), time.monotonic()
        shell.run("standby", "start", "--source", distant, "--topic", topic)
        shell.run("standby", "status", "--wait-current", "--timeout", "10m", seconds=600)
        seconds = time.monotonic() - began
        peak = Path(f"/proc/{standby.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]
        print(f"a backlog of {megabytes} MB: {seconds:.1f} s, peak memory {int(peak) / 1000:.0f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--rate", type=int, default=50, help="MB a second; 50")
    parser.add_argument("--seconds", type=int, default=30, help="30")
    parser.add_argument("--round-trip", type=int, default=60, help="milliseconds; 60")
    options = parser.parse_args()
    with scratch_folder(keep=False) as folder, ExitStack() as stack:
        source, distant = start_source(options.brokerd, folder, options.round_trip)
        stack.callback(source.kill)
        Apus(options.apus, source.bootstrap).run("cluster", "--wait-healthy")
        measure_following(options, source, distant, folder)
        large = options.rate * options.seconds
        assert write(options.apus, source, "small", large // 10, options.rate).wait() == 0
        for topic, megabytes in (("small", large // 10), ("large", large)):
            measure_backlog(options, distant, folder, topic, megabytes)


if __name__ == "__main__":
    main()

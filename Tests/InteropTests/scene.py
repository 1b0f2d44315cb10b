"""The nodes of one column of accidents.py, their input topic, and the programs that read it."""

import subprocess
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import disks
import secure
from broker import Broker
from clients.confluent import Sending, consumer, listed_ends
from cluster import Cluster, free_ports
from confluent_kafka import KafkaException, TopicPartition
from record import Record

TOPIC = "input"
USER = "alice"


class Scene:
    """The nodes have no settings but their listeners, and those that the column asks for.

    A reader that has failed is recorded in `faults`, and then left out. A fault of the nodes raises.
    """

    def __init__(self, options, directory: Path, stack: ExitStack, lost_changes: int) -> None:
        self.options, self.directory, self.stack = options, directory, stack
        #: How many acknowledged records the accident takes from each topic.
        self.lost_changes = lost_changes
        self.patience = options.patience
        self.begun = time.monotonic()
        self.readers = []
        #: Pairs of a reader and what is wrong with it.
        self.faults = []
        #: Every value that was written to the input, and those of them that were written since it was last created.
        self.written: list[str] = []
        self.in_topic: list[str] = []

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:6.1f} s  {text}", flush=True)

    # The nodes

    def set_up(self, brokerd: str, size: int, settings: dict, has_disks: bool) -> None:
        ports = free_ports(3 * Cluster.SIZE)
        if size == 1:
            self.cluster = Broker(brokerd, self.directory / "node-1", {"listeners": f"PLAINTEXT://127.0.0.1:{ports[0]}"})
            self.nodes = [self.cluster]
        else:
            self.cluster = Cluster(brokerd, self.directory, patient=False)
            self.nodes = self.cluster.nodes
        secured = [f"127.0.0.1:{port}" for port in ports[-size:]]
        self.secured_address = ",".join(secured)
        for node, address in zip(self.nodes, secured, strict=True):
            node.START_SECONDS = node.STOP_SECONDS = self.patience
            node.overrides["listeners"] += f",SASL_SSL://{address}"
            node.overrides |= {**secure.STORES, "sasl.enabled.mechanisms": "SCRAM-SHA-256", **settings}
            self.stack.callback(disks.remove_disk, node)
            if has_disks:
                disks.insert_disk(node)
        self.start_empty()
        self.create_input()

    def start_empty(self) -> None:
        # The producer of an earlier cluster would create the input in this one.
        self.producer = None
        self.cluster.start()
        self.address = ",".join(node.address for node in self.nodes)
        self.wait_healthy()
        self.apus(f"user set {USER}", secure.PASSWORDS[USER])
        self.producer = Sending(self.address, enable_idempotence=True)

    def apus(self, words: str, text: str = "") -> str:
        command = [self.options.apus, *words.split(), "-b", self.address, "--timeout", f"{self.patience}s"]
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"apus {words}: {done.stdout}{done.stderr}"
        return done.stdout

    def wait_healthy(self) -> None:
        self.apus("cluster --wait-healthy")

    # The topics

    def create(self, topic: str, more: str = "") -> None:
        self.apus(f"topic create {topic} --partitions 1 --replication-factor {len(self.nodes)} {more}")

    def create_input(self) -> None:
        # After a deletion, a consumer's request can create it first.
        self.create(TOPIC, "--if-not-exists")
        self.in_topic = []
        self.producer = Sending(self.address, enable_idempotence=True)

    def write(self, hours_ago: int = 2) -> list[str]:
        """Writes ten records, and returns their values once they are acknowledged. Their age lets retention take them."""
        timestamp = int(time.time() - 3600 * hours_ago) * 1000
        values = [f"record-{len(self.written) + number}" for number in range(10)]
        for value in values:
            self.producer.send(TOPIC, 0, Record(b"key", value.encode(), timestamp=timestamp))
        self.producer.finish(self.patience)
        self.written += values
        self.in_topic += values
        return values

    def end(self, topic: str = TOPIC) -> int:
        with closing(consumer(self.address)) as client:
            return listed_ends(client, [TopicPartition(topic, 0)], self.patience)[topic, 0]

    def committed(self, group: str) -> int | None:
        """The group's offset in the input. It is negative if there is none, and None if no coordinator answers."""
        with suppress(KafkaException), closing(consumer(self.address, group_id=group)) as client:
            return client.committed([TopicPartition(TOPIC, 0)], 10)[0].offset
        return None

    def values(self, topic: str = TOPIC) -> list[str]:
        """The committed records. kcat must find their end."""
        command = ["kcat", "-Cqe", "-b", self.address, "-t", topic]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=self.patience).stdout.split()

    def require_log(self, values: list[str] | None, topic: str = TOPIC) -> None:
        """The partition must end at its last record. It must have exactly `values`, if they are given."""
        end, found = self.end(topic), self.values(topic)
        assert end == len(found), f"{topic} has {len(found)} records, and ends at {end}"
        assert values in (None, found), f"{topic} has {len(found)} records, and not those {len(values)} that it should have"

    # The readers

    def fail(self, reader, text: str) -> None:
        self.faults.append((reader, text))
        self.log(f"{reader.group} {text}")
        self.readers.remove(reader)
        reader.kill()

    def check(self, readers: Iterable, find_problem: Callable) -> None:
        for reader in list(readers):
            if problem := find_problem(reader):
                self.fail(reader, problem)

    def running(self) -> list:
        return [reader for reader in self.readers if not reader.is_stopped]

    def stopped(self) -> list:
        return [reader for reader in self.readers if reader.is_stopped]

    def catch_up(self, when: str, values: list[str]) -> None:
        """Each running reader must print these values, and commit the partition's end."""
        deadline, end = time.monotonic() + self.patience, self.end()
        for reader in self.running():
            reader.mark()

        def wait_for(reader) -> str | None:
            while (code := reader.process.poll()) is None:
                if not (problem := reader.lacks(values) or reader.lags(end)):
                    return None
                if time.monotonic() > deadline:
                    return f"{problem} {when}"
                time.sleep(0.25)
            return f"has ended with {code} {when}: {reader.last_error()}"

        self.check(self.running(), wait_for)
        self.log(f"{len(self.running())} programs have caught up {when}")

    def stop(self, readers: list) -> None:
        for reader in readers:
            reader.process.terminate()
        self.check(readers, lambda reader: reader.wait_stopped())

    def go_on(self, values: list[str]) -> None:
        """The stopped readers start again. All must read `values`, and end with the right result."""
        self.check(self.stopped(), lambda reader: reader.before_return())
        for reader in self.stopped():
            reader.start()
        self.catch_up("afterwards", values)
        self.check(self.readers, lambda reader: reader.audit())
        for node in self.nodes:
            node.require_alive()

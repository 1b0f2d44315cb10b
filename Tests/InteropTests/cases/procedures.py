"""The procedures of passwords.md and erasure.md in docs/operating, with those pages' blocks."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from threading import Event, Thread
from typing import Any

import guides
import secure
from clients.apus import Apus
from cluster import Cluster, Node
from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from harness import Context, case, require

from cases.manual import programs

SCRAM_256, SCRAM_512 = "SCRAM-SHA-256", "SCRAM-SHA-512"
CUSTOMER, EMAIL = "customer-17", "erika@example.org"


def blocks(page: str, language: str) -> list[str]:
    text = (guides.ROOT / "docs" / "operating" / page).read_text()
    return [block.text for block in guides.blocks(text) if block.language == language]


class Operator:
    """Types commands in the cluster's directory, with a profile that has `client`'s settings."""

    def __init__(self, context: Context, cluster: Cluster, client: dict[str, Any]) -> None:
        self.cluster = cluster
        profile = cluster.directory / ".config" / "apus" / "client.properties"
        profile.parent.mkdir(parents=True)
        profile.write_text("".join(f"{key}={value}\n" for key, value in client.items()))
        self.environment = {
            "HOME": str(cluster.directory),
            "PATH": os.pathsep.join([str(programs(context)), os.environ["PATH"]]),
        }

    def run(self, script: str) -> str:
        done = subprocess.run(
            ["bash", "-euc", script],
            cwd=self.cluster.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{script} ended with {done.returncode}: {done.stderr}"
        return done.stdout

    def restart_in_turn(self, settings: dict[str, str]) -> None:
        for node in self.cluster.nodes:
            node.stop()
            node.overrides.update(settings)
            node.start()
            self.run(blocks("passwords.md", "sh")[-1])


class Load(Thread):
    """A client that writes the numbers from `first` on to `orders`, and reads them back."""

    def __init__(self, client: dict[str, Any], first: int) -> None:
        super().__init__(daemon=True)
        self.problems: list[KafkaError] = []
        self.client = client | {"error_cb": self.note_refusal}
        self.first = self.next = first
        self.read: list[int] = []
        self.slowest = 0.0
        self.must_end = Event()

    def note_refusal(self, error: KafkaError) -> None:
        if error.code() == KafkaError._AUTHENTICATION:
            self.problems.append(error)

    def note_delivery(self, error: KafkaError | None, message: Any) -> None:
        if error:
            self.problems.append(error)
        self.slowest = max(self.slowest, message.latency() or 0)

    def run(self) -> None:
        producer = Producer(self.client | {"enable.idempotence": True})
        with closing(Consumer(self.client | {"group.id": "billing"})) as consumer:
            consumer.assign([TopicPartition("orders", index, 0) for index in range(3)])
            while not self.must_end.is_set() or len(producer) or not self.has_read_all():
                if not self.must_end.is_set():
                    number, self.next = self.next, self.next + 1
                    producer.produce(
                        "orders", str(number), partition=number % 3, on_delivery=self.note_delivery
                    )
                producer.poll(0)
                for message in consumer.consume(1000, 0.05):
                    if message.error():
                        self.problems.append(message.error())
                    else:
                        self.read.append(int(message.value()))

    def has_read_all(self) -> bool:
        return len(self.read) >= self.next

    def require_progress(self) -> None:
        goal = self.next + 10
        require("more records", True, lambda: len(self.read) >= goal)


@contextmanager
def under_load(client: dict[str, Any], first: int) -> Iterator[Load]:
    load = Load(client, first)
    load.start()
    try:
        load.require_progress()
        yield load
        load.require_progress()
    finally:
        load.must_end.set()
        load.join(60)
    assert not load.problems, load.problems
    assert sorted(load.read) == list(range(load.next)), "records are lost or repeated"


def can_log_in(node: Node, mechanism: str, user: str, password: str) -> bool:
    """Raises if the node neither responds nor refuses the login."""
    errors: list[KafkaError] = []
    client = secure.librdkafka(node.address, mechanism, password, user)
    producer = Producer(client | {"error_cb": errors.append})
    deadline = time.monotonic() + 30
    while not any(error.code() == KafkaError._AUTHENTICATION for error in errors):
        try:
            return bool(producer.list_topics(timeout=0.5).brokers)
        except KafkaException:
            if time.monotonic() > deadline:
                raise
            producer.poll(0)
    return False


@case("procedure: passwords are rotated under load", 600, own_process=True, full_only=True)
def passwords_are_rotated(context: Context) -> None:
    settings = secure.CLOSED_NODE | {
        "sasl.enabled.mechanisms": f"PLAIN,{SCRAM_256},{SCRAM_512}",
        "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
        "sasl.jaas.config": (
            f'{secure.PLAIN} username="node" password="old-secret" user_node="old-secret";'
        ),
        "sasl.scram.initial.user": "admin",
        "sasl.scram.initial.password": "choose-one",
        "super.users": "User:admin;User:node",
        "audit.topic.enable": "true",
    }
    set_new, delete_old, audit, wait_healthy = blocks("passwords.md", "sh")
    with context.own_cluster(settings) as cluster:

        def accepted(*login: str) -> list[bool]:
            return [can_log_in(node, *login) for node in cluster.nodes]

        admin = secure.librdkafka(cluster.bootstrap, SCRAM_256, "choose-one", "admin")
        del admin["log_level"]
        require("the first user", [True] * 3, lambda: accepted(SCRAM_256, "admin", "choose-one"))
        operator = Operator(context, cluster, admin)
        operator.run(
            f"""{wait_healthy}
            apus topic create orders --partitions 3 --replication-factor 3
            apus acl add --allow User:billing --producer --consumer --topic orders --group billing
            echo first | apus user set billing
            echo second >new-password"""
        )
        old, new = (SCRAM_256, "billing", "first"), (SCRAM_512, "billing", "second")
        require("the old password", [True] * 3, lambda: accepted(*old))
        with under_load(secure.librdkafka(cluster.bootstrap, SCRAM_256, "first", "billing"), 0) as before:
            operator.run(set_new)
            require("the new password", [True] * 3, lambda: accepted(*new))
            assert accepted(*old) == [True] * 3
        client = secure.librdkafka(cluster.bootstrap, SCRAM_512, "second", "billing")
        with under_load(client, before.next) as load:
            operator.run(delete_old)
            require("the old password", [False] * 3, lambda: accepted(*old))
            assert accepted(SCRAM_512, "billing", "first") == [False] * 3
            require("a failed login", True, lambda: " Login " in operator.run(audit))

            assert accepted("PLAIN", "node", "old-secret") == [True] * 3
            for block in blocks("passwords.md", "properties"):
                lines = block.replace("\\\n", "").splitlines()
                operator.restart_in_turn(dict(line.split("=", 1) for line in lines))
                load.require_progress()
            assert accepted("PLAIN", "node", "old-secret") == [False] * 3
            assert accepted("PLAIN", "node2", "new-secret") == [True] * 3
        for node in cluster.nodes:
            assert "-secret" not in node.log_text(), f"a password is in the log of {node.name}"
        print(f"{load.next} records; the slowest acknowledgement took {load.slowest:.1f} s")


def files_with(cluster: Cluster, text: str) -> list[Path]:
    """The files of all log directories that have these bytes."""
    found = []
    for path in cluster.directory.glob("node-*/data/**/*"):
        try:
            if path.is_file() and text.encode() in path.read_bytes():
                found.append(path)
        except FileNotFoundError:
            continue
    return found


@case("procedure: erasure leaves a customer in no file", 300, own_process=True, full_only=True)
def a_customer_is_erased(context: Context) -> None:
    # The defaults only make the waits longer.
    settings = {"log.cleaner.backoff.ms": 500, "log.segment.delete.delay.ms": 0}
    shorten, tombstone, nudge, put_back, copy, delete, check = blocks("erasure.md", "sh")
    with context.own_cluster(settings) as cluster:
        operator = Operator(context, cluster, {"bootstrap.servers": cluster.bootstrap})
        apus = Apus(context.apus, cluster.bootstrap)

        def write_payment(size: int, linger: int) -> None:
            producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": linger})
            producer.produce("payments", bytes(size))
            assert producer.poll(30) == 1, "a payment is not acknowledged"

        def in_logs(text: str) -> list[Path]:
            # A journal that is not used is removed even without a restart.
            write_payment(1, linger=2000)
            return [path for path in files_with(cluster, text) if "apus-journal" not in path.parts]

        def checked() -> list[str]:
            """What the page's check prints on each node. grep fails if it finds nothing."""
            script = f"set +e\n{check}true"
            return [
                operator.run(script.replace("/var/lib/apus", str(node.directory / "data")))
                for node in cluster.nodes
            ]

        def records(topic: str) -> list[tuple[str, str]]:
            return sorted((r["key"], r["value"] or "") for r in apus.objects("consume", topic))

        others = sorted((f"customer-{n}", f"person {n}") for n in range(20, 50))
        lines = [f"{CUSTOMER}:{EMAIL}", *(f"{key}:{value}" for key, value in others)]
        operator.run("apus topic create customers --partitions 1 --config cleanup.policy=compact")
        operator.run("apus topic create orders --partitions 3")
        operator.run("apus topic create payments --partitions 1")
        # Later entries overwrite the start of the journal, so the customer's must come after these.
        for _ in range(40):
            write_payment(10_000, linger=0)
        for codec in ("none", "gzip", "none"):
            for topic in ("orders", "customers"):
                apus.produce(topic, lines, "--key-separator", ":", "--compression", codec)
        for printed in checked():
            assert "apus-journal" in printed, "the check misses the journal"
            assert printed.count(EMAIL) == 6, "the check misses records"

        operator.run(shorten + tombstone + copy + delete)
        require("logs with the customer's values", [], lambda: in_logs(EMAIL), 120)

        def logs_with_the_key() -> list[Path]:
            operator.run(nudge)
            return in_logs(CUSTOMER)

        require("logs with the customer's key", [], logs_with_the_key, 120)
        operator.run(put_back)
        assert files_with(cluster, EMAIL), "no journal has a copy, so the restart proves nothing"
        operator.restart_in_turn({})
        assert files_with(cluster, CUSTOMER) + files_with(cluster, EMAIL) == []
        assert checked() == [""] * 3
        assert [each for each in records("customers") if each[0] != "nobody"] == others
        assert records("orders-2") == sorted(others * 3)

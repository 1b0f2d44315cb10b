"""Two clusters that stand by for each other, and what the programs on them read."""

import subprocess
import time
from contextlib import closing
from pathlib import Path
from typing import Self

import secure
from broker import Broker
from clients.apus import Apus
from clients.confluent import consumer, listed_ends
from cluster import Cluster, free_ports
from confluent_kafka import OFFSET_BEGINNING, KafkaError, TopicPartition

#: Seconds for a step.
PATIENCE = 120


class Site:
    """One node or three, with a plain listener for super users, and one for SCRAM over TLS."""

    def __init__(self, brokerd: str, apus: str, directory: Path, size: int) -> None:
        self.name, self.directory = directory.name, directory
        ports = free_ports(3 * Cluster.SIZE)
        if size == 1:
            self.cluster = Broker(brokerd, directory / "node-1", {"listeners": f"PLAINTEXT://127.0.0.1:{ports[0]}"})
            self.nodes = [self.cluster]
        else:
            self.cluster = Cluster(brokerd, directory)
            self.nodes = self.cluster.nodes
        secured = [f"127.0.0.1:{port}" for port in ports[-size:]]
        self.secured_address = ",".join(secured)
        for node, address in zip(self.nodes, secured, strict=True):
            node.overrides["listeners"] += f",SASL_SSL://{address}"
            node.overrides |= {**secure.STORES, **secure.AUTHORIZER, "sasl.enabled.mechanisms": "SCRAM-SHA-256"}
            node.overrides["super.users"] = "User:node;User:ANONYMOUS"
        self.apus = Apus(apus, "")

    def __enter__(self) -> Self:
        self.cluster.start()
        self.address = self.apus.address = ",".join(node.address for node in self.nodes)
        self.run("cluster --wait-healthy")
        return self

    def __exit__(self, *error: object) -> None:
        self.lose()

    def run(self, words: str, text: str = "", code: int = 0) -> str:
        said = self.apus.run(*words.split(), "--timeout", f"{PATIENCE}s", stdin=text.encode(), code=code, seconds=2 * PATIENCE)
        return said.decode()

    def lose(self) -> None:
        for node in self.nodes:
            if node.running:
                node.kill()

    def come_back(self) -> None:
        Cluster.all_at_once(self.nodes, Broker.start)

    def follow(self, source: "Site", user: str) -> None:
        login = self.directory / "source.properties"
        module = "org.apache.kafka.common.security.scram.ScramLoginModule required"
        login.write_text(
            "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\n"
            f"ssl.truststore.type=PEM\nssl.truststore.location={secure.AUTHORITY}\n"
            f'sasl.jaas.config={module} username="{user}" password="{secure.PASSWORDS[user]}";\n'
        )
        self.run(f"standby start --source {source.secured_address} --source-config {login}")

    def wait_current(self) -> dict:
        self.run("standby status --wait-current")
        [status] = self.apus.objects("standby", "status")
        return status

    def read(self, topic: str, isolation: str = "read_committed") -> list[tuple[int, str]]:
        """The offsets and values of partition 0, as librdkafka reads them."""
        records = []
        with closing(consumer(self.address, isolation_level=isolation)) as client:
            client.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            while (message := client.poll(PATIENCE)) is not None and message.error() is None:
                records.append((message.offset(), message.value().decode()))
            assert message is not None, f"{topic} cannot be read on {self.name}"
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
        return records

    def values(self, topic: str) -> list[str]:
        return [value for _, value in self.read(topic)]

    def end(self, topic: str) -> int:
        with closing(consumer(self.address)) as client:
            return listed_ends(client, [TopicPartition(topic, 0)], PATIENCE)[topic, 0]


class Program:
    """A client's process. What it prints is added to a file, over all of its runs."""

    def __init__(self, name: str, directory: Path) -> None:
        self.name = name
        self.output, self.log = directory / f"{name}.txt", directory / f"{name}.log"
        self.process: subprocess.Popen | None = None

    def start(self, command: list[str]) -> None:
        with open(self.output, "ab") as output, open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def lines(self) -> list[str]:
        assert self.process.poll() is None, f"{self.name} has ended: {self.log.read_text()[-2000:]}"
        return self.output.read_text().splitlines()


def wait_for(what: str, holds) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < deadline, f"not in {PATIENCE} s: {what}"
        time.sleep(0.3)

"""Three nodes go from Kafka to Apus and back under load, as docs/operating/migration.md says.

All traffic is SASL_SSL: SCRAM for clients and between brokers, PLAIN to the controllers. The clients have only what
ACLs give them.
"""

import base64
import json
import subprocess
import uuid
from contextlib import ExitStack
from pathlib import Path

import secure
from broker import Broker
from cluster import Cluster, Node
from harness import case, require
from loads import GROUPS, PARTITIONS, PATIENCE, Loads, Writer

from apache.distribution import (
    FEW_PARTITIONS,
    KafkaContext,
    require_no_faults,
    write_properties,
)
from apache.streams import audit_counts, counter, watch_counts

SCRAM = "SCRAM-SHA-512"
TOPICS = {
    "plain": "",
    "transactional": "",
    "compacted": "--config cleanup.policy=compact --config segment.ms=10000",
}


def scram_login(user: str, password: str | None = None) -> str:
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    return f'{module} required username="{user}" password="{password or secure.PASSWORDS[user]}";'


def java_login(user: str, password: str | None = None) -> dict[str, str]:
    return {
        "security.protocol": "SASL_SSL",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": secure.AUTHORITY,
        "sasl.mechanism": SCRAM,
        "sasl.jaas.config": scram_login(user, password),
    }


NODE = {
    **FEW_PARTITIONS,
    **{key: value for key, value in secure.CLOSED_NODE.items() if key != "sasl.jaas.config"},
    "ssl.keystore.type": "PEM",
    "ssl.truststore.type": "PEM",
    "sasl.enabled.mechanisms": SCRAM,
    "sasl.mechanism.inter.broker.protocol": SCRAM,
    f"listener.name.sasl_ssl.{SCRAM.lower()}.sasl.jaas.config": scram_login("node"),
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": secure.CLOSED_NODE["sasl.jaas.config"],
    "min.insync.replicas": 2,
    "log.cleaner.backoff.ms": 1000,
}
ALICE = {
    key.replace(".", "_"): value
    for key, value in secure.librdkafka("", SCRAM).items()
    if key.startswith(("security.", "ssl.", "sasl."))
}


class ApusFromFile(Broker):
    """brokerd with nothing but Kafka's file."""

    # It waits for the session of the process before it to end.
    START_SECONDS = PATIENCE

    def __init__(self, brokerd: str, file: Path) -> None:
        super().__init__(brokerd, file.parent / "apus")
        self.file = file

    def command(self) -> list[str]:
        return [self.brokerd, str(self.file)]


class Migration:
    """Each node has one file and one log directory, and a process of Kafka or of Apus on them."""

    def __init__(self, context: KafkaContext, stack: ExitStack) -> None:
        self.context, self.stack = context, stack
        directory = context.directory("migration")
        # It only chooses the ports and the settings.
        nodes = Cluster(context.brokerd, directory, NODE).nodes
        self.files = {node.overrides["node.id"]: self.write_file(node) for node in nodes}
        listeners = [node.overrides["listeners"].split(",")[0] for node in nodes]
        self.address = ",".join(listener.partition("://")[2] for listener in listeners)
        self.admin = write_properties(directory / "admin.properties", java_login("node"))
        self.processes: dict[int, Broker] = {}
        self.loads = Loads(self.address, **ALICE)

    @staticmethod
    def write_file(node: Node) -> Path:
        settings = node.overrides | {"log.dirs": node.directory / "data"}
        return write_properties(node.directory / "server.properties", settings)

    def kafka(self, file: Path, script: str, *words: object) -> Broker:
        return self.context.script(file.parent / "kafka", script, *words)

    def try_apus(self, words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        command = [self.context.apus, *words.split(), "-b", self.address, "--command-config", self.admin]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=False, timeout=300)

    def apus(self, words: str, text: str = "") -> str:
        done = self.try_apus(words, text)
        assert done.returncode == 0, f"apus {words}: {done.stdout}{done.stderr}"
        return done.stdout

    def start_kafka(self, node: int) -> None:
        file = self.files[node]
        self.processes[node] = self.stack.enter_context(self.kafka(file, "kafka-server-start.sh", file))

    def start_apus(self, node: int) -> None:
        self.processes[node] = self.stack.enter_context(ApusFromFile(self.context.brokerd, self.files[node]))

    def create_cluster(self) -> None:
        identity = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
        users = [f"--add-scram={SCRAM}=[name={u},password={p}]" for u, p in secure.PASSWORDS.items()]
        for node, file in self.files.items():
            self.kafka(file, "kafka-storage.sh", "format", f"--cluster-id={identity}", "-c", file, *users).run()
            self.start_kafka(node)

        def brokers() -> int:
            for process in self.processes.values():
                process.require_alive()
            done = self.try_apus("cluster --wait-healthy --json")
            return len(json.loads(done.stdout)["brokers"]) if done.returncode == 0 else 0

        require("Kafka's brokers", Cluster.SIZE, brokers, PATIENCE)
        for topic, settings in (TOPICS | {"counts": "", "closed": ""}).items():
            self.apus(f"topic create {topic} --partitions {PARTITIONS} {settings}")
        for words in (
            "acl add --allow User:alice --operation All --topic * --group * --transactional-id *",
            "acl add --deny User:alice --operation Write --topic closed",
            "quota set --user alice producer_byte_rate=10MB",
        ):
            self.apus(words)
        require("the last right", True, lambda: all("alice" in text for text in self.rights()))

    def rights(self) -> list[str]:
        return [self.apus(f"{kind} list --json") for kind in ("acl", "quota", "user")]

    def require_denial(self) -> None:
        writer = Writer(self.address, **ALICE)
        for index in range(PARTITIONS):
            writer.send("closed", b"from alice", partition=index)
        writer.client.flush(PATIENCE)
        errors = [report.error() and report.error().name() for report in writer.reports]
        assert errors == ["TOPIC_AUTHORIZATION_FAILED"] * PARTITIONS, f"denied writes get {errors}"

    def replace_all(self, to_apus: bool) -> None:
        """The active controller goes last on the way there, and first on the way back."""
        rights, waiting = self.rights(), list(self.files)
        while waiting:
            active = json.loads(self.apus("quorum status --json"))["leader"]
            waiting.sort(key=lambda node: (node == active) == to_apus)
            node = waiting.pop(0)
            self.processes[node].stop()
            (self.start_apus if to_apus else self.start_kafka)(node)
            self.apus("cluster --wait-healthy --timeout 4m")
            self.apus("partition elect --execute")
            self.loads.require_progress()
            for process in self.processes.values():
                process.require_alive()
            require("ACLs, quotas and users", rights, self.rights)
            self.require_denial()
            print(f"    node {node} runs {'Apus' if to_apus else 'Kafka'}", flush=True)


@case("migration: from Kafka to Apus and back under load, over SASL_SSL", seconds=1800)
def there_and_back(context: KafkaContext) -> None:
    with ExitStack() as stack:
        migration = Migration(context, stack)
        migration.create_cluster()
        streams = stack.enter_context(counter(context, migration.address, java_login("alice")))
        loads = stack.enter_context(migration.loads)
        loads.start({topic: loads.write(topic) for topic in ("plain", "compacted")})
        loads.start({"transactional": loads.transact(), "counts": watch_counts(loads)})
        loads.start({group: loads.consume(group) for group in GROUPS})
        loads.require_progress()
        for file in migration.files.values():
            migration.apus(f"migrate check {file}")
        migration.replace_all(to_apus=True)
        migration.apus("migrate check --back")
        migration.replace_all(to_apus=False)
        require_no_faults(loads.audit(TOPICS))
        require_no_faults(audit_counts(loads))
        streams.require_alive()

#!/usr/bin/env python3
"""A cluster of the last release is upgraded under load, as docs/operating/upgrading.md says.

Three nodes, the gateway and two instances of the example Revenue are replaced one at a time, and then
the feature levels are raised. One node is killed, so that the new release replays an old journal.
All nodes lose power while one is still old, and again when all are new. One node also goes back.
Every load must advance after every step. At the end each acknowledged record must be at its offset.
ACLs, quotas and users must stay as they are, and topics must get the default minimum.
"""

import argparse
import json
import os
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import count, pairwise
from pathlib import Path

import disks
import machines
from broker import Broker
from buckets import BucketServer
from clients.admin import confluent_admin, settle
from clients.confluent import consumer
from cluster import Cluster, Node, free_ports
from confluent_kafka import TopicPartition
from confluent_kafka.admin import ConfigResource, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from crc32c import crc32c
from gateway import Gateway, avro_record
from harness import require
from httpx import TransportError
from loads import GROUPS, PARTITIONS, PATIENCE, Load, Loads, Writer, partitions, read

SETTINGS = {
    "default.replication.factor": 3,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    # The nodes and the loads do not log in.
    "super.users": "User:ANONYMOUS",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "remote.storage.interval.ms": 3000,
    "internal.remote.storage.catalog.interval.ms": 3000,
    "log.retention.check.interval.ms": 1000,
    "log.cleaner.backoff.ms": 1000,
}
TOPICS = {
    "plain": {"remote.storage.enable": "false"},
    "synced": {"acknowledge.after.flush": "true"},
    "tiered": {"segment.ms": "3000", "local.retention.ms": "1000"},
    "compacted": {"segment.ms": "3000", "cleanup.policy": "compact"},
    "transactional": {"segment.ms": "3000", "local.retention.ms": "1000"},
    "avro": {},
}
ALICE = {
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": "SCRAM-SHA-256",
    "sasl_username": "alice",
    "sasl_password": "secret",
}
AVRO = SerializationContext("avro", MessageField.VALUE)
NOTES = "data/apus-epoch-notes*"
JOURNAL = "data/apus-journal/entries*"
#: Where a journal's first frame begins (`JournalFile`).
FIRST_FRAME = 8192
#: Records that are further apart have a gap between them, and not just markers or aborted records.
FAR = 1_000_000


def has_entries(journal: bytes) -> bool:
    """Whether the first frame is whole, not empty, and of the generation that the header names."""
    frame = journal[FIRST_FRAME:]
    if len(frame) < 16:
        return False
    generation, checksum, length = struct.unpack_from(">8sII", frame)
    is_whole = crc32c(frame[12 : 16 + length]) == checksum
    return generation == journal[4:12] and length > 0 and is_whole


def kill_with_journal(node: Node) -> None:
    """Housekeeping empties the journal every second, so the node is frozen while its journal is read."""

    def freeze_if_journaled() -> bool:
        node.require_alive()
        node.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        if any(has_entries(file.read_bytes()) for file in node.directory.glob(JOURNAL)):
            return True
        node.process.send_signal(signal.SIGCONT)
        return False

    require(f"{node.name} has entries in its journal", True, freeze_if_journaled, PATIENCE)
    node.kill()


class UpgradeLoads(Loads):
    """Clients that stay up through the whole upgrade."""

    def __init__(self, address: str, registry: str) -> None:
        super().__init__(address)
        self.registry = SchemaRegistryClient({"url": registry})
        #: Each phase has a new version of the schema, with this many fields.
        self.phase = 1
        self.encoded: dict[bytes, dict[str, int]] = {}
        loads = {name: self.write(name) for name in ("plain", "synced", "tiered", "compacted")}
        loads |= {"transactional": self.transact(), "avro": self.write_avro()}
        loads |= {"shop": self.sell(), "job": self.watch_job()}
        loads |= {group: self.consume(group) for group in GROUPS}
        self.start(loads)

    def encode(self, datum: dict[str, int], register: bool) -> bytes:
        """Asks the registry for the schema's id every time."""
        self.registry.clear_caches()
        schema, options = avro_record("Event", len(datum)), {"auto.register.schemas": register}
        return AvroSerializer(self.registry, schema, conf=options)(datum, AVRO)

    def write_avro(self) -> Load:
        writer = Writer(self.address)
        for step in count():
            datum = {f"field{n}": step for n in range(self.phase)}
            try:
                value = self.encode(datum, register=True)
            except (TransportError, SchemaRegistryError) as error:
                if isinstance(error, SchemaRegistryError) and error.http_status_code < 500:
                    raise
                yield False
                continue
            self.encoded[value] = datum
            writer.send("avro", value, partition=step % PARTITIONS)
            writer.finish(self.sent)
            yield True

    def sell(self) -> Load:
        """Revenue's own shop is too fast for unoptimised nodes, and keeps no acknowledgements."""
        writer = Writer(self.address)
        for step in count():
            # Prices change seldom, so the new job needs those that the old one has stored.
            prices = [product for product in range(8) if step == 0 or step % 80 == product * 10]
            for delay, (topic, products) in enumerate((("prices", prices), ("orders", range(8)))):
                stamp = 1_700_000_040_000 + step * 20_000 + delay
                for product in products:
                    value = (1 + step + product).to_bytes(8, "big")
                    writer.send(topic, value, key=f"product-{product}", timestamp=stamp)
                writer.finish(self.sent)
            yield True

    def watch_job(self) -> Load:
        """The job has advanced when each partition has a new result."""
        client = consumer(self.address)
        client.assign(partitions("revenue"))
        while True:
            waiting = set(range(PARTITIONS))
            while waiting:
                waiting -= {m.partition() for m in client.consume(1000, 0) if not m.error()}
                yield not waiting


class Upgrade:
    """The processes, the steps of the upgrade, and the audit."""

    def __init__(self, options: argparse.Namespace, directory: Path, stack: ExitStack) -> None:
        self.old, self.new, self.directory, self.stack = options.old, options.new, directory, stack
        self.begun = time.monotonic()
        bucket: dict[str, object] = {"remote.storage.url": f"file://{directory}/bucket"}
        if options.minio:
            bucket = stack.enter_context(BucketServer("minio", directory / "minio")).settings(
                "apus"
            )
        self.cluster = Cluster(str(self.old / "brokerd"), directory, SETTINGS | bucket)
        # The cluster has taken the first ones.
        logins = [f"127.0.0.1:{port}" for port in free_ports(3 * Cluster.SIZE)[-Cluster.SIZE :]]
        self.login_address = ",".join(logins)
        for node, login in zip(self.cluster.nodes, logins, strict=True):
            node.overrides["listeners"] += f",SASL_PLAINTEXT://{login}"
            disks.insert_disk(node)
            stack.callback(disks.remove_disk, node)
        self.address = self.cluster.start().bootstrap
        self.wait_healthy(self.old)
        self.admin = confluent_admin(self.address)
        settle(
            self.admin.create_topics([NewTopic(n, PARTITIONS, config=c) for n, c in TOPICS.items()])
        )
        self.grant_rights()
        self.rights = self.list_rights()
        gateway = Gateway(str(self.old / "gatewayd"), directory / "gateway", self.address)
        self.gateway = stack.enter_context(gateway)
        # This creates the job's topics.
        self.check_job(self.old)
        self.jobs = {name: self.start_job(self.old, name) for name in ("first", "second")}
        self.loads = UpgradeLoads(self.address, gateway.url)
        stack.push(self.loads)

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:6.1f} s  {text}", flush=True)

    def call(self, *command: str | Path) -> str:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
        assert done.returncode == 0, f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def apus(self, release: Path, words: str) -> str:
        return self.call(release / "apus", *words.split(), "--bootstrap-server", self.address)

    def wait_healthy(self, *releases: Path) -> None:
        for release in releases:
            self.apus(release, "cluster --wait-healthy")

    def grant_rights(self) -> None:
        password = self.directory / "password"
        password.write_text(ALICE["sasl_password"])
        for words in (
            "topic create sales-open",
            "topic create sales-closed",
            "acl add --allow User:alice --producer --topic sales- --prefixed",
            "acl add --deny User:alice --operation Write --topic sales-closed",
            "quota set --user alice producer_byte_rate=10MB",
            f"user set alice --password-file {password}",
        ):
            self.apus(self.old, words)
        require("the last right", True, lambda: all("alice" in text for text in self.list_rights()))

    def list_rights(self) -> list[str]:
        return [self.apus(self.old, f"{kind} list --json") for kind in ("acl", "quota", "user")]

    def require_rights(self) -> None:
        require("ACLs, quotas and users", self.rights, self.list_rights)
        writer = Writer(self.login_address, **ALICE)
        for topic in ("sales-open", "sales-closed"):
            writer.send(topic, b"from alice")
            writer.client.flush(PATIENCE)
        errors = [report.error() and report.error().name() for report in writer.reports]
        assert errors == [None, "TOPIC_AUTHORIZATION_FAILED"], f"alice's writes get {errors}"

    def minimum(self) -> str:
        resource = ConfigResource("topic", "plain")
        settings = self.admin.describe_configs([resource])[resource].result(PATIENCE)
        return str(settings["min.insync.replicas"].value)

    def check_job(self, release: Path) -> str:
        return self.call(release / "ApusRevenue", "--kafka", self.address, "check")

    def start_job(self, release: Path, name: str) -> subprocess.Popen[bytes]:
        command = [release / "ApusRevenue", "--kafka", self.address, "--instance", name]
        command += ["--state", self.directory / f"job-{name}", "work"]
        with open(self.directory / f"job-{name}.txt", "ab") as log:
            job = self.stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.stack.callback(job.kill)
        return job

    def end_phase(self, name: str) -> None:
        self.loads.phase += 1
        self.wait_healthy(self.old, self.new)
        self.loads.require_progress()
        self.require_rights()
        for job, process in self.jobs.items():
            assert process.poll() is None, (
                f"the job's {job} instance ended with {process.returncode}"
            )
        self.log(f"{name}: healthy, and all {len(self.loads.threads)} loads advance")

    def require_housekeeping(self) -> None:
        """Waits until the tiered records so far are on no disk, and compaction has removed more."""
        last = self.loads.sent["tiered", 0][-1].offset

        def is_evicted() -> bool:
            return (
                min(int(p.stem) for p in self.directory.glob("node-*/data/tiered-*/*.log")) > last
            )

        def removed() -> int:
            rows = read(self.address, "compacted")["compacted", 0]
            return rows[-1].offset + 1 - len(rows)

        before = removed()
        require("tiered records are only in the bucket", True, is_evicted, PATIENCE)
        require("compaction goes on", True, lambda: removed() > before, PATIENCE)
        self.log(f"compaction runs, and tiered offsets up to {last} are only in the bucket")

    def replace_node(self, node: Node, kill: bool) -> None:
        (kill_with_journal if kill else Node.stop)(node)
        self.loads.require_progress()
        node.brokerd = str(self.new / "brokerd")
        earlier = len(node.log_text())
        node.start()
        replay = re.search(r"replayed into [1-9]\d* segments", node.log_text()[earlier:])
        assert bool(replay) == kill, f"only a killed node has a journal to replay{node.tail()}"
        how = f"SIGKILL, journal {replay[0]}" if replay else "SIGTERM"
        self.end_phase(f"{node.name} replaced ({how})")
        # Old followers now copy from a new leader too.
        self.apus(self.new, "partition elect --execute")
        self.loads.require_progress()

    def noting(self) -> list[Node]:
        """Those with a line of four fields, which is a note."""
        return [
            node
            for node in self.cluster.nodes
            if any(len(line.split()) == 4 for file in node.directory.glob(NOTES) for line in file.read_text().splitlines())
        ]

    def cut_power(self) -> None:
        """The old release promises nothing for most topics, so what its nodes have written is synced first."""
        old = [node for node in self.cluster.nodes if Path(node.brokerd).parent == self.old]
        for node in old:
            node.process.send_signal(signal.SIGSTOP)
            self.call("sync", "--file-system", node.directory / "data")
        disks.cut_power(self.cluster.nodes)
        Cluster.all_at_once(self.cluster.nodes, Broker.start)
        self.end_phase(f"power cut with {len(old)} old nodes")

    def gaps(self) -> set[tuple[str, int, int]]:
        return {
            (topic, index, after.offset)
            for (topic, index), rows in self.loads.sent.copy().items()
            for before, after in pairwise(rows)
            if after.offset - before.offset > FAR
        }

    def go_back(self, node: Node) -> None:
        node.stop()
        node.brokerd = str(self.old / "brokerd")
        node.start()
        self.apus(self.new, "cluster --wait-healthy")
        self.apus(self.new, "partition elect --execute")
        self.end_phase(f"{node.name} has gone back")

    def replace_nodes(self) -> None:
        waiting = list(self.cluster.nodes)
        while waiting:
            if len(waiting) == 1:
                self.cut_power()
                require("the minimum beside an old node", "1", self.minimum)
            assert not self.noting(), "a node notes epochs beside one of the old release"
            active = json.loads(self.apus(self.old, "quorum status --json"))["leader"]
            waiting.sort(key=lambda node: node.overrides["node.id"] == active)
            self.replace_node(waiting[0], kill=len(waiting) == 2)
            del waiting[0]
        require("nodes that note epochs", Cluster.SIZE, lambda: len(self.noting()), PATIENCE)
        require("the minimum of an upgraded cluster", "2", self.minimum)
        self.go_back(self.cluster.nodes[0])
        self.replace_node(self.cluster.nodes[0], kill=False)
        require("nodes that note epochs", Cluster.SIZE, lambda: len(self.noting()), PATIENCE)

    def run(self) -> None:
        self.end_phase(self.call(self.old / "brokerd", "--version"))
        self.require_housekeeping()
        with closing(consumer(self.address, group_id="idle")) as client:
            client.commit(offsets=partitions("plain", 3), asynchronous=False)
        self.replace_nodes()
        self.gateway.stop()
        self.gateway.brokerd = str(self.new / "gatewayd")
        self.gateway.start()
        self.end_phase("gateway replaced")
        for name, job in self.jobs.items():
            job.terminate()
            job.wait(PATIENCE)
            self.jobs[name] = self.start_job(self.new, name)
            self.end_phase(f"the job's {name} instance replaced")
        gaps = self.gaps()
        self.cut_power()
        assert self.gaps() == gaps, f"the power cut has left gaps before {self.gaps() - gaps}"
        self.apus(self.new, "feature list")
        for level in ("4.2", "4.4"):
            self.apus(self.new, f"feature upgrade metadata.version={level} --dry-run")
            self.apus(self.new, f"feature upgrade metadata.version={level}")
            self.end_phase(f"metadata.version {level}")
        self.require_housekeeping()

    def audit(self) -> Iterator[str]:
        loads = self.loads
        loads.require_offsets("idle", [3] * PARTITIONS)
        yield from loads.audit([*TOPICS, "prices", "orders"])
        ids = {(value[:5], len(datum)): value for value, datum in loads.encoded.items()}
        for value in ids.values():
            loads.registry.clear_caches()
            datum = AvroDeserializer(loads.registry)(value, AVRO)
            if datum != loads.encoded[value] or loads.encode(datum, register=False) != value:
                yield f"schema id {int.from_bytes(value[1:5])} has changed"
        self.log(f"{sum(map(len, loads.sent.values()))} records and {len(ids)} schema ids compared")
        self.log(self.check_job(self.new))
        self.wait_healthy(self.new)
        self.apus(self.new, "archive status")
        self.gateway.stop()
        self.cluster.stop()
        for node in self.cluster.nodes:
            self.call(self.new / "apus", "log", "verify", node.directory / "data")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    for name in ("old", "new"):
        parser.add_argument(name, type=Path, help=f"the folder with the {name} release's programs")
    parser.add_argument("--minio", action="store_true", help="the bucket is in MinIO, from PATH")
    parser.add_argument(
        "--plant-loss", action="store_true", help="delete a record before the audit"
    )
    options = parser.parse_args()
    machines.enter()
    directory = Path(tempfile.mkdtemp(prefix="apus-upgrade-"))
    print(f"data and logs, which are kept after a failure: {directory}", flush=True)
    with ExitStack() as stack:
        upgrade = Upgrade(options, directory, stack)
        upgrade.run()
        if options.plant_loss:
            settle(upgrade.admin.delete_records([TopicPartition("synced", 0, 1)]))
        faults = 0
        for fault in upgrade.audit():
            print(f"FAILED {fault}", flush=True)
            faults += 1
    if not faults:
        shutil.rmtree(directory)
    print("0 passed, 1 failed" if faults else "1 passed, 0 failed")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())

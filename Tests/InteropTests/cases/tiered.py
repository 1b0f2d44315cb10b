"""Tiered storage and backups, with a real S3 server on loopback."""

import os
import random
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from broker import Broker
from buckets import BUCKET, KEY, SECRET, VARIABLES, BucketServer
from clients.admin import alter, confluent_admin, describe_topic
from clients.apus import Apus
from clients.confluent import Sending, consumer
from cluster import Cluster, free_ports
from confluent_kafka import TopicPartition
from harness import WITHOUT_AUDIT_TOPIC, Context, Skip, case, count_brokers, require
from record import Record

TOPIC, PARTITIONS, RECORD_BYTES = "history", 3, 10_000
MIB = 1 << 20
NOISE = random.Random(1).randbytes(MIB)
#: What takes minutes by default takes a moment.
HASTE = {
    "remote.storage.interval.ms": 200,
    "internal.remote.storage.append.interval.ms": 50,
    "internal.remote.storage.catalog.interval.ms": 200,
    "offsets.topic.num.partitions": 1,
}
Fault = Callable[[], object]


def value(partition: int, offset: int) -> bytes:
    start = (offset * 7919 + partition * 104_729) % (MIB - RECORD_BYTES)
    return b"%d %d " % (partition, offset) + NOISE[start : start + RECORD_BYTES]


def server_for(context: Context) -> BucketServer:
    return BucketServer(context.bucket_server, context.folder / context.topic("bucket"))


def schedule(faults: list[Fault], total: int) -> dict[int, Fault]:
    """Spreads the faults over so many steps."""
    return {total * (number + 1) // (len(faults) + 1): fault for number, fault in enumerate(faults)}


def write(address: str, offsets: range, faults: list[Fault], pause: float = 0) -> None:
    sending = Sending(
        address,
        enable_idempotence=True,
        message_timeout_ms=0,
        batch_size=200_000,
        retry_backoff_max_ms=100,
        reconnect_backoff_max_ms=200,
        queue_buffering_max_kbytes=4096,
    )
    due = schedule(faults, len(offsets))
    for step, offset in enumerate(offsets):
        due.get(step, lambda: None)()
        time.sleep(pause)
        for partition in range(PARTITIONS):
            sending.send(TOPIC, partition, Record(None, value(partition, offset)))
    sending.finish()


def read(address: str, count: int, faults: list[Fault]) -> None:
    """Each partition must have exactly its `count` records, at their offsets."""
    reader = consumer(
        address,
        enable_partition_eof=False,
        check_crcs=True,
        queued_max_messages_kbytes=4096,
        fetch_queue_backoff_ms=5,
        reconnect_backoff_max_ms=200,
    )
    reader.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
    positions, due = [0] * PARTITIONS, schedule(faults, count * PARTITIONS)
    while (done := sum(positions)) < count * PARTITIONS:
        due.pop(done, lambda: None)()
        if (message := reader.poll(1)) is None:
            continue
        assert message.error() is None, f"at {positions}: {message.error()}"
        partition, offset = message.partition(), message.offset()
        assert offset == positions[partition], f"offset {offset} of {partition} after {positions}"
        assert message.value() == value(partition, offset), (
            f"wrong bytes at {offset} of {partition}"
        )
        positions[partition] += 1
    ends = [reader.get_watermark_offsets(TopicPartition(TOPIC, p), 30) for p in range(PARTITIONS)]
    assert ends == [(0, count)] * PARTITIONS, f"starts and ends: {ends}"
    reader.close()


@contextmanager
def small_disks(context: Context, settings: dict[str, object], size: int) -> Iterator[Cluster]:
    """Three nodes, each with a file system of `size` bytes that outlives its process but not this block."""
    settings = WITHOUT_AUDIT_TOPIC | settings
    cluster = Cluster(
        str(Path(context.brokerd).resolve()), context.folder / context.topic("cluster"), settings
    )
    mount = f'for d; do mkdir -p "$d" && mount -t tmpfs -o size={size} tmpfs "$d" || exit; done; echo ready; exec cat'
    disks = [str(node.directory / "data") for node in cluster.nodes]
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", mount, "sh", *disks]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if holder.stdout is None or not holder.stdout.readline():
            raise Skip("no mount namespace for small disks")
        try:
            for node in cluster.nodes:
                node.wrapper = [
                    "nsenter",
                    f"--target={holder.pid}",
                    "--user",
                    "--mount",
                    "--preserve-credentials",
                ]
            cluster.start()
            for node in cluster.nodes:
                require(
                    f"brokers that {node.name} lists", cluster.SIZE, lambda n=node: count_brokers(n)
                )
            yield cluster
            for node in cluster.nodes:
                node.require_alive()
        finally:
            cluster.kill()


def run(
    context: Context, address: str, *words: str, **variables: str
) -> subprocess.CompletedProcess[str]:
    """`apus` with no environment but the bucket's key."""
    program = shutil.which(context.apus) or context.apus
    command = [program, *words, "--bootstrap-server", address]
    return subprocess.run(
        command, env=VARIABLES | variables, capture_output=True, text=True, check=False
    )


def succeed(context: Context, address: str, *words: str) -> str:
    done = run(context, address, *words)
    assert done.returncode == 0, f"apus {words[0]} ended with {done.returncode}: {done.stderr}"
    return done.stdout + done.stderr


def wait_until_archived(apus: Apus, offsets: int) -> dict[str, Any]:
    def status() -> dict[str, Any]:
        try:
            return dict(apus.objects("archive", "status")[0])
        except AssertionError as error:
            # It fails until the brokers have noticed that the bucket is back.
            return {"topics": [], "error": str(error)}

    def archived() -> object:
        found = status()
        return found.get("error") or sum(topic["offsets"] for topic in found["topics"])

    require("archived offsets", offsets, archived, seconds=120)
    return status()


def wait_for_catalog(apus: Apus, offsets: int) -> None:
    """A catalog's number is committed before its upload, and the first may have been begun too early."""
    admin = confluent_admin(apus.address)
    for change in range(3):
        before = wait_until_archived(apus, offsets)["catalog"]
        alter(admin, TOPIC, retention_ms=str(10**9 + change))
        require(
            "a new catalog",
            True,
            lambda n=before: wait_until_archived(apus, offsets)["catalog"] > n,
        )


@case(
    "tiered: ten times the disks survive kills, and come back from the bucket",
    seconds=1200,
    own_process=True,
)
def outgrown_disks(context: Context) -> None:
    disk = (16 if context.short else 128) * MIB
    # Each disk has a replica of everything. The full form writes ten times their sum.
    count = 10 * disk * (1 if context.short else Cluster.SIZE) // RECORD_BYTES // PARTITIONS + 1
    with server_for(context) as server:
        settings = (
            server.settings("lost") | HASTE | {"internal.remote.storage.piece.bytes": disk // 16}
        )

        def outage() -> None:
            server.kill()
            time.sleep(0 if context.short else 5)
            server.start()

        with small_disks(context, settings, disk) as cluster:
            apus = Apus(context.apus, cluster.bootstrap)
            shape = ["--partitions", str(PARTITIONS), "--replication-factor", "3"]
            # In the full form only a disk that fills up evicts.
            local = 1 if context.short else -2
            own = [
                f"segment.bytes={MIB}",
                f"local.retention.bytes={local}",
                "min.insync.replicas=2",
            ]
            apus.run("topic", "create", TOPIC, *shape, *(f"--config={one}" for one in own))
            kills: list[Fault] = [node.restart_after_kill for node in cluster.nodes]
            writing = [kills[0], outage] if context.short else [*kills, outage] * 3
            # At full speed the disks fill up again and again, and each time costs a second.
            write(cluster.bootstrap, range(count), writing, 0.001 if context.short else 0)
            read(
                cluster.bootstrap,
                count,
                [outage, kills[1]] if context.short else [outage, *kills] * 2,
            )
            group = consumer(cluster.bootstrap, group_id="readers")
            group.commit(offsets=[TopicPartition(TOPIC, 0, count // 2)], asynchronous=False)
            group.close()
            wait_for_catalog(apus, count * PARTITIONS)

        with small_disks(context, settings, disk) as cluster:
            Apus(context.apus, cluster.bootstrap).run(
                "archive", "restore", "--execute", seconds=120
            )
            write(cluster.bootstrap, range(count, count + 10), [])
            read(cluster.bootstrap, count + 10, [])
            group = consumer(cluster.bootstrap, group_id="readers")
            [committed] = group.committed([TopicPartition(TOPIC, 0)], 30)
            group.close()
            assert committed.offset == count // 2, f"the group is at {committed.offset}"


@case("tiered: a wrong key, bucket or URL gets one sentence, and writes go on", own_process=True)
def wrong_settings(context: Context) -> None:
    with server_for(context) as server:
        nobody = f"http://127.0.0.1:{free_ports(60)[-1]}/{BUCKET}/wrong"
        url = server.url("wrong")
        mistakes = [
            (url, KEY, "not-the-secret", "refuses the secret access key"),
            (url, "not-the-key", SECRET, "does not know the access key id"),
            (nobody, KEY, SECRET, "Connection refused"),
            (url.replace("http:", "https:"), KEY, SECRET, "TLS"),
        ]
        # SeaweedFS creates a missing bucket for an administrator.
        if server.kind == "minio":
            mistakes.append((url.replace(BUCKET, "missing"), KEY, SECRET, "does not exist"))

        def check(mistake: tuple[str, str, str, str]) -> None:
            url, key, secret, words = mistake
            settings = dict(zip(server.settings(""), (url, key, secret), strict=True))
            with Broker(
                context.brokerd,
                context.folder / f"wrong-{mistakes.index(mistake)}",
                HASTE | settings,
            ) as broker:
                apus = Apus(context.apus, broker.address)
                apus.run("topic", "create", TOPIC)
                apus.produce(TOPIC, ["written"])
                done = run(
                    context,
                    broker.address,
                    "backup",
                    url,
                    AWS_ACCESS_KEY_ID=key,
                    AWS_SECRET_ACCESS_KEY=secret,
                )
                said = done.stderr.splitlines()
                assert done.returncode == 74 and len(said) == 1 and words in said[0], (
                    f"apus backup: {said}"
                )
                for command in (["archive", "status"], ["cluster"]):
                    require(
                        f"apus {command[0]} says {words!r}",
                        True,
                        lambda c=command: words in run(context, broker.address, *c).stdout,
                    )
                require(
                    f"the log says {words!r}",
                    True,
                    lambda: words in broker.log_text() or broker.tail(),
                )
                assert apus.run("consume", TOPIC) == b"written\n"
                shown = run(context, broker.address, "config", "get", "--broker", "1", "--all")
                assert "remote.storage.url" in shown.stdout, shown.stderr
                assert secret not in done.stderr + broker.log_text() + shown.stdout, (
                    "the secret is shown"
                )

        # The brokers must not take https to a proxy of this machine.
        with patch.dict(os.environ, no_proxy="*"):
            Cluster.all_at_once(mistakes, check)


@case(
    "tiered: a backup in a bucket has archived, compacted and untiered topics",
    seconds=300,
    own_process=True,
)
def backup_in_bucket(context: Context) -> None:
    count = 200 if context.short else 5000
    with server_for(context) as server:
        url = server.url("night%20ly/caf%C3%A9+1")
        with context.own_broker(server.settings("source") | HASTE) as broker:
            apus = Apus(context.apus, broker.address)
            small = ["--config", f"segment.bytes={MIB}", "--config", "local.retention.bytes=1"]
            apus.run("topic", "create", TOPIC, "--partitions", str(PARTITIONS), *small)
            apus.run("topic", "create", "table", "--config", "cleanup.policy=compact")
            apus.run("topic", "create", "plain", "--config", "remote.storage.enable=false")
            apus.produce("table", ["a:1"], "--key-separator", ":")
            apus.produce("plain", ["first"])
            write(broker.address, range(count), [])
            first = broker.directory / "data" / f"{TOPIC}-0" / f"{0:020}.log"
            require("the first segment is on the disk", False, first.exists, seconds=60)
            succeed(context, broker.address, "backup", url)
            apus.produce("plain", ["second"])
            succeed(context, broker.address, "backup", url)

        for settings in (server.settings("target") | HASTE, {}):
            with context.own_broker(settings) as broker:
                said = succeed(context, broker.address, "restore", url)
                assert ("does not tier" in said) == (not settings), said
                read(broker.address, count, [])
                apus, admin = Apus(context.apus, broker.address), confluent_admin(broker.address)
                assert apus.run("consume", "plain") == b"first\nsecond\n"
                assert apus.run("consume", "table") == b"1\n"
                found = [describe_topic(admin, name) for name in (TOPIC, "table", "plain")]
                tiered = [topic["remote.storage.enable"].value == "true" for topic in found]
                assert tiered == [bool(settings), False, False], f"tiered: {tiered}"
                assert found[1]["cleanup.policy"].value == "compact"
                copy = f"file://{broker.directory}/copy"
                succeed(context, broker.address, "backup", copy, "--topic", "plain")
                assert "2 records" in succeed(context, broker.address, "restore", copy, "--check")

"""Partitions move to other brokers while they are written, and leave room for clients."""

import contextlib
import sys
import time

from clients.admin import alter, confluent_admin, settle
from clients.apus import Apus
from clients.confluent import Sending
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    ResourceType,
)
from feeding import Feeding
from harness import Context, case
from pipeline import committed
from record import Record

PARTITIONS = 100
TOPIC = "moving"
#: 100 MB of them.
LARGE, LARGE_COUNT = Record(None, b"." * 10_000), 10_000
#: Bytes a second.
RATE = 10_000_000
#: What the answers of two leaders bring before any of it is paid for with time.
AT_ONCE = 20_000_000
SIDES = ("leader", "follower")


def throttle(admin, rate):
    """Holds all copying of the topic to `rate`; None lifts that again."""
    replicas = {f"{side}_replication_throttled_replicas": "*" if rate else None for side in SIDES}
    alter(admin, TOPIC, **replicas)
    kind = AlterConfigOpType.SET if rate else AlterConfigOpType.DELETE
    entries = [
        ConfigEntry(f"{side}.replication.throttled.rate", rate, incremental_operation=kind)
        for side in SIDES
    ]
    for broker in ("1", "2", "3"):
        resource = ConfigResource(ResourceType.BROKER, broker, incremental_configs=entries)
        settle(admin.incremental_alter_configs([resource]))


def size(node) -> int:
    """Bytes of the topic's records that a broker has. It may be deleting those that moved away before."""
    total = 0
    for index in range(PARTITIONS):
        with contextlib.suppress(FileNotFoundError):
            log = node.directory / "data" / f"{TOPIC}-{index}"
            total += sum(segment.stat().st_size for segment in log.glob("*.log"))
    return total


def move(apus, brokers, newcomer, most) -> float:
    """Seconds until `brokers` have all replicas. `newcomer` may copy `most` bytes a second, and a fifth more."""
    begun = time.monotonic()
    apus.run("partition", "reassign", TOPIC, "--to", brokers, "--execute")
    while apus.objects("partition", "reassignments"):
        copied, seconds = size(newcomer), time.monotonic() - begun
        if copied > 1.2 * most * seconds + AT_ONCE:
            raise AssertionError(f"{copied} bytes are copied after {seconds:.1f} s, at {most} a second")
        time.sleep(0.1)
    return time.monotonic() - begun


@case("100 partitions move while they are written, no faster than they may", own_process=True)
def throttled(context: Context):
    with context.own_cluster() as cluster:
        admin = confluent_admin(cluster.bootstrap)
        apus = Apus(context.apus, cluster.bootstrap)
        replicas = [[1, 2] if index % 2 else [2, 1] for index in range(PARTITIONS)]
        settle(admin.create_topics([NewTopic(TOPIC, PARTITIONS, replica_assignment=replicas)]))
        sending = Sending(cluster.bootstrap, enable_idempotence=True)
        for number in range(LARGE_COUNT):
            sending.send(TOPIC, number % PARTITIONS, LARGE)
        sending.finish()

        feeding = Feeding(cluster.bootstrap, TOPIC, PARTITIONS)
        feeding.start()
        try:
            throttle(admin, str(RATE))
            slow = move(apus, "2,3", cluster.brokers[2], RATE)
            throttle(admin, None)
            fast = move(apus, "1,2", cluster.brokers[0], sys.maxsize)
        finally:
            feeding.finish()
        if fast > slow / 2:
            raise AssertionError(f"{fast:.1f} s without the throttle, {slow:.1f} s with it")
        found = committed(cluster.bootstrap, TOPIC, PARTITIONS)
        for index, values in enumerate(found):
            written = [value.encode() for value in feeding.values[index::PARTITIONS]]
            large = LARGE_COUNT // PARTITIONS
            if values != [LARGE.value] * large + written:
                again = committed(cluster.bootstrap, TOPIC, PARTITIONS)[index]
                raise AssertionError(
                    f"partition {index} does not have what was written: {large + len(written)} records"
                    f" were written, {len(values)} were read, and {len(again)} in a second read"
                )

#!/usr/bin/env python3
"""A cluster of three loses, pauses and restarts nodes under load: nothing acknowledged may be lost.

Idempotent producers send numbered records with acks=all to a topic with three replicas, of which two
must be in sync. Every few seconds something happens to a node (`faults.py`), and it comes back. At the
end every acknowledged record is there once, in order, and the three copies of each partition are the
same bytes.

With --machines the disk of the active controller also fills and stays full (`full_controller.py`).

With --secure all traffic is SASL_SSL, clients need ACLs, and everybody logs in again every few seconds.
"""

import sys
import threading
import time

import secure
from cases.security import allow
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AclOperation, AdminClient, NewTopic, ResourceType
from full_controller import FullController
from harness import require
from trial import Trial, parser

TOPIC = "chaos"
PARTITIONS = 3
#: Small segments, so that there are closed ones, whose damage the brokers find soon.
TOPIC_SETTINGS = {"min.insync.replicas": "2", "segment.bytes": "1048576"}
SETTINGS = {"log.check.interval.ms": "5000", "log.check.io.max.bytes.per.second": "100000000"}
SECURE = secure.CLOSED_NODE | {"connections.max.reauth.ms": "4000"}


class Load(threading.Thread):
    """One producer with a partition of its own. Counts what was acknowledged."""

    def __init__(self, client, partition, rate, until):
        super().__init__()
        self.partition, self.rate, self.until = partition, rate, until
        self.acknowledged, self.failed, self.sent = set(), 0, 0
        self.last, self.longest_pause = time.monotonic(), 0.0
        self.producer = Producer(
            {
                **client,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 5,
                "message.timeout.ms": 120_000,
            }
        )

    def delivered(self, number, error):
        if error is None:
            self.acknowledged.add(number)
            now = time.monotonic()
            self.longest_pause = max(self.longest_pause, now - self.last)
            self.last = now
        else:
            self.failed += 1

    def run(self):
        while time.monotonic() < self.until:
            for _ in range(max(1, self.rate // 100)):
                number = self.sent
                try:
                    self.producer.produce(
                        TOPIC,
                        b"%d" % number,
                        partition=self.partition,
                        on_delivery=lambda error, _, number=number: self.delivered(number, error),
                    )
                    self.sent += 1
                except BufferError:
                    break
            self.producer.poll(0.01)
        self.producer.flush(120)


def read_back(client, partition) -> list:
    """All values of a partition, in order."""
    consumer = Consumer(client | {"group.id": "check"})
    place = TopicPartition(TOPIC, partition, 0)
    _, end = consumer.get_watermark_offsets(place, timeout=60)
    consumer.assign([place])
    values, deadline = [], time.monotonic() + 120
    while consumer.position([place])[0].offset < end:
        for message in consumer.consume(10_000, timeout=1):
            if message.error():
                raise KafkaException(message.error())
            values.append(int(message.value()))
        if time.monotonic() > deadline:
            raise AssertionError(f"partition {partition} cannot be read up to {end}")
    consumer.close()
    return values


def check(load, values) -> list:
    """What is wrong with a partition's records, in words."""
    faults = []
    missing = load.acknowledged.difference(values)
    if missing:
        faults.append(f"{len(missing)} acknowledged records are lost, the first is {min(missing)}")
    if len(set(values)) < len(values):
        faults.append(f"{len(values) - len(set(values))} records are there twice")
    if any(later < earlier for earlier, later in zip(values, values[1:])):
        faults.append("the order is not that of the producer")
    return [f"partition {load.partition}: {fault}" for fault in faults]


def copies(cluster, partition) -> set:
    """The bytes of each replica's log, segments joined."""
    found = set()
    for node in cluster.brokers:
        segments = sorted((node.directory / "data" / f"{TOPIC}-{partition}").glob("*.log"))
        found.add(b"".join(segment.read_bytes() for segment in segments))
    return found


def wait_for_topic(cluster):
    logs = [node.directory / "data" / f"{TOPIC}-0" for node in cluster.brokers]
    require("every broker has the topic", True, lambda: all(log.exists() for log in logs))


def wait_for_sync(client):
    admin = AdminClient(client)
    deadline = time.monotonic() + 90
    while time.monotonic() < deadline:
        partitions = admin.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions.values()
        if all(len(partition.isrs) == 3 for partition in partitions):
            return
        time.sleep(0.2)
    raise AssertionError("not all replicas are in sync again after 90 s")


def wait_for_healing(cluster):
    """Until no copy has a flipped bit any more. What is wrong after that is told by who compares them."""
    deadline = time.monotonic() + 60
    while any(len(copies(cluster, p)) > 1 for p in range(PARTITIONS)):
        if time.monotonic() > deadline:
            return
        time.sleep(1)


def try_out(trial) -> list:
    cluster, options = trial.cluster, trial.options
    operator = client = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    if options.secure:
        operator = secure.librdkafka(cluster.bootstrap, "PLAIN", user="node")
        client = secure.librdkafka(cluster.bootstrap, "PLAIN")
    admin = AdminClient(operator)
    if options.secure:
        # Before the topic: a broker that knows the topic then knows the rule.
        allow(admin, "alice", AclOperation.WRITE, ResourceType.TOPIC, TOPIC)
    topic = NewTopic(TOPIC, PARTITIONS, 3, config=TOPIC_SETTINGS)
    admin.create_topics([topic])[TOPIC].result(30)
    wait_for_topic(cluster)

    loads = [Load(client, p, options.rate, trial.until) for p in range(PARTITIONS)]
    for load in loads:
        load.start()
    full_controller = FullController(trial, admin, loads)
    trial.disturb(full_controller if options.machines else None)
    for load in loads:
        load.join()
    wait_for_sync(operator)
    wait_for_healing(cluster)
    faults = full_controller.faults
    for load in loads:
        faults += check(load, read_back(operator, load.partition))
        if load.failed:
            faults.append(f"partition {load.partition}: {load.failed} records were given up")
    cluster.stop()
    for partition in range(PARTITIONS):
        if len(copies(cluster, partition)) > 1:
            faults.append(f"partition {partition}: the copies differ")
    count = sum(len(load.acknowledged) for load in loads)
    pause = max(load.longest_pause for load in loads)
    trial.log(f"{count} records acknowledged, the longest pause {pause:.1f} s")
    return faults


def main() -> int:
    options = parser(__doc__)
    options.add_argument("--rate", type=int, default=1000, help="records a second and partition")
    options.add_argument("--secure", action="store_true", help="TLS, logins and an authorizer")
    given = options.parse_args()
    if given.secure and given.machines:
        options.error("--secure does not go with --machines: the certificate is for 127.0.0.1")
    return Trial(given, SETTINGS | (SECURE if given.secure else {})).run(try_out)


if __name__ == "__main__":
    sys.exit(main())

"""The balancer fills a new broker and replaces a lost one, while a producer writes."""

import time

from clients.admin import confluent_admin, settle
from clients.apus import Apus
from clients.confluent import Sending
from cluster import Node, free_ports
from confluent_kafka.admin import NewTopic
from feeding import Feeding
from harness import Context, case, require
from pipeline import committed
from record import Record

PARTITIONS = 24
TOPIC = "balanced"
LARGE = Record(None, b"." * 10_000)
SETTINGS = {
    "cluster.balance.enable": "true",
    "cluster.balance.interval.ms": 500,
    "cluster.balance.broker.timeout.ms": 3000,
    # The disk of the machine may be nearly full.
    "cluster.balance.disk.max.percent": 100,
    "min.insync.replicas": 2,
}


def large_count(partition):
    """Partitions have between 0.5 and 2.8 MB."""
    return 50 + 10 * partition


def add_broker(cluster):
    first = cluster.nodes[0]
    settings = {
        **first.overrides,
        "node.id": 4,
        "process.roles": "broker",
        "listeners": f"PLAINTEXT://127.0.0.1:{free_ports(1)[0]}",
    }
    node = Node(first.brokerd, cluster.directory / "node-4", settings, "node 4", None, [])
    cluster.nodes.append(node)
    node.start()


def partitions(admin):
    return list(admin.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions.values())


def assignment(admin):
    return [(partition.leader, partition.replicas) for partition in partitions(admin)]


def is_even(figures):
    mean = sum(figures) / 4
    return len(figures) == 4 and all(abs(figure - mean) <= mean / 10 for figure in figures)


def is_balanced(apus):
    try:
        [status] = apus.objects("cluster")
    except AssertionError:
        # A partition that gains a replica counts as under-replicated.
        return False
    return (
        status["balancer"] == ["nothing to move"]
        and is_even([broker["bytes"] or 0 for broker in status["brokers"]])
        and is_even([broker["leads"] for broker in apus.objects("broker", "list")])
    )


@case("the balancer fills a fourth broker and replaces a lost one", 300, True, full_only=True)
def fill_and_replace(context: Context):
    with context.own_cluster(SETTINGS) as cluster:
        admin = confluent_admin(cluster.bootstrap)
        apus = Apus(context.apus, cluster.bootstrap)
        settle(admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)]))
        sending = Sending(cluster.bootstrap, enable_idempotence=True)
        for index in range(PARTITIONS):
            for _ in range(large_count(index)):
                sending.send(TOPIC, index, LARGE)
        sending.finish()

        feeding = Feeding(cluster.bootstrap, TOPIC, PARTITIONS)
        feeding.start()
        try:
            add_broker(cluster)
            require("even bytes and leaders", True, lambda: is_balanced(apus), seconds=90)
            settled, end = assignment(admin), time.monotonic() + 5
            while time.monotonic() < end:
                assert assignment(admin) == settled, "replicas move in a cluster that is even"

            cluster.nodes.pop(1).kill()
            require(
                "the replicas in sync",
                [[1, 3, 4]] * PARTITIONS,
                lambda: [sorted(partition.isrs) for partition in partitions(admin)],
                seconds=90,
            )
        finally:
            feeding.finish()
        for index, values in enumerate(committed(cluster.bootstrap, TOPIC, PARTITIONS)):
            written = [value.encode() for value in feeding.values[index::PARTITIONS]]
            assert values == [LARGE.value] * large_count(index) + written, f"partition {index}"

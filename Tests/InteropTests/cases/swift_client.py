"""ApusClient beside librdkafka: in one group, and with the same keys."""

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from client_chaos import STRATEGIES
from clients.admin import confluent_admin, settle
from clients.apus import Apus
from clients.confluent import consumer, read_to_end
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewTopic
from crowd import PARTITIONS, Crowd, Member, crowd
from harness import Context, Skip, case, require

from cases.groups import QUICK


def shares(group: Crowd) -> list[int]:
    """How many partitions each member has. Empty unless each partition has one owner."""
    admin = confluent_admin(group.address)
    members = settle(admin.describe_consumer_groups([group.group]))[group.group].members
    owned = [[place.partition for place in m.assignment.topic_partitions] for m in members]
    is_whole = sorted(index for share in owned for index in share) == list(range(PARTITIONS))
    return [len(share) for share in owned] if is_whole else []


def share_a_group(group: Crowd, worker: Path) -> None:
    """The oldest member of a classic group leads it, so each client assigns for the other."""

    def add(client: Path | None) -> Member:
        [member] = group.join(client=client)
        member.ready()
        count = len(group.members)
        require("the shares", [PARTITIONS // count] * count, partial(shares, group), 60)
        return member

    def works(member: Member) -> None:
        before = len(member.values)
        require("a member reads", True, lambda: len(member.values) > before, 60)

    add(None)
    group.feeding.start()
    works(add(worker))
    group.take(0).leave()
    works(add(None))
    works(group.members[0])
    group.finish()


@case("ApusClient shares a group with librdkafka under each assignor", 240, own_process=True)
def mixed_groups(context: Context) -> None:
    if not context.worker:
        raise Skip("needs --worker")
    with context.own_broker(QUICK) as broker, ExitStack() as stack:
        groups = [
            stack.enter_context(crowd(broker, "confluent-kafka", strategy, context))
            for strategy in STRATEGIES
        ]
        with ThreadPoolExecutor(len(groups)) as pool:
            list(pool.map(partial(share_a_group, worker=Path(context.worker)), groups))


@case("ApusClient puts keys where librdkafka's partitioner for Java puts them")
def keys(context: Context) -> None:
    topic, choose = context.topic("keys"), random.Random(1)
    admin = confluent_admin(context.address)
    settle(admin.create_topics([NewTopic(topic, 13, 1)]))
    # Every length of the hash's tail, and bytes that are negative in Java.
    names = ["".join(choose.choices("abc-19éж€", k=1 + number % 23)) for number in range(300)]
    lines = [f"{name}:ours" for name in names]
    Apus(context.apus, context.address).produce(topic, lines, "--key-separator", ":")
    producer = Producer({"bootstrap.servers": context.address, "partitioner": "murmur2"})
    for name in names:
        producer.produce(topic, b"theirs", name)
    producer.flush(60)

    found: dict[bytes, list[tuple[bytes, int]]] = {b"ours": [], b"theirs": []}
    client = consumer(context.address)
    try:
        for message in read_to_end(client, [TopicPartition(topic, i, 0) for i in range(13)]):
            found[message.value()].append((message.key(), message.partition()))
    finally:
        client.close()
    assert len(found[b"ours"]) == len(names)
    assert sorted(found[b"ours"]) == sorted(found[b"theirs"])

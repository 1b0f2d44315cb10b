"""Transactions: what commits is read as a whole, what aborts is not, by every client."""

import time

from clients import confluent, transactional
from clients.admin import confluent_admin, settle
from clients.transactional import Fenced
from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic
from harness import Context, case, require
from pipeline import Pipeline, committed
from record import Record


def new_topic(context: Context, partitions=1) -> str:
    topic = context.topic("transactions")
    admin = confluent_admin(context.address)
    settle(admin.create_topics([NewTopic(topic, partitions, 1)]))
    return topic


def add_cases(client):
    @case(f"transactions of {client.name}: commits are read whole, aborts not at all")
    def outcomes(context: Context):
        topic = new_topic(context, 3)
        producer = client(context.address, topic)
        expected = []
        for number in range(6):
            producer.begin()
            for partition in range(3):
                producer.send(topic, partition, b"%d" % number)
            if number % 3 == 2:
                producer.flush()
                producer.abort()
            else:
                producer.commit()
                expected.append(b"%d" % number)
        producer.close()
        require("committed", [expected] * 3, lambda: committed(context.address, topic, 3))

    @case(f"transactions of {client.name}: a zombie is fenced")
    def zombie(context: Context):
        topic = new_topic(context)
        first = client(context.address, topic)
        first.begin()
        first.send(topic, 0, b"lost")
        first.flush()
        second = client(context.address, topic)
        try:
            first.commit()
            raise ValueError("the first producer commits all the same")
        except Fenced:
            pass
        second.begin()
        second.send(topic, 0, b"kept")
        second.commit()
        second.close()
        require("committed", [[b"kept"]], lambda: committed(context.address, topic))

    @case(f"transactions of {client.name}: one that takes too long is aborted", own_process=True)
    def timeout(context: Context):
        settings = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "100"}
        with context.own_broker(settings) as broker:
            admin = confluent_admin(broker.address)
            settle(admin.create_topics([NewTopic("t", 1, 1)]))
            slow = client(broker.address, "slow", timeout_ms=2000)
            slow.begin()
            slow.send("t", 0, b"lost")
            slow.flush()
            confluent.Confluent().produce(broker.address, "t", 0, [Record(None, b"after")])
            # Nobody reads it while the transaction before it is open.
            require("committed", [[b"after"]], lambda: committed(broker.address, "t"))
            try:
                slow.commit()
                raise ValueError("it is committed all the same")
            except Fenced:
                pass

    @case(f"transactions of {client.name}: offsets count when they commit")
    def offsets(context: Context):
        topic = new_topic(context)
        producer = client(context.address, topic)
        for number, ends in enumerate([producer.commit, producer.abort, producer.commit]):
            producer.begin()
            producer.send(topic, 0, b"x")
            producer.send_offset(topic, number + 1, topic)
            ends()
        producer.close()

        def stored():
            reader = confluent.consumer(context.address, group_id=topic)
            try:
                return reader.committed([TopicPartition(topic, 0)], 30)[0].offset
            finally:
                reader.close()

        require("the group's offset", 3, stored)


for client in transactional.ALL:
    add_cases(client)


@case("transactions: a pipeline copies each record once while the broker is killed", 240, True)
def pipeline(context: Context):
    count = 2_000 if context.short else 20_000
    with context.own_broker({"group.initial.rebalance.delay.ms": "0"}) as broker:
        admin = confluent_admin(broker.address)
        settle(admin.create_topics([NewTopic("source", 1, 1), NewTopic("target", 1, 1)]))
        records = [Record(None, b"%d" % number) for number in range(count)]
        confluent.Confluent().produce(broker.address, "source", 0, records)
        with (
            open(broker.directory / "workers.txt", "wb") as log,
            Pipeline(broker.address, "source", "target", 1, 1, log) as copying,
        ):
            for _ in range(2 if context.short else 6):
                time.sleep(1)
                broker.restart_after_kill()
            copying.finish()
        found = committed(broker.address, "target")[0]
        if found != [record.value for record in records]:
            extra = len(found) - len(set(found))
            raise AssertionError(f"{len(found)} of {count} records, {extra} of them twice")

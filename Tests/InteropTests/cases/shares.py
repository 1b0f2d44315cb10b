"""Share groups, with confluent-kafka's ShareConsumer."""

import time
from contextlib import ExitStack, contextmanager

from clients import share
from clients.confluent import Sending
from confluent_kafka import AcknowledgeType
from harness import Context, case, require
from record import Record

GROUP, TOPIC, DEAD_LETTERS = "workers", "jobs", "dlq.jobs"
BATCH = 10


@contextmanager
def queue(context: Context, records: int, settings: dict):
    """Yields the address of a broker whose topic has one partition with so many records."""
    with context.own_broker(share.BROKER_SETTINGS) as broker:
        if "errors.deadletterqueue.topic.name" in settings:
            share.create_dead_letter_topic(broker.address, DEAD_LETTERS)
        share.configure(broker.address, GROUP, {"share.record.lock.duration.ms": 60_000} | settings)
        sending = Sending(broker.address, batch_num_messages=BATCH, enable_idempotence=True)
        for number in range(records):
            sending.send(TOPIC, 0, Record(None, b"job %d" % number))
        sending.finish()
        yield broker.address


def poll(worker) -> list:
    messages = list(worker.poll(0.1))
    for message in messages:
        assert message.error() is None, message.error()
        assert message.value() == b"job %d" % message.offset(), message.value()
    return messages


def acknowledge(worker, messages, decide=lambda message: AcknowledgeType.ACCEPT):
    for message in messages:
        worker.acknowledge(message, decide(message))
    results = worker.commit_sync()
    assert not any(results.values()), results


def work_off(address: str, decide) -> dict:
    """One worker works until the lag is 0. Returns the delivery counts of each offset."""
    counts = {}
    with share.share_consumer(address, GROUP, TOPIC) as worker:
        while not counts or share.lags(address, GROUP) != [0]:
            messages = poll(worker)
            for message in messages:
                counts.setdefault(message.offset(), []).append(message.delivery_count())
            acknowledge(worker, messages, decide)
    return counts


@case("share groups: three workers hold records of one partition at once", own_process=True)
def workers_share(context: Context):
    total = 30 * BATCH
    with queue(context, total, {}) as address, ExitStack() as stack:
        workers = [
            stack.enter_context(share.share_consumer(address, GROUP, TOPIC, BATCH))
            for _ in range(3)
        ]
        held = [[] for _ in workers]
        while not all(held):
            held = [
                messages or poll(worker) for worker, messages in zip(workers, held, strict=True)
            ]
        seen = []
        while len(seen) < total:
            for index, worker in enumerate(workers):
                seen += [(message.offset(), message.delivery_count()) for message in held[index]]
                acknowledge(worker, held[index])
                held[index] = poll(worker)
        assert sorted(seen) == [(offset, 1) for offset in range(total)], sorted(seen)
        require("the lag", [0], lambda: share.lags(address, GROUP))


@case(
    "share groups: a released record returns with a higher count, up to the limit", own_process=True
)
def released(context: Context):
    def decide(message):
        fails = message.offset() == 3 or (message.offset(), message.delivery_count()) == (6, 1)
        return AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT

    settings = {"share.delivery.count.limit": 4, "share.retry.backoff.ms": 50}
    with queue(context, BATCH, settings) as address:
        counts = work_off(address, decide)
    assert counts == {offset: [1] for offset in range(BATCH)} | {3: [1, 2, 3, 4], 6: [1, 2]}, counts


@case("share groups: rejected and exhausted records reach the dead-letter topic", own_process=True)
def dead_letters(context: Context):
    settings = {
        "share.delivery.count.limit": 2,
        "errors.deadletterqueue.topic.name": DEAD_LETTERS,
        "errors.deadletterqueue.copy.record.enable": "true",
    }
    decisions = {2: AcknowledgeType.REJECT, 7: AcknowledgeType.RELEASE}
    with queue(context, BATCH, settings) as address:
        work_off(address, lambda message: decisions.get(message.offset(), AcknowledgeType.ACCEPT))
        letters = share.dead_letters(address, DEAD_LETTERS)
    fields = ("group", "topic", "partition", "offset", "delivery.count", "value")
    # A letter is written at least once.
    assert {tuple(letter[field] for field in fields) for letter in letters} == {
        (GROUP, TOPIC, "0", "2", "1", b"job 2"),
        (GROUP, TOPIC, "0", "7", "2", b"job 7"),
    }, letters


@case("share groups: a job waits for its due time and for its retry, across a restart", own_process=True)
def waiting(context: Context):
    def now() -> int:
        return time.time_ns() // 1_000_000

    def work(address: str, count: int) -> list[tuple[int, int, int]]:
        """Releases the first delivery of offset 2. Returns each delivery's offset, count and time."""
        seen = []
        with share.share_consumer(address, GROUP, TOPIC) as worker:
            while len(seen) < count:
                messages = poll(worker)
                seen += [(message.offset(), message.delivery_count(), now()) for message in messages]
                acknowledge(worker, messages, decide)
        return seen

    def decide(message):
        fails = (message.offset(), message.delivery_count()) == (2, 1)
        return AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT

    with context.own_broker(share.BROKER_SETTINGS) as broker:
        sending = Sending(broker.address)
        due = now() + 3000
        for number, at in enumerate([now() + 5 * 86_400_000, due, None]):
            headers = () if at is None else (("apus-due-time", b"%d" % at),)
            sending.send(TOPIC, 0, Record(None, b"job %d" % number, headers))
        sending.finish()
        seen = work(broker.address, 2)
        broker.restart_after_kill()
        seen += work(broker.address, 3 - len(seen))
        require("the lag", [0], lambda: share.lags(broker.address, GROUP))
    times = {(offset, count): at for offset, count, at in seen}
    assert sorted(times) == [(1, 1), (2, 1), (2, 2)], seen
    assert times[1, 1] >= due and times[2, 2] - times[2, 1] >= 500, (due, seen)

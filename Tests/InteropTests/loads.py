"""Clients that keep running while nodes are replaced, and the audit of what was acknowledged to them."""

import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count
from typing import Self

from clients.confluent import consumer, listed_ends, producer, read_to_end
from confluent_kafka import KafkaException, Message, TopicPartition
from harness import require

#: Of every topic. Those of the example Revenue have four.
PARTITIONS = 4
#: Seconds between two steps of a load, and for anything that is waited for.
PAUSE, PATIENCE = 0.5, 120
#: A group of each protocol, with its name, reads the topic "plain".
GROUPS = ("classic", "consumer")
#: A load yields after each step whether it has advanced.
Load = Iterator[bool]


@dataclass(frozen=True)
class Row:
    offset: int
    key: bytes | None
    value: bytes | None


Rows = defaultdict[tuple[str, int], list[Row]]


def add(rows: Rows, message: Message) -> None:
    row = Row(message.offset(), message.key(), message.value())
    rows[message.topic(), message.partition()].append(row)


def partitions(topic: str, offset: int = 0) -> list[TopicPartition]:
    return [TopicPartition(topic, index, offset) for index in range(PARTITIONS)]


def read(address: str, topic: str, **login: str) -> Rows:
    rows: Rows = defaultdict(list)
    with closing(consumer(address, auto_offset_reset="earliest", **login)) as client:
        ends = listed_ends(client, partitions(topic))
        for message in read_to_end(client, partitions(topic), least_ends=ends):
            add(rows, message)
    return rows


def compare(sent: list[Row], found: list[Row], compacted: bool = False) -> Iterator[str]:
    """What is wrong with a partition. Compaction may remove all but each key's last record."""
    needed = {row.key: row for row in sent}.values() if compacted else sent
    acknowledged, present = set(sent), set(found)
    if lost := [row for row in needed if row not in present]:
        yield f"{len(lost)} acknowledged records are lost, first {lost[0]}"
    if extra := [row for row in found if row not in acknowledged]:
        yield f"{len(extra)} records are repeated, changed or aborted, first {extra[0]}"
    elif found != [row for row in sent if row in present]:
        yield "the records are out of order"


class Writer:
    """An idempotent producer that waits for its acknowledgements."""

    def __init__(self, address: str, **settings: object) -> None:
        self.client = producer(address, enable_idempotence=True, partitioner="murmur2", **settings)
        self.reports: list[Message] = []

    def send(self, topic: str, value: bytes, **fields: object) -> None:
        self.client.produce(topic, value, on_delivery=lambda _, m: self.reports.append(m), **fields)

    def finish(self, acknowledged: Rows) -> None:
        assert self.client.flush(PATIENCE) == 0, "records are not acknowledged"
        for message in self.reports:
            assert not message.error(), f"a record is refused: {message.error()}"
            add(acknowledged, message)
        self.reports.clear()


class Loads:
    """Each load has its own thread. `login` has librdkafka's settings, with `_` for `.`."""

    def __init__(self, address: str, **login: str) -> None:
        self.address, self.login = address, login
        self.sent: Rows = defaultdict(list)
        self.consumed: dict[str, Rows] = {}
        self.steps: Counter[str] = Counter()
        self.failures: list[str] = []
        self.stopped: set[str] = set()
        self.threads: dict[str, threading.Thread] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.stopped.update(self.threads)

    def start(self, loads: dict[str, Load]) -> None:
        """A load that consumes must have its group's name."""
        for name, load in loads.items():
            self.threads[name] = threading.Thread(target=self.run, args=(name, load), daemon=True)
            self.threads[name].start()

    def run(self, name: str, load: Load) -> None:
        try:
            while name not in self.stopped:
                self.steps[name] += next(load)
                time.sleep(PAUSE)
        except Exception as error:
            self.failures.append(f"load {name}: {error!r}")
            raise

    def require_progress(self) -> None:
        before = self.steps.copy()

        def stalled() -> list[str]:
            assert not self.failures, self.failures
            return [name for name in self.threads if self.steps[name] < before[name] + 5]

        require("stalled loads", [], stalled, PATIENCE)

    def stop(self, names: set[str]) -> None:
        self.stopped |= names
        for name in names:
            self.threads[name].join(PATIENCE)
            assert not self.threads[name].is_alive(), f"load {name} hangs"
        assert not self.failures, self.failures

    def write(self, topic: str) -> Load:
        writer = Writer(self.address, **self.login)
        for step in count():
            # Some keys are never written again, so compaction must keep the old release's records.
            key = b"%d" % (step if step % 5 == 0 else step % 5)
            for index in range(PARTITIONS):
                writer.send(topic, b"%d of %d" % (step, index), key=key, partition=index)
            writer.finish(self.sent)
            yield True

    def transact(self) -> Load:
        writer = Writer(self.address, transactional_id="load", **self.login)
        writer.client.init_transactions(PATIENCE)
        for step in count():
            writer.client.begin_transaction()
            for index in range(PARTITIONS):
                writer.send("transactional", b"%d" % step, partition=index)
            writer.client.flush(PATIENCE)
            time.sleep(PAUSE)
            commits = step % 4 != 0
            (writer.client.commit_transaction if commits else writer.client.abort_transaction)(
                PATIENCE
            )
            writer.finish(self.sent if commits else defaultdict(list))
            yield commits

    def consume(self, group: str) -> Load:
        settings = {"auto_offset_reset": "earliest", "enable_auto_offset_store": True} | self.login
        client = consumer(self.address, group_id=group, group_protocol=group, **settings)
        self.consumed[group] = defaultdict(list)
        client.subscribe(["plain"])
        committed: Counter[int] = Counter()
        while True:
            before = committed.total()
            for message in client.consume(1000, 0):
                if not message.error():
                    assert message.offset() >= committed[message.partition()], "a commit is lost"
                    add(self.consumed[group], message)
            with suppress(KafkaException):
                for place in client.commit(asynchronous=False):
                    if not place.error and place.offset >= 0:
                        committed[place.partition] = place.offset
            yield committed.total() > before

    def require_offsets(self, group: str, offsets: list[int]) -> None:
        with closing(consumer(self.address, group_id=group, **self.login)) as client:

            def committed() -> list[int]:
                return [place.offset for place in client.committed(partitions("plain"), PATIENCE)]

            require(f"offsets of group {group}", offsets, committed)

    def audit(self, topics: Iterable[str]) -> Iterator[str]:
        """Stops all loads, and tells what is wrong with the topics and with what the groups have read."""
        self.stop(set(self.threads) - set(self.consumed))
        for group in self.consumed:
            ends = [self.sent["plain", index][-1].offset + 1 for index in range(PARTITIONS)]
            self.require_offsets(group, ends)
        self.stop(set(self.consumed))
        for topic in topics:
            found = read(self.address, topic, **self.login)
            for index in range(PARTITIONS):
                for fault in compare(
                    self.sent[topic, index], found[topic, index], topic == "compacted"
                ):
                    yield f"{topic}-{index}: {fault}"
        for group, consumed in self.consumed.items():
            for index in range(PARTITIONS):
                # A group may read again what it had not committed.
                once = list(dict.fromkeys(consumed["plain", index]))
                yield from (f"group {group}: {f}" for f in compare(self.sent["plain", index], once))

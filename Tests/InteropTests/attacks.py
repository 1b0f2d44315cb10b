"""Kinds of requests that cost their sender little and a broker much.

Each is a function that gives what one connection sends, piece by piece; its first line is what
`hostile.py --list` says. Those who read wait for an answer after each piece. The others never read.
"""

import gzip
import itertools
import struct
import uuid
from typing import Callable, NamedTuple

from wire import (
    FETCH,
    METADATA,
    PRODUCE,
    Connection,
    array,
    batch,
    compact,
    fetch_body,
    header,
    produce_body,
    produce_to_all,
    read_produced,
    record,
    sized,
    string,
    uvarint,
)

LIST_OFFSETS, FIND_COORDINATOR, HEARTBEAT, LIST_GROUPS, CREATE_TOPICS = 2, 10, 12, 16, 19
DESCRIBE_SETTINGS, ALTER_SETTINGS, CONSUMER_HEARTBEAT = 32, 44, 68

#: The honest clients' topic, one with a batch that grows when it is read, a compacted one, and many.
HONEST, DENSE, COMPACTED = "honest", "dense", "compacted"
CROWD = [f"{number:04}-{'x' * 200}" for number in range(2000)]
#: When the records in `DENSE` are from. The last is a millisecond younger.
LONG_AGO = 1_700_000_000_000


class Kind(NamedTuple):
    reads: bool
    pieces: Callable

    def __str__(self):
        return self.pieces.__doc__.splitlines()[0]


KINDS = {}


def kind(number, reads):
    def add(pieces):
        KINDS[number] = Kind(reads, pieces)
        return pieces

    return add


def request(key, version, body) -> bytes:
    return sized(header(key, version, 1) + body)


def dense_batch(count, size) -> bytes:
    """`count` records of `size` zeros, which are a thousandth of that when compressed."""
    zeros = bytes(size)
    records = [record(index, b"k", zeros, int(index == count - 1)) for index in range(count)]
    body = gzip.compress(b"".join(records))
    return batch([], attributes=1, timestamp=LONG_AGO, body=body, count=count, last_delta=count - 1)


def prepare(address):
    """Makes the topics, and what is in them."""

    def topic(name, partitions=1, **settings):
        chosen = array(string(key.replace("_", ".")) + string(settings[key]) for key in settings)
        return string(name) + struct.pack(">ih", partitions, 1) + array([]) + chosen

    topics = [topic(HONEST), topic(DENSE), topic(COMPACTED, 50, cleanup_policy="compact")]
    topics += [topic(name) for name in CROWD]
    with Connection(address, 60) as connection:
        answer = connection.ask(CREATE_TOPICS, 0, array(topics) + struct.pack(">i", 60_000))
        errors = {error for _, error in answer.array(lambda: (answer.string(), answer.int16()))}
        if errors != {0}:
            raise AssertionError(f"CreateTopics: errors {errors}")
        connection.ask(FIND_COORDINATOR, 0, string("group"))
        # As much as a batch may hold with that memory.
        records = dense_batch(15, 1_000_000)
        error, _ = read_produced(connection.ask(PRODUCE, 3, produce_body(DENSE, 0, records)))
        if error:
            raise AssertionError(f"Produce: error {error}")


@kind(1, reads=True)
def large_answers():
    """DescribeConfigs of 50,000 groups that do not exist: answers of 30 MB to 0.5 MB"""
    groups = array(b"\x20" + string(f"{name:x}") + sized(None) for name in range(50_000))
    return itertools.repeat(request(DESCRIBE_SETTINGS, 3, groups + b"\1\1"))


@kind(2, reads=True)
def long_settings():
    """lists of 8,000 throttled replicas for each of 50 topics, changed again and again"""
    for number in itertools.cycle(range(10)):
        replicas = ",".join([f"{number}:1"] * 8000)
        setting = string("leader.replication.throttled.replicas") + b"\0" + string(replicas)
        topics = array(b"\2" + string(topic) + array([setting]) for topic in CROWD[:50])
        yield request(ALTER_SETTINGS, 0, topics + b"\0")


@kind(3, reads=False)
def half_sent():
    """a request of 100 MB without its last byte"""
    yield struct.pack(">i", 100 << 20)
    yield bytes((100 << 20) - 1)


@kind(4, reads=False)
def lookups_by_time():
    """lookups by time in a batch that holds 15 MB, 50 bytes each, 200 at once"""
    partition = array([struct.pack(">iq", 0, LONG_AGO + 1)])
    body = struct.pack(">ib", -1, 0) + array([string(DENSE) + partition])
    yield request(LIST_OFFSETS, 2, body) * 200


@kind(5, reads=False)
def waiting_fetches():
    """1,000 fetches that wait for more than the honest clients' partition gets"""
    body = fetch_body([(HONEST, 0, 0, 50 << 20)], wait=30_000, least=50 << 20)
    yield request(FETCH, 11, body) * 1000


@kind(6, reads=True)
def dense_batches():
    """Produce of 50 batches of 2 KB that hold 2 MB each, to a compacted topic"""
    body = produce_to_all(COMPACTED, range(50), dense_batch(20, 100_000))
    return itertools.repeat(request(PRODUCE, 3, body))


@kind(7, reads=True)
def patterns():
    """new groups that ask for all topics whose names match (.?){600}"""
    while True:
        yield joining("(.?){600}")


def joining(pattern) -> bytes:
    """The first heartbeat of a new group's only member."""
    group, member = compact(uuid.uuid4().hex), compact(str(uuid.uuid4()))
    # No instance, no rack, no names, no assignor and no partitions.
    rest = struct.pack(">ihi", 0, 0, 60_000) + b"\1" + compact(pattern) + b"\0\1\0"
    return request(CONSUMER_HEARTBEAT, 1, b"\0" + group + member + rest)


@kind(8, reads=False)
def unread_metadata():
    """questions for all topics, 25 bytes each, whose answers nobody reads"""
    return itertools.repeat(request(METADATA, 1, struct.pack(">i", -1)) * 1000)


@kind(9, reads=True)
def tiny_elements():
    """ListGroups with 60,000 empty names of states, just below the bound, and with 900,000"""
    for count in [60_000] * 15 + [900_000]:
        yield request(LIST_GROUPS, 4, b"\0" + uvarint(count + 1) + bytes([1]) * count + b"\0")


@kind(10, reads=False)
def unread_heartbeats():
    """Heartbeats of a member that does not exist, whose answers nobody reads"""
    body = string("") + struct.pack(">i", 1) + string("")
    return itertools.repeat(request(HEARTBEAT, 0, body) * 10_000)


@kind(11, reads=True)
def groups_of_everything():
    """new groups that read all topics, by the pattern .*"""
    while True:
        yield joining(".*")


@kind(12, reads=True)
def all_settings():
    """DescribeConfigs of 900 topics"""
    topics = array(b"\2" + string(topic) + sized(None) for topic in CROWD[:900])
    return itertools.repeat(request(DESCRIBE_SETTINGS, 3, topics + b"\0\0"))

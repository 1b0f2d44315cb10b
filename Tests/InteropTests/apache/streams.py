"""Kafka Streams counts exactly once, with its state in RocksDB, while it and the nodes are killed."""

import shutil
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path

from clients.confluent import consumer
from harness import case, require
from loads import PATIENCE, Load, Loads, Row, partitions, read

from apache.distribution import (
    FEW_PARTITIONS,
    KafkaContext,
    Script,
    create_topics,
    require_no_faults,
    write_properties,
)

#: How long a killed instance keeps its tasks, in milliseconds.
SESSION = 10_000
NODE = FEW_PARTITIONS | {
    "group.streams.session.timeout.ms": SESSION,
    "group.streams.min.session.timeout.ms": SESSION,
}


def counter(context: KafkaContext, address: str, settings: Mapping[str, object]) -> Script:
    """An instance of Counter.java."""
    directory = context.directory("counter")
    source = Path(__file__).with_name("Counter.java")
    jars = context.home / "libs/*"
    subprocess.run(["javac", "-proc:none", "-cp", jars, "-d", directory, source], check=True)
    own = {
        "bootstrap.servers": address,
        "application.id": "counter",
        "processing.guarantee": "exactly_once_v2",
        "state.dir": directory / "state",
        # Without a cache, every input has its own result.
        "statestore.cache.max.bytes": 0,
        # Longer than the pause of a load, so that a kill mostly finds an open transaction.
        "commit.interval.ms": 1000,
        # A busy machine can take longer than the default of 10 s.
        "transaction.timeout.ms": 30_000,
        "session.timeout.ms": SESSION,
    }
    file = write_properties(directory / "counter.properties", own | settings)
    return context.script(directory, "kafka-run-class.sh", "Counter", file, classes=str(directory))


def watch_counts(loads: Loads) -> Load:
    """It has advanced when the results have caught up with an input that was new at the last advance."""
    with closing(consumer(loads.address, **loads.login)) as client:
        client.assign(partitions("counts"))
        results = 0
        while True:
            target = max(results + 1, sum(map(len, inputs(loads))))
            while results < target:
                yield False
                results += sum(not message.error() for message in client.consume(1000, 0))
            yield True


def inputs(loads: Loads) -> list[list[Row]]:
    return [loads.sent["plain", place.partition] for place in partitions("plain")]


def audit_counts(loads: Loads) -> Iterator[str]:
    """When the input has ended: a key that came n times has the results 1 to n, in order, and no other."""
    wanted: defaultdict[bytes | None, list[bytes | None]] = defaultdict(list)
    found: defaultdict[bytes | None, list[bytes | None]] = defaultdict(list)
    for rows in inputs(loads):
        for row in rows:
            wanted[row.key].append(b"%d" % (len(wanted[row.key]) + 1))

    def unfinished_keys() -> int:
        found.clear()
        for rows in read(loads.address, "counts", **loads.login).values():
            for row in rows:
                found[row.key].append(row.value)
        return sum(len(found[key]) < len(counts) for key, counts in wanted.items())

    require("keys that lack results", 0, unfinished_keys, PATIENCE)
    if wrong := [key for key in found if found[key] != wanted[key]]:
        yield f"{len(wrong)} keys have wrong counts, first {wrong[0]!r}: {found[wrong[0]]}"


def count_through_kills(context: KafkaContext, protocol: str) -> None:
    with context.own_cluster(NODE) as cluster, Loads(cluster.bootstrap) as loads:
        create_topics(cluster.bootstrap, ["plain", "counts"])
        first, second = (
            counter(context, cluster.bootstrap, {"group.protocol": protocol}) for _ in range(2)
        )
        with first:
            loads.start({"plain": loads.write("plain"), "counts": watch_counts(loads)})
            loads.require_progress()
            with second:
                # The second has no files, so it loads all state from the changelog.
                first.kill()
                loads.require_progress()
                first.start()
                for node in cluster.nodes:
                    node.restart_after_kill()
                    loads.require_progress()
                second.require_alive()
                second.kill()
                shutil.rmtree(second.directory / "state")
                second.start()
                loads.require_progress()
                require_no_faults(loads.audit(["plain"]))
                require_no_faults(audit_counts(loads))
                first.require_alive()
                second.require_alive()


@case("streams: a count is exact through kills, in a classic group", seconds=900)
def in_classic_group(context: KafkaContext) -> None:
    count_through_kills(context, "classic")


@case("streams: a count is exact through kills, in a streams group", seconds=900)
def in_streams_group(context: KafkaContext) -> None:
    count_through_kills(context, "streams")

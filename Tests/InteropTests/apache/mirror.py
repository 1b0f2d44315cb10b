"""MirrorMaker 2 copies from one node to three, while it and the nodes of both sides are killed."""

from collections.abc import Iterator
from contextlib import closing

from clients.admin import confluent_admin, describe_topic
from clients.confluent import consumer
from cluster import free_ports
from harness import case, require
from loads import PARTITIONS, PATIENCE, Load, Loads, Row, partitions, read

from apache.connect import WORKER
from apache.distribution import (
    FEW_PARTITIONS,
    KafkaContext,
    Script,
    create_topics,
    require_no_faults,
    write_properties,
)

TOPICS = ("plain", "transactional")
GROUP = "classic"
RETENTION = {"retention.ms": "123456789"}
REPEATED = ("refresh.topics", "refresh.groups", "emit.checkpoints", "sync.group.offsets")


def mirror_maker(context: KafkaContext, source: str, target: str) -> Script:
    directory = context.directory("mirror")
    (port,) = free_ports(1)
    settings = {
        "clusters": "from,to",
        "from.bootstrap.servers": source,
        "to.bootstrap.servers": target,
        "from->to.enabled": "true",
        "from->to.topics": ",".join(TOPICS),
        "to->from.emit.heartbeats.enabled": "false",
        "from.consumer.isolation.level": "read_committed",
        **{f"to.{key}": value for key, value in WORKER.items()},
        "dedicated.mode.enable.internal.rest": "true",
        "listeners": f"http://127.0.0.1:{port}",
        "replication.factor": 3,
        "offset-syncs.topic.replication.factor": 1,
        "sync.group.offsets.enabled": "true",
        # A group's offset is translated exactly only if every record's is noted.
        "offset.lag.max": 0,
        **{f"{task}.interval.seconds": 2 for task in REPEATED},
    }
    file = write_properties(directory / "mirror.properties", settings)
    return context.script(directory, "connect-mirror-maker.sh", file)


def watch_copies(loads: Loads, address: str, topic: str) -> Load:
    with closing(consumer(address)) as client:
        while f"from.{topic}" not in client.list_topics(timeout=PATIENCE).topics:
            yield False
        client.assign(partitions(f"from.{topic}"))
        copies = 0
        while True:
            target = sum(len(loads.sent[topic, index]) for index in range(PARTITIONS))
            while copies <= target:
                yield False
                copies += sum(not message.error() for message in client.consume(1000, 0))
            yield True


def contents(rows: list[Row]) -> list[tuple[bytes | None, bytes | None]]:
    return [(row.key, row.value) for row in rows]


def audit_copies(loads: Loads, address: str, topic: str) -> Iterator[str]:
    """Each partition has the same records in the same order. Only the offsets may differ."""
    copy, indices = f"from.{topic}", range(PARTITIONS)

    def behind() -> list[int]:
        found = read(address, copy)
        return [i for i in indices if len(found[copy, i]) < len(loads.sent[topic, i])]

    require(f"partitions of {copy} that lack records", [], behind, PATIENCE)
    found = read(address, copy)
    for index in indices:
        if contents(found[copy, index]) != contents(loads.sent[topic, index]):
            yield f"{copy}-{index} differs from its source"


@case("mirror: records are copied exactly once through kills, with settings and offsets", seconds=900)
def mirror_through_kills(context: KafkaContext) -> None:
    with (
        context.own_broker() as source,
        context.own_cluster(FEW_PARTITIONS) as cluster,
        Loads(source.address) as loads,
    ):
        target = cluster.bootstrap
        create_topics(source.address, TOPICS, RETENTION)
        loads.start({"plain": loads.write("plain"), "transactional": loads.transact()})
        loads.start({GROUP: loads.consume(GROUP)})
        loads.require_progress()
        with mirror_maker(context, source.address, target) as mirror:
            loads.start({f"copy of {topic}": watch_copies(loads, target, topic) for topic in TOPICS})
            loads.require_progress()
            for victim in (mirror, source, *cluster.nodes):
                victim.require_alive()
                victim.restart_after_kill()
                loads.require_progress()
            require_no_faults(loads.audit(TOPICS))
            for topic in TOPICS:
                require_no_faults(audit_copies(loads, target, topic))
            copied = read(target, "from.plain")
            ends = [copied["from.plain", index][-1].offset + 1 for index in range(PARTITIONS)]
            with closing(consumer(target, group_id=GROUP)) as client:

                def committed() -> list[int]:
                    return [p.offset for p in client.committed(partitions("from.plain"), PATIENCE)]

                require("the group's translated offsets", ends, committed, PATIENCE)
        settings = describe_topic(confluent_admin(target), "from.plain")
        assert {key: settings[key].value for key in RETENTION} == RETENTION

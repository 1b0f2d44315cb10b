"""Starts brokers on a directory that an earlier release stored, and compares what they serve.

    stored.py BROKERD APUS DESCRIPTION.json SCRATCH [without-state | restored]

The last word is for samples of SQL. `without-state` removes the instance's copies of the state, and
`restored` starts an empty node and restores the sample's backup.

`Tests/Fixtures/stored.md` explains the JSON file. A cluster's ports are fixed, so run this in a
network namespace, as `cases/stored.py` does.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import gateway
import stored_connectors
import wire
from broker import Broker
from clients import confluent
from confluent_kafka import (
    Consumer,
    KafkaError,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from definitions import API, errors
from harness import require

Json = dict[str, Any]

# The fewest offsets that a gap skips.
GAP = 1_000_000

# Resource types and the sources of explicitly set values, as in DescribeConfigs.
TOPIC, BROKER, GROUP = 2, 4, 32
OWN_SOURCES = {TOPIC: {1}, BROKER: {2, 3}, GROUP: {8}}
ACL_OPERATIONS = {2: "ALL", 3: "READ", 4: "WRITE", 5: "CREATE", 6: "DELETE", 8: "DESCRIBE"}
ACL_RESOURCES = {2: "TOPIC", 3: "GROUP", 4: "CLUSTER", 5: "TRANSACTIONAL_ID"}


def ask(address: str, api: str, version: int, request: Json) -> Json:
    with wire.Connection(address) as connection:
        return API(api, version).ask(connection, request)


def hexadecimal(data: bytes | None) -> str | None:
    return None if data is None else data.hex()


def same(what: str, expected: object, found: object) -> None:
    assert found == expected, f"{what}: {found}, expected {expected}"


def partition_of(name: str) -> tuple[str, int]:
    topic, index = name.rsplit(":", 1)
    return topic, int(index)


def read(
    address: str,
    partitions: list[tuple[str, int]],
    isolation: str,
    starts: dict[tuple[str, int], int] | None = None,
) -> dict[Any, list[Any]]:
    """The records of each partition, in the form of the JSON file."""
    consumer = Consumer(
        {
            "bootstrap.servers": address,
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "check.crcs": True,
            "isolation.level": isolation,
            "fetch.wait.max.ms": 10,
        }
    )
    earliest = -2
    consumer.assign([TopicPartition(*one, (starts or {}).get(one, earliest)) for one in partitions])
    records: dict[Any, list[Any]] = {partition: [] for partition in partitions}
    unfinished = set(partitions)
    while unfinished:
        message = consumer.poll(30)
        assert message is not None, f"no end of {sorted(unfinished)}"
        partition = (message.topic(), message.partition())
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            unfinished.discard(partition)
            continue
        headers = [[name, hexadecimal(value)] for name, value in message.headers() or []]
        key, value = hexadecimal(message.key()), hexadecimal(message.value())
        records[partition].append([message.offset(), message.timestamp()[1], key, value, headers])
    consumer.close()
    return records


def values(address: str, topic: str) -> list[str]:
    """The committed values of a topic with one partition."""
    records = read(address, [(topic, 0)], "read_committed")[topic, 0]
    return [bytes.fromhex(record[3]).decode() for record in records]


def settings(address: str, kind: int, name: str) -> Json:
    resource = {"resourceType": kind, "resourceName": name, "configurationKeys": None}
    [result] = ask(address, "DescribeConfigs", 4, {"resources": [resource]})["results"]
    own = [entry for entry in result["configs"] if entry["configSource"] in OWN_SOURCES[kind]]
    return {entry["name"]: entry["value"] for entry in own}


def metadata(address: str) -> Json:
    return ask(address, "Metadata", 8, {"topics": None})


def topics(address: str) -> Json:
    replicas = {
        topic["name"]: [
            partition["replicaNodes"]
            for partition in sorted(topic["partitions"], key=lambda one: one["partitionIndex"])
        ]
        for topic in metadata(address)["topics"]
        if not topic["isInternal"]
    }
    partitions = [(name, index) for name, lists in replicas.items() for index in range(len(lists))]
    records = read(address, partitions, "read_uncommitted")
    return {
        name: {
            "settings": settings(address, TOPIC, name),
            "partitions": [
                {"records": records[name, index], "replicas": nodes}
                for index, nodes in enumerate(lists)
            ],
        }
        for name, lists in replicas.items()
    }


def groups(addresses: list[str]) -> Json:
    found = {}
    for address in addresses:
        for group in ask(address, "ListGroups", 5, {})["groups"]:
            response = ask(address, "OffsetFetch", 7, {"groupId": group["groupId"], "topics": None})
            offsets = {
                # The client that committed these sent a C string's terminator, and hides it again.
                f"{topic['name']}:{one['partitionIndex']}": [
                    one["committedOffset"],
                    one["metadata"].removesuffix("\0"),
                ]
                for topic in response["topics"]
                for one in topic["partitions"]
            }
            found[group["groupId"]] = {"type": group["groupType"].upper(), "offsets": offsets}
    return found


def acls(address: str) -> list[str]:
    # 1 matches any value, and so does null.
    anything = {
        **dict.fromkeys(["resourceTypeFilter", "patternTypeFilter", "operation"], 1),
        **dict.fromkeys(["resourceNameFilter", "principalFilter", "hostFilter"]),
        "permissionType": 1,
    }
    return sorted(
        " ".join(
            [
                {2: "DENY", 3: "ALLOW"}[acl["permissionType"]],
                acl["principal"],
                acl["host"],
                ACL_OPERATIONS[acl["operation"]],
                ACL_RESOURCES[resource["resourceType"]],
                {3: "LITERAL", 4: "PREFIXED"}[resource["patternType"]],
                resource["resourceName"],
            ]
        )
        for resource in ask(address, "DescribeAcls", 3, anything)["resources"]
        for acl in resource["acls"]
    )


def users(address: str) -> Json:
    names = {1: "SCRAM_SHA_256", 2: "SCRAM_SHA_512"}
    return {
        user["user"]: sorted(
            f"{names[one['mechanism']]} {one['iterations']}" for one in user["credentialInfos"]
        )
        for user in ask(address, "DescribeUserScramCredentials", 0, {"users": None})["results"]
    }


def quotas(address: str) -> Json:
    return {
        ",".join(f"{part['entityType']}={part['entityName']}" for part in entry["entity"]): {
            quota["key"]: quota["value"] for quota in entry["values"]
        }
        for entry in ask(address, "DescribeClientQuotas", 1, {})["entries"]
    }


def check_state(addresses: list[str], state: Json) -> None:
    address = addresses[0]
    readers = {
        "cluster": lambda: metadata(address)["clusterId"],
        "broker settings": lambda: settings(address, BROKER, "1"),
        "group settings": lambda: settings(address, GROUP, "modern"),
        "groups": lambda: groups(addresses),
        "acls": lambda: acls(address),
        "users": lambda: users(address),
        "quotas": lambda: quotas(address),
        "topics": lambda: topics(address),
    }
    for part, expected in state.items():
        # Coordinators load, and high watermarks catch up, after the ready line.
        require(part, expected, readers[part])


def abort_open_transactions(addresses: list[str]) -> int:
    """Aborts each open transaction by fencing its producer. Returns how many there were."""
    count = 0
    for address in addresses:
        listed = ask(address, "ListTransactions", 0, {"stateFilters": ["Ongoing"]})
        for transaction in listed["transactionStates"]:
            request = {
                "transactionalId": transaction["transactionalId"],
                "transactionTimeoutMs": 1000,
            }
            fence = partial(ask, address, "InitProducerId", 1, request)
            require("fencing", set(), lambda fence=fence: errors(fence()))
            count += 1
    return count


def check_transactions(addresses: list[str], committed: list[list[int]]) -> None:
    """The open transaction hides what follows it. `committed` holds once it has been aborted."""
    partitions = [("ledger", index) for index in range(len(committed))]

    def visible() -> list[list[int]]:
        records = read(addresses[0], partitions, "read_committed")
        return [[record[0] for record in records[partition]] for partition in partitions]

    for before, after in zip(visible(), committed, strict=True):
        assert before != after and before == after[: len(before)], f"{before} is visible too early"
    require("open transactions", 1, lambda: abort_open_transactions(addresses))
    require("committed offsets of ledger", committed, visible)


def check_retry(address: str, batch: Json) -> None:
    """A retry of the producer's last batch gets its old offset, and no id is given out twice."""
    cluster = metadata(address)
    [topic] = [topic for topic in cluster["topics"] if topic["name"] == "once"]
    [leader] = [b for b in cluster["brokers"] if b["nodeId"] == topic["partitions"][0]["leaderId"]]
    producer = (batch["producer"], 0, batch["sequence"])
    records = wire.batch([b"retry"], timestamp=batch["time"], producer=producer)
    with wire.Connection(f"{leader['host']}:{leader['port']}") as connection:
        response = connection.ask(wire.PRODUCE, 3, wire.produce_body("once", 0, records))
        same("the retry's error and offset", (0, batch["offset"]), wire.read_produced(response))
        init = API("InitProducerId", 1)
        request = {"transactionalId": None}
        require("InitProducerId", set(), lambda: errors(init.ask(connection, request)))
        assert init.ask(connection, request)["producerId"] > max(batch["ids given"]), "id reused"


def check_login(node: Broker, login: Json) -> None:
    [address] = re.findall(r"SASL_PLAINTEXT://([\d.]+:\d+)", node.ready_line)
    client = AdminClient(
        {"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT", **login}
    )
    assert "orders" in client.list_topics(timeout=30).topics, "the user does not see her topic"


def share_offsets(address: str, group: str) -> Json | None:
    """The start offset and lag of each partition; None while the coordinator loads."""
    request = {"groups": [{"groupId": group, "topics": None}]}
    response = ask(address, "DescribeShareGroupOffsets", 1, request)
    if errors(response):
        return None
    return {
        str(one["partitionIndex"]): [one["startOffset"], one["lag"]]
        for topic in response["groups"][0]["topics"]
        for one in topic["partitions"]
    }


def check_deliveries(address: str, group: str, expected: list[list[int]]) -> None:
    """A new member gets these records, and then nothing is left."""
    found = []

    def is_done() -> bool:
        for message in member.poll(0.1):
            assert message.error() is None, message.error()
            found.append([message.partition(), message.offset(), message.delivery_count()])
        offsets = share_offsets(address, group)
        return offsets is not None and all(lag == 0 for _, lag in offsets.values())

    own = {"bootstrap.servers": address, "group.id": group, "fetch.wait.max.ms": 100}
    with ShareConsumer(own | confluent.QUIET) as member:
        member.subscribe(["jobs"])
        require(f"{group} has finished", True, is_done, seconds=60)
    same(f"deliveries to {group}", expected, sorted(found))


def check_shares(address: str, description: Json) -> None:
    state = description["state"]
    for name, records in state["records"].items():
        partition = partition_of(name)
        same(name, records, read(address, [partition], "read_uncommitted")[partition])
    for name, group in state["groups"].items():
        require(f"settings of {name}", group["settings"], partial(settings, address, GROUP, name))
        require(f"offsets of {name}", group["start, lag"], partial(share_offsets, address, name))
    with ThreadPoolExecutor() as pool:
        deliveries = description["deliveries"]
        list(pool.map(partial(check_deliveries, address), deliveries, deliveries.values()))


def check_node(nodes: list[Broker], addresses: list[str], description: Json) -> None:
    check_state(addresses, description["state"])
    if "committed" in description:
        check_transactions(addresses, description["committed"])
    check_retry(addresses[0], description["idempotent"])
    if "login" in description:
        check_login(nodes[0], description["login"])


def check_records(address: str, description: Json) -> None:
    expected = {partition_of(name): records for name, records in description["records"].items()}
    require("records", expected, lambda: read(address, list(expected), "read_committed"))


def group_offsets(address: str, group: str) -> Json:
    # Only its coordinator lists a group.
    brokers = [f"{one['host']}:{one['port']}" for one in metadata(address)["brokers"]]
    offsets = groups(brokers).get(group, {}).get("offsets", {})
    return {partition: offset for partition, (offset, _) in offsets.items()}


def billing_offsets(address: str) -> Json:
    return group_offsets(address, "billing")


def check_gaps(address: str, description: Json) -> None:
    """Each group reads all records from its offset on, wherever that lies beside a gap."""
    check_records(address, description)
    for group, offsets in description["groups"].items():
        require(f"offsets of {group}", offsets, partial(group_offsets, address, group))
        starts = {partition_of(name): offset for name, offset in offsets.items()}
        later = {
            partition_of(name): [one for one in description["records"][name] if one[0] >= offset]
            for name, offset in offsets.items()
        }
        same(f"records for {group}", later, read(address, list(starts), "read_committed", starts))
    consumer = Consumer({"bootstrap.servers": address, "group.id": "unused"})
    for name, (timestamp, offset) in description["times"].items():
        [found] = consumer.offsets_for_times([TopicPartition(*partition_of(name), timestamp)], 30)
        same(f"the offset of {name} at {timestamp}", offset, found.offset)
    consumer.close()


def check_no_new_gap(address: str, ends: Json) -> None:
    """A gap is written together with the next record, so each partition gets one."""
    producer = Producer({"bootstrap.servers": address, **confluent.QUIET})
    reports = []
    for topic in metadata(address)["topics"]:
        for index in range(0 if topic["isInternal"] else len(topic["partitions"])):
            producer.produce(
                topic["name"], b"", b"new", index, on_delivery=lambda *report: reports.append(report)
            )
    assert producer.flush(60) == 0, "a partition takes no record"
    for error, message in reports:
        name = f"{message.topic()}:{message.partition()}"
        assert error is None, f"{name}: {error}"
        assert 0 <= message.offset() - ends.get(name, 0) < GAP, f"{name} is at {message.offset()}"


def check_orders(address: str, description: Json) -> None:
    check_records(address, description)
    require("offsets of billing", description["billing"], partial(billing_offsets, address))


def check_archive_restore(node: Broker, apus: str, description: Json, scratch: Path) -> None:
    """Empty nodes come back from the bucket as the release left it, each from a copy of its own."""

    def restore(name: str, *flags: str) -> None:
        own = {"log.dirs": str(scratch / name), "remote.storage.url": f"file://{name}-bucket"}
        with Broker(node.brokerd, scratch / f"{name}-log", node.overrides | own) as empty:
            command = [apus, "archive", "restore", "--execute", *flags, "-b", empty.address]
            subprocess.run(command, check=True)
            if flags:
                check_orders(empty.address, description)
                return
            check_records(empty.address, description)
            # Such a catalog cannot tell whether the group's output is archived, so it starts again.
            first = dict.fromkeys(description["billing"], 0)
            require("offsets of billing", first, partial(billing_offsets, empty.address))

    restore("plain")
    restore("offsets", "--keep-offsets")


def check_exact_restore(node: Broker, apus: str, description: Json, scratch: Path) -> None:
    """From 0.4.0 on, the bucket's catalog also brings back group offsets and retention."""
    own = {"log.dirs": str(scratch / "plain"), "remote.storage.url": "file://plain-bucket"}
    overrides = node.overrides | own
    # The default retention would delete the sample's records.
    del overrides["log.retention.ms"]
    with Broker(node.brokerd, scratch / "plain-log", overrides) as empty:
        subprocess.run([apus, "archive", "restore", "--execute", "-b", empty.address], check=True)
        check_orders(empty.address, description)
        same("retention.ms", "-1", settings(empty.address, TOPIC, "orders").get("retention.ms"))


def check_queries(apus: str, place: list[str], description: Json) -> None:
    """The persistent queries go on, first with their unread input and then with new input."""

    def sql(*words: str) -> str:
        command = [apus, "sql", *place, *words]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout

    def run_and_compare(answers: Json) -> None:
        assert answers, "the sample has no questions"
        sql("--run", "--until-end", *description["instance"])
        for question, rows in answers.items():
            same(question, rows, [json.loads(row) for row in sql("--json", question).splitlines()])

    run_and_compare(description["before"])
    sql(description["more"])
    run_and_compare(description["after"])


def includes(found: Any, expected: Any) -> bool:
    """Whether the two are equal, except that objects may have gained keys."""
    if isinstance(expected, dict) and isinstance(found, dict):
        return all(key in found and includes(found[key], value) for key, value in expected.items())
    if isinstance(expected, list) and isinstance(found, list):
        return len(found) == len(expected) and all(map(includes, found, expected))
    return found == expected


def check_schemas(node: Broker, description: Json, scratch: Path) -> None:
    settings = dict(line.split("=", 1) for line in description["gateway"])
    program = gateway.beside(node.brokerd)
    with gateway.Gateway(program, scratch / "gateway-log", node.address, settings) as registry:
        calls = [("GET", path, None, expected) for path, expected in description["get"].items()]
        for method, path, body, expected in calls + [("POST", *one) for one in description["post"]]:
            status, found = gateway.call(registry.address, method, path, body)
            if status != 200:
                found = {"status": status}
            assert includes(found, expected), f"{method} {path}: {found}, expected {expected}"
        schema = {"schema": gateway.avro_record("New")}
        status, found = gateway.call(registry.address, "POST", "/subjects/new/versions", schema)
        assert status == 200 and found["id"] > description["highest id"], f"a new schema: {found}"


def check(brokerd: str, apus: str, path: Path, scratch: Path, variant: str | None = None) -> None:
    description = json.loads(path.read_text())
    with tarfile.open(path.with_suffix(".tar.xz")) as archive:
        archive.extractall(scratch, filter="data")
    # A sample's bucket has a relative path.
    os.chdir(scratch)
    if description.get("kind") == "tiered":
        for name in ("plain", "offsets"):
            shutil.copytree("bucket", f"{name}-bucket")
    if description.get("kind") == "store":
        check_queries(apus, ["--store", "store"], description)
        return
    if description.get("kind") == "connect_store":
        stored_connectors.check_store(apus, description)
        return
    if variant:
        shutil.rmtree({"without-state": "state", "restored": "node"}[variant])
    nodes = []
    for name, lines in description["nodes"].items():
        overrides = dict(line.split("=", 1) for line in lines)
        overrides |= {"log.dirs": str(scratch / name), "log.cleaner.enable": "false"}
        # A sample's open transaction must stay open, however old it gets.
        overrides["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "2147483647"
        nodes.append(Broker(brokerd, scratch / f"{name}-log", overrides))
    try:
        # No node of a cluster is ready until a majority runs.
        with ThreadPoolExecutor(len(nodes)) as pool:
            addresses = [node.address for node in pool.map(Broker.start, nodes)]
        match description.get("kind"):
            case "share":
                check_shares(addresses[0], description)
            case "backup":
                restore = [apus, "restore", scratch / "backup", "--bootstrap-server", addresses[0]]
                subprocess.run(restore, check=True)
                check_state(addresses, description["state"])
            case "kept":
                restore = [apus, "restore", "backup", "--topic", "orders", "-b", addresses[0]]
                subprocess.run(restore, check=True)
                check_orders(addresses[0], description)
            case "nodes" | "tiered" as kind:
                same("cluster", description["cluster"], metadata(addresses[0])["clusterId"])
                check_orders(addresses[0], description)
                if kind == "tiered":
                    is_old = path.name.startswith("f39e622f")
                    check_restore = check_archive_restore if is_old else check_exact_restore
                    check_restore(nodes[0], apus, description, scratch)
            case "sql":
                if variant == "restored":
                    subprocess.run([apus, "restore", "backup", "-b", addresses[0]], check=True)
                check_queries(apus, ["-b", addresses[0]], description)
            case "schemas":
                check_schemas(nodes[0], description, scratch)
            case "gap":
                check_gaps(addresses[0], description)
            case "connect":
                read_values = partial(values, addresses[0])
                stored_connectors.check_node(nodes[0], apus, description, read_values)
            case _:
                check_node(nodes, addresses, description)
        check_no_new_gap(addresses[0], description.get("ends", {}))
    finally:
        for node in nodes:
            node.__exit__()


if __name__ == "__main__":
    brokerd, apus, path, scratch = (Path(argument).absolute() for argument in sys.argv[1:5])
    check(str(brokerd), str(apus), path, scratch, *sys.argv[5:])

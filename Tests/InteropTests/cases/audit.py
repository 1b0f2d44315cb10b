"""Audit events of real nodes: forwarded requests, the topic's outage, floods, and the gateway."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import secure
from broker import Broker
from clients.apus import Apus
from confluent_kafka import KafkaException
from confluent_kafka.admin import AclOperation, AdminClient, NewTopic, ResourceType
from gateway import Gateway, avro_record, beside, call
from harness import Context, case, require

from cases.security import allow

TOPIC = "__apus_audit"
WITH_TOPIC = {"audit.topic.enable": "true"}


def logged(*processes: Broker) -> list[dict[str, Any]]:
    text = "".join(process.log_text() for process in processes)
    return [json.loads(line) for line in re.findall(r"^\S+ info audit (.*)\n", text, re.MULTILINE)]


def stored(apus: Apus, *options: str) -> list[dict[str, Any]]:
    try:
        return [json.loads(line) for line in apus.run("audit", "--json", *options).splitlines()]
    except AssertionError as error:
        if f"has no {TOPIC}" not in str(error):
            raise
        return []


def names(events: list[dict[str, Any]]) -> list[str]:
    return sorted(event["changes"][0]["name"] for event in events)


def login_file(path: Path, user: str) -> str:
    settings = secure.librdkafka("", "PLAIN", user=user)
    path.write_text("".join(f"{k}={v}\n" for k, v in settings.items() if k.startswith(("sasl", "security", "ssl"))))
    return str(path)


@case("audit: a change at any of three secured nodes leaves one event", own_process=True)
def forwarded(context: Context) -> None:
    with context.own_cluster(secure.CLOSED_NODE | WITH_TOPIC) as cluster:
        operator = AdminClient(secure.librdkafka(cluster.bootstrap, "PLAIN", user="node"))
        require("brokers", 3, lambda: len(operator.list_topics(timeout=30).brokers))
        allow(operator, "alice", AclOperation.CREATE, ResourceType.TOPIC, "*")
        require("events", 1, lambda: len(logged(*cluster.nodes)))
        for number, node in enumerate(cluster.nodes, 1):
            # A broker names itself as the controller, so this client sends its request there.
            alice = AdminClient(secure.librdkafka(node.address, "PLAIN"))
            require("rights", True, lambda alice=alice: can_create(alice))
            alice.create_topics([NewTopic(f"t{number}", 1, 1)])[f"t{number}"].result(30)

        apus = Apus(context.apus, cluster.bootstrap)
        options = ("--user", "alice", "-F", login_file(cluster.directory / "node.properties", "node"))

        def made(events: list[dict[str, Any]]) -> list[dict[str, Any]]:
            return [e for e in events if e["request"] == "CreateTopics" and e["outcome"] != "denied"]

        require("events in the topic", ["t1", "t2", "t3"], lambda: names(made(stored(apus, *options))))
        events = made(logged(*cluster.nodes))
        assert names(events) == ["t1", "t2", "t3"], events
        assert {event["principal"] for event in events} == {"User:alice"}, events
        assert len({event["node"] for event in events}) > 1, events
        assert len(operator.list_topics(timeout=30).topics[TOPIC].partitions[0].replicas) == 3


def can_create(client: AdminClient) -> bool:
    try:
        client.create_topics([NewTopic("trial", 1, 1)], validate_only=True)["trial"].result(30)
    except KafkaException:
        return False
    return True


@case("audit: requests go on while the topic has no leader, and their events follow", own_process=True)
def outage(context: Context) -> None:
    with context.own_cluster(WITH_TOPIC | {"offsets.topic.replication.factor": 1}) as cluster:
        apus = Apus(context.apus, cluster.bootstrap)
        apus.run("topic", "create", "before")
        require("the first event", ["before"], lambda: names(stored(apus)))
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        leader = cluster.nodes[admin.list_topics(timeout=30).topics[TOPIC].partitions[0].leader - 1]
        leader.stop()
        others = [node for node in cluster.nodes if node is not leader]
        for number, node in enumerate(others):
            Apus(context.apus, node.address).run("topic", "create", f"during-{number}", "--replicas", "1")
        require("events in the logs", 3, lambda: len(logged(*cluster.nodes)))
        leader.start()
        apus.run("cluster", "--wait-healthy", "--timeout", "50s")
        require("events in the topic", ["before", "during-0", "during-1"], lambda: names(stored(apus)))


@case("audit: a flood of denied requests is counted, and the log level hides no event", own_process=True)
def flood(context: Context) -> None:
    settings = secure.AUTHORIZER | WITH_TOPIC | {"allow.everyone.if.no.acl.found": "true"}
    with context.own_broker(settings) as broker:
        apus = Apus(context.apus, broker.address)
        admin = AdminClient({"bootstrap.servers": broker.address, "log_level": 0})
        apus.run("topic", "create", "orders")
        allow(admin, "bob", AclOperation.ALL, ResourceType.TOPIC, "orders")
        allow(admin, "bob", AclOperation.ALL, ResourceType.GROUP, "billing")
        for _ in range(300):
            assert admin.delete_consumer_groups(["billing"])["billing"].exception(30)
        broker.stop()
        denied = [event for event in logged(broker) if event["outcome"] == "denied"]
        assert [event["count"] for event in denied] == [1, 299], denied
        broker.start()
        assert stored(apus, "--denied") == denied

        level = ["--entity-type", "broker-loggers", "--entity-name", "1", "--add-config", "root=FATAL"]
        apus.run("kafka-configs.sh", "--alter", *level)
        apus.run("topic", "create", "hidden")
        require("the last event", ["hidden"], lambda: names(logged(broker)[-1:]))


@case("audit: changes of schemas and connectors reach the topic, and no settings", own_process=True)
def gateway(context: Context) -> None:
    with context.own_broker(WITH_TOPIC) as broker:
        settings = {"connect.listeners": "http://127.0.0.1:0", "connect.file.dirs": str(context.folder)}
        with Gateway(beside(context.brokerd), broker.directory / "gateway", broker.address, settings) as process:
            registry, connect = process.address, process.ready_line.split("connect=http://")[1].split()[0]
            schema = {"schema": avro_record("Order")}
            require("the registry", 200, lambda: call(registry, "GET", "/subjects")[0])
            require("connectors", 200, lambda: call(connect, "GET", "/connectors")[0])
            sink = {
                "connector.class": "FileStreamSink",
                "topics": "orders",
                "file": str(context.folder / "s3cret"),
                "confluent.topic.password": "s3cret",
            }
            for address, method, path, body in [
                (registry, "POST", "/subjects/orders-value/versions", schema),
                (registry, "POST", "/subjects/orders-value", schema),
                (registry, "POST", "/compatibility/subjects/orders-value/versions/1", schema),
                (registry, "PUT", "/config", {"compatibility": "none"}),
                (registry, "DELETE", "/subjects/orders-value/versions/1", None),
                (registry, "DELETE", "/subjects/missing", None),
                (connect, "POST", "/connectors", {"name": "copy", "config": sink}),
                (connect, "PUT", "/connectors/copy/pause", None),
                (connect, "DELETE", "/connectors/copy", None),
            ]:
                call(address, method, path, body, "application/json")
            process.stop()
            found = [" ".join(event["changes"][0].values()) for event in logged(process)]
            assert found == [
                "register subject orders-value id 1",
                "set registry config NONE",
                "delete subject orders-value version 1",
                "delete subject missing HTTP 404",
                "create connector copy",
                "pause connector copy",
                "delete connector copy",
            ], found
            assert "s3cret" not in json.dumps(logged(process))
            apus = Apus(context.apus, broker.address)
            reported = [event | {"via": "User:ANONYMOUS"} for event in logged(process)]
            require("events in the topic", reported, lambda: [event for event in stored(apus) if "via" in event])


@case("audit: the topic gives up a replica for a broker that leaves", own_process=True, full_only=True)
def shrinking(context: Context) -> None:
    with context.own_cluster(WITH_TOPIC) as cluster:
        apus = Apus(context.apus, cluster.bootstrap)
        apus.run("topic", "create", "orders", "--replicas", "2")
        admin = AdminClient({"bootstrap.servers": cluster.nodes[0].address, "log_level": 0})

        def replicas() -> list[int]:
            topic = admin.list_topics(timeout=30).topics.get(TOPIC)
            return sorted(topic.partitions[0].replicas) if topic else []

        require("replicas", [1, 2, 3], replicas)
        for words in ("feature upgrade kraft.version=1", "quorum remove 3"):
            require(words, True, lambda words=words: succeeds(apus, words))
        command = [context.apus, "broker", "decommission", "3", "-b", cluster.nodes[0].address]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as leaving:
            assert any("stop broker 3 now" in line for line in leaving.stdout), "it has not been drained"
            cluster.nodes.pop().stop()
            assert "decommissioned" in leaving.stdout.read()
        assert replicas() == [1, 2]
        apus.run("topic", "create", "later")
        require("a later event", True, lambda: "later" in names(stored(apus, "--topic", "later")))


def succeeds(apus: Apus, words: str) -> bool:
    command = [apus.executable, *words.split(), "-b", apus.address]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0

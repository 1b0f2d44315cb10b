"""Brokers with `zookeeper.connect`, at a real ZooKeeper. SimulationTests enumerates the faults."""

import atexit
import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import cache

from broker import Broker, BrokerError
from cluster import Cluster, free_ports
from harness import Context, case, require
from secure import STORES
from zookeeper import ZooKeeper

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"


@cache
def shared(context: Context) -> ZooKeeper:
    """Each case has a chroot of its own."""
    server = ZooKeeper(context.folder / "zookeeper").start()
    atexit.register(server.kill)
    return server


@cache
def nowhere() -> socket.socket:
    """Holds a port at which connections are refused."""
    holder = socket.socket()
    holder.bind(("127.0.0.1", 0))
    return holder


@contextmanager
def brokers(context: Context, chroot, ids=(1, 2, 3), settings=None):
    """They are not started. The first server that they are given is not there."""
    common = {"zookeeper.connect": f"127.0.0.1:{nowhere().getsockname()[1]},{shared(context).connect(chroot)}"}
    nodes = [
        Broker(context.brokerd, context.folder / f"{chroot[1:]}-{place}", {**common, "broker.id": id, **(settings or {})})
        for place, id in enumerate(ids)
    ]
    try:
        yield nodes
    finally:
        for node in nodes:
            node.__exit__()


def apus(context: Context, node, *arguments, text=None) -> str:
    command = [context.apus, *arguments, "-b", node.address]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout


def require_one_cluster(context: Context, chroot, nodes):
    """Each of them is listed, and a record is written to all and read back."""
    server = shared(context)
    require("listed brokers", len(nodes), lambda: len(server.children(f"{chroot}/brokers/ids")))
    cluster = json.loads(server.get(f"{chroot}/cluster/id"))["id"]
    assert all(f" cluster.id={cluster} " in node.ready_line for node in nodes), [n.ready_line for n in nodes]
    apus(context, nodes[0], "topic", "create", "t", "--replication-factor", str(len(nodes)))
    apus(context, nodes[0], "produce", "t", text="met\n")
    require_record(context, nodes[-1])


def require_record(context: Context, node):
    assert apus(context, node, "consume", "t", "--exactly", "1") == "met\n"


@case("zookeeper: three brokers form one cluster, whose founder and ZooKeeper are killed midway", own_process=True)
def killed_midway(context: Context):
    server = shared(context)
    with brokers(context, "/midway/kafka") as nodes, ThreadPoolExecutor(3) as pool:
        starts = [pool.submit(node.start) for node in nodes]
        require("brokers that wait", True, lambda: bool(server.children("/midway/kafka/apus/nodes")))
        server.kill()
        server.start()
        require("a record", True, lambda: bool(server.get("/midway/kafka/cluster/id")))
        place = json.loads(server.get("/midway/kafka/cluster/id"))["apus"]["founders"][0]["id"] - 1
        nodes[place].kill()
        with suppress(BrokerError):
            starts[place].result()
        # Its first start may have ended well.
        nodes[place].port = 0
        starts[place] = pool.submit(nodes[place].start)
        for start in starts:
            start.result()
        require_one_cluster(context, "/midway/kafka", nodes)

        def listed():
            broker = json.loads(server.get("/midway/kafka/brokers/ids/2") or "{}")
            controller = json.loads(server.get("/midway/kafka/controller") or "{}")
            return broker.get("endpoints"), broker.get("port"), controller.get("brokerid") in (1, 2, 3)

        require("what tools read", ([f"PLAINTEXT://{nodes[1].address}"], nodes[1].port, True), listed)

        # Every port was chosen by the system. ZooKeeper is where nobody listens.
        for node in nodes:
            node.kill()
            node.port = 0
            node.overrides["zookeeper.connect"] = f"127.0.0.1:{nowhere().getsockname()[1]}"
        Cluster.all_at_once(nodes, Broker.start)
        require_record(context, nodes[0])


@case("zookeeper: brokers without ids meet over SASL_SSL with SCRAM, and with ACLs", own_process=True)
def secured(context: Context):
    settings = {
        **STORES,
        "listeners": "PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_SSL",
        "inter.broker.listener.name": "INSIDE",
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-256",
        "listener.name.inside.scram-sha-256.sasl.jaas.config": f'{SCRAM} username="node" password="ours";',
        "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
        "min.insync.replicas": 2,
        "zookeeper.founding.delay.ms": 0,
    }
    with brokers(context, "/secured", (-1, -1, 7), settings) as (*nodes, stranger):
        Cluster.all_at_once(nodes, Broker.start)
        require_one_cluster(context, "/secured", nodes)
        assert shared(context).children("/secured/brokers/ids") == ["1001", "1002"]

        key = "listener.name.inside.scram-sha-256.sasl.jaas.config"
        stranger.overrides[key] = f'{SCRAM} username="node" password="guessed";'
        with ThreadPoolExecutor(1) as pool:
            start = pool.submit(stranger.start)
            try:
                require("a refused login", True, lambda: any("password is wrong" in n.log_text() for n in nodes))
            finally:
                stranger.kill()
            assert start.exception(), "a broker with the wrong password has joined"


@case("zookeeper: a broker whose controller port is taken uses another, and leaves when it stops", own_process=True)
def taken_port(context: Context):
    with brokers(context, "/taken", (1,), {"zookeeper.founding.delay.ms": 0}) as (node,):
        free = free_ports(800)
        node.port = next(port for port in free if port + 700 in free)
        port = node.port + 700
        with socket.create_server(("127.0.0.1", port)):
            node.start()
        assert f"port {port} is in use" in node.log_text(), node.tail()
        require("listed brokers", ["1"], lambda: shared(context).children("/taken/brokers/ids"))
        node.stop()
        require("listed brokers", [], lambda: shared(context).children("/taken/brokers/ids"), seconds=3)


@case("zookeeper: a Kafka cluster's state is left as it is", own_process=True)
def state_of_kafka(context: Context):
    server = shared(context)
    for path in ("/old", "/old/cluster"):
        server.create(path)
    server.create("/old/cluster/id", b'{"version":"1","id":"kafka"}')
    with brokers(context, "/old", (1,)) as (node,):
        with suppress(BrokerError):
            node.start()
        assert node.process.poll() == 1 and "docs/operating/migration.md" in node.log_text(), node.tail()
    assert server.children("/old") == ["cluster"]


@case("zookeeper: the image's scripts find a broker there", own_process=True)
def scripts(context: Context):
    def run(*arguments):
        return subprocess.run([context.apus, *arguments], capture_output=True, text=True, check=False)

    place = shared(context).connect("/scripts")
    assert "names no broker" in run("cub", "kafka-ready", "-z", place, "1", "1").stderr
    with brokers(context, "/scripts", ids=(1,), settings={"zookeeper.founding.delay.ms": 0}) as nodes:
        nodes[0].start()
        assert run("cub", "kafka-ready", "-z", place, "1", "60").returncode == 0
        assert run("kafka-topics", f"--zookeeper={place}", "--create", "--topic", "t").returncode == 0
        assert run("kafka-topics.sh", "--zookeeper", place, "--list", "--exclude-internal").stdout == "t\n"

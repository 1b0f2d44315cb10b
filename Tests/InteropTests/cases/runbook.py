"""The recovery procedures of docs/operating/runbook.md, with the commands taken from that page.

A case does what the prose says, such as stopping a node, and runs the section's `sh` blocks in order.
"""

import os
import re
import shutil
import subprocess
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from broker import Broker
from clients.apus import Apus
from cluster import Cluster, free_ports
from harness import Context, Skip, case, require

RUNBOOK = Path(__file__).resolve().parents[3] / "docs" / "operating" / "runbook.md"
RECORDS = [f"order {number}" for number in range(50)]
SETTINGS = {
    "controller.listener.names": "CONTROLLER",
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
    "broker.session.timeout.ms": 2000,
    "broker.heartbeat.interval.ms": 250,
    "log.segment.delete.delay.ms": 0,
}


def blocks(heading: str) -> list[str]:
    """The shell blocks between a heading and the next one."""
    text = RUNBOOK.read_text()
    section = re.search(
        rf"^#+ {re.escape(heading)}\n(.*?)(?=^##|\Z)", text, re.MULTILINE | re.DOTALL
    )
    if not section:
        raise AssertionError(f"the runbook has no section {heading!r}")
    return [
        textwrap.dedent(block) for block in re.findall(r"```sh\n(.*?) *```", section[1], re.DOTALL)
    ]


class Node(Broker):
    """A broker and controller that is started with a properties file, and never formatted."""

    def __init__(self, brokerd: str, directory: Path, number: int) -> None:
        super().__init__(brokerd, directory)
        self.number = number
        self.data = directory / "data"
        self.properties = directory / "server.properties"
        self.controller = ""
        self.wrapper: list[str] = []
        self.data.mkdir(parents=True)

    def command(self) -> list[str]:
        return [*self.wrapper, self.brokerd, str(self.properties)]

    def replace_disk(self) -> None:
        shutil.rmtree(self.data)
        self.data.mkdir()


class Site:
    """Three nodes, and an operator who types the runbook's commands."""

    def __init__(self, context: Context, directory: Path) -> None:
        self.context = context
        self.nodes = [Node(context.brokerd, directory / f"node-{n}", n) for n in (1, 2, 3)]
        self.ports = free_ports(8)
        self.configure(self.ports[0:3], self.ports[3:6])

    def configure(self, client_ports: list[int], controller_ports: list[int]) -> None:
        controllers = [f"127.0.0.1:{port}" for port in controller_ports]
        for node, port, controller in zip(self.nodes, client_ports, controllers):
            node.port, node.controller = port, controller
            settings = {
                "node.id": node.number,
                "listeners": f"PLAINTEXT://{node.address},CONTROLLER://{controller}",
                "controller.quorum.bootstrap.servers": ",".join(controllers),
                "log.dirs": node.data,
                **SETTINGS,
            }
            node.properties.write_text("".join(f"{k}={v}\n" for k, v in settings.items()))

    @property
    def apus(self) -> Apus:
        return Apus(self.context.apus, ",".join(n.address for n in self.nodes if n.running))

    def start(self, *nodes: Node) -> None:
        Cluster.all_at_once(nodes, Node.start)

    def run(self, block: str, on: Node) -> str:
        """Runs a block on a node's machine, with this site's paths and addresses for the examples."""
        examples = {
            "/etc/apus/server.properties": str(on.properties),
            "/var/lib/apus": str(on.data),
            "/backup": str(on.directory),
            **{f"10.0.0.{node.number}:9093": node.controller for node in self.nodes},
        }
        script = re.sub("|".join(map(re.escape, examples)), lambda m: examples[m[0]], block)
        script = re.sub(r"--timeout \w+", "--timeout 30s", script)
        programs = [shutil.which(name) or name for name in (self.context.apus, on.brokerd)]
        folders = [str(Path(program).absolute().parent) for program in programs]
        environment = {
            **os.environ,
            "PATH": os.pathsep.join([*folders, os.environ["PATH"]]),
            "KAFKA_BOOTSTRAP_SERVERS": self.apus.address,
        }
        done = subprocess.run(
            ["bash", "-euc", script],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
        )
        if done.returncode != 0:
            raise AssertionError(f"{block}ended with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def create_orders(self, *options: str) -> None:
        self.apus.run("topic", "create", "orders", "--partitions", "1", *options)
        self.apus.produce("orders", RECORDS)

    def orders(self) -> list[str]:
        return self.apus.run("consume", "orders").decode().splitlines()

    def require_whole(self, records: list[str] = RECORDS) -> None:
        """Every node votes under its present address and directory, and holds the records."""
        [quorum] = self.apus.objects("quorum", "status")
        voters = [(v["node"], v["address"], v["directory"]) for v in quorum["voters"]]
        expected = [(n.number, n.controller, directory_id(n)) for n in self.nodes]
        require("the voters", expected, lambda: voters, seconds=0)
        require("the records", records, self.orders)
        for node in self.nodes:
            stored = b"".join(log.read_bytes() for log in files(node).glob("orders-0/*.log"))
            missing = [record for record in records if record.encode() not in stored]
            if missing:
                raise AssertionError(f"node {node.number} lacks {len(missing)} records")


def files(node: Node) -> Path:
    """The node's log directory as its process sees it, which may have mounts of its own."""
    return Path(f"/proc/{node.process.pid}/root{node.data}")


def directory_id(node: Node) -> str:
    return re.findall(r"directory\.id=(.*)", (files(node) / "meta.properties").read_text())[0]


@contextmanager
def own_site(context: Context, name: str) -> Iterator[Site]:
    directory = (context.folder / f"runbook-{name}").resolve()
    site = Site(context, directory)
    try:
        yield site
    finally:
        for node in site.nodes:
            if node.running:
                node.kill()
    shutil.rmtree(directory)


@case("runbook: a node's disk is replaced", own_process=True)
def replace_disk(context):
    restore_vote, await_vote = blocks("A controller lost its disk")
    [wait] = blocks("Replace a disk")
    with own_site(context, "disk") as site:
        site.start(*site.nodes)
        site.create_orders()
        third = site.nodes[2]
        third.stop()
        third.replace_disk()
        third.start()
        site.run(restore_vote, on=third)
        site.run(await_vote, on=third)
        site.run(wait, on=third)
        site.require_whole()


@case("runbook: backups are restored at new addresses", own_process=True)
def restore_elsewhere(context):
    back_up, restore = blocks("Back up and restore")
    [wait] = blocks("Move to new addresses")
    with own_site(context, "backup") as site:
        site.start(*site.nodes)
        site.create_orders()
        Cluster.all_at_once(site.nodes, Node.stop)
        for node in site.nodes:
            site.run(back_up, on=node)
            node.replace_disk()
            site.run(restore, on=node)
        # Each controller moves, and node 1 to where node 2 was.
        ports = site.ports
        site.configure([ports[1], ports[2], ports[0]], [ports[4], ports[6], ports[7]])
        site.start(*site.nodes)
        site.run(wait, on=site.nodes[0])
        site.require_whole()


@case("runbook: one controller is left of three", own_process=True)
def lost_majority(context):
    inspect, recover, elect, add_voters = blocks("Most controllers lost their disks")
    with own_site(context, "majority") as site:
        site.start(*site.nodes)
        site.create_orders()
        survivor, *lost = site.nodes
        require("the survivor's replica", True, lambda: (survivor.data / "orders-0").exists())
        for node in lost:
            node.process.kill()
        for node in lost:
            node.kill()
            node.replace_disk()
        survivor.stop()
        report = site.run(inspect, on=survivor)
        if "voters: 1, 2, 3" not in report or "Nothing was changed" not in report:
            raise AssertionError(f"the report is {report}")
        site.run(recover, on=survivor)
        survivor.start()
        require(
            "the brokers",
            ["active", "fenced", "fenced"],
            lambda: [broker["state"] for broker in site.apus.objects("broker", "list")],
        )
        site.run(elect, on=survivor)
        site.start(*lost)
        site.run(add_voters, on=survivor)
        site.require_whole()


@case("runbook: an unclean election brings a partition back", own_process=True)
def unclean_election(context):
    with own_site(context, "unclean") as site:
        site.start(*site.nodes)
        site.create_orders("--replicas", "2", "--config", "min.insync.replicas=1")

        [topic] = site.apus.objects("topic", "describe", "orders")
        leader, follower = (site.nodes[n - 1] for n in topic["partitions"][0]["replicas"])
        follower.stop()
        site.apus.produce("orders", ["only on the leader"])
        leader.kill()
        follower.start()
        require(
            "the lost broker",
            "fenced",
            lambda: site.apus.objects("broker", "list")[leader.number - 1]["state"],
        )
        [topic] = site.apus.objects("topic", "describe", "orders", code=1)
        require("the leader", None, lambda: topic["partitions"][0]["leader"], seconds=0)
        for block in blocks("A partition is offline"):
            site.run(block, on=follower)
        site.apus.produce("orders", ["afterwards"])
        require("the records", [*RECORDS, "afterwards"], site.orders)


@case("runbook: a full disk gets room again", own_process=True)
def full_disk(context):
    if subprocess.run(["unshare", "--map-root-user", "--mount", "true"], check=False).returncode:
        raise Skip("no mount namespace for a small disk")
    [make_room] = blocks("A disk is full")
    with own_site(context, "full") as site:
        third = site.nodes[2]
        mount = 'mount -t tmpfs -o size=64m tmpfs "$0" && exec "$@"'
        third.wrapper = [
            "unshare",
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            mount,
            str(third.data),
        ]
        site.start(*site.nodes)
        site.create_orders()
        site.apus.run("topic", "create", "old-logs", "--partitions", "1")
        site.apus.produce("old-logs", ["x" * 100_000] * 100)
        with open(files(third) / "ballast", "wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, shutil.disk_usage(files(third)).free)
        more = [f"while the disk is full {number} {'x' * 5000}" for number in range(10)]
        site.apus.produce("orders", more)
        site.apus.run("cluster", code=1)
        site.run(make_room, on=third)
        site.require_whole([*RECORDS, *more])

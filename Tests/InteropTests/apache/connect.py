"""Two workers of Kafka Connect copy a file into a topic and on into a file, while they and the nodes are killed."""

from contextlib import suppress
from itertools import count
from pathlib import Path

import httpx
from clients.confluent import Confluent
from cluster import free_ports
from harness import case, require
from loads import PATIENCE, Load, Loads

from apache.distribution import FEW_PARTITIONS, KafkaContext, Script, write_properties

TEXT = "org.apache.kafka.connect.storage.StringConverter"
#: Also of MirrorMaker 2.
WORKER = {
    "exactly.once.source.support": "enabled",
    "offset.storage.partitions": 3,
    "status.storage.partitions": 3,
    "offset.flush.interval.ms": 1000,
    # The tasks of a killed worker move at once, and not after five minutes.
    "scheduled.rebalance.max.delay.ms": 0,
    "plugin.discovery": "service_load",
}


def worker(context: KafkaContext, address: str, port: int) -> Script:
    directory = context.directory("worker")
    (plugin,) = context.home.glob("libs/connect-file-*.jar")
    settings = WORKER | {
        "bootstrap.servers": address,
        "group.id": "connect",
        "listeners": f"http://127.0.0.1:{port}",
        "plugin.path": plugin,
        "key.converter": TEXT,
        "value.converter": TEXT,
        "consumer.isolation.level": "read_committed",
        "consumer.session.timeout.ms": 10_000,
        **{f"{kind}.storage.topic": f"connect-{kind}" for kind in ("config", "offset", "status")},
    }
    file = write_properties(directory / "worker.properties", settings)
    return context.script(directory, "connect-distributed.sh", file)


def ask(port: int, path: str, body: dict[str, str] | None = None) -> dict | None:
    """None while the worker starts or its group rebalances."""
    with suppress(httpx.TransportError):
        url = f"http://127.0.0.1:{port}/{path}"
        answer = httpx.request("PUT" if body else "GET", url, json=body, timeout=30, trust_env=False)
        assert answer.status_code != 400, answer.text
        if answer.is_success:
            return answer.json()
    return None


def owner(port: int, connector: str) -> int | None:
    """The port of the worker that runs the connector's task."""
    for task in (ask(port, f"connectors/{connector}/status") or {}).get("tasks", []):
        assert task["state"] != "FAILED", f"{connector}: {task['trace']}"
        if task["state"] == "RUNNING":
            return int(task["worker_id"].rpartition(":")[2])
    return None


def append_lines(file: Path) -> Load:
    for step in count():
        with file.open("a") as lines:
            lines.writelines(f"line {number} of {step}\n" for number in range(20))
        yield True


def distinct_lines(file: Path) -> list[str]:
    """A sink may write again what it had not committed."""
    return list(dict.fromkeys(file.read_text().splitlines()))


def watch_copy(source: Path, sink: Path) -> Load:
    while True:
        target = len(distinct_lines(source))
        while len(distinct_lines(sink)) <= target:
            yield False
        yield True


@case("connect: a source is exactly once and a sink loses nothing through kills", seconds=900)
def copy_through_kills(context: KafkaContext) -> None:
    directory = context.directory("files")
    files = {name: directory / name for name in ("source", "sink")}
    for file in files.values():
        file.touch()
    connectors = {
        "source": {"topic": "lines", "exactly.once.support": "required"},
        "sink": {"topics": "lines"},
    }
    with context.own_cluster(FEW_PARTITIONS) as cluster, Loads(cluster.bootstrap) as loads:
        ports = free_ports(2)
        workers = {port: worker(context, cluster.bootstrap, port) for port in ports}

        def require_workers() -> None:
            for port, process in workers.items():

                def is_up(port: int = port, process: Script = process) -> bool:
                    process.require_alive()
                    return ask(port, "health") is not None

                require("a worker is healthy", True, is_up, PATIENCE)

        def require_owner(name: str) -> int:
            found = None

            def is_running() -> bool:
                nonlocal found
                return (found := owner(ports[0], name)) is not None

            require(f"the {name}'s task runs", True, is_running, PATIENCE)
            return found

        with workers[ports[0]], workers[ports[1]]:
            require_workers()
            # One is sent to each worker, so one of them must pass it on to the leader.
            for port, (name, settings) in zip(ports, connectors.items(), strict=True):
                body = settings | {"connector.class": f"FileStream{name.title()}", "file": str(files[name])}
                path = f"connectors/{name}/config"
                require(f"the {name} is taken", True, lambda: bool(ask(port, path, body)), PATIENCE)  # noqa: B023
            loads.start({"lines": append_lines(files["source"]), "copy": watch_copy(*files.values())})
            loads.require_progress()
            for name in connectors:
                killed = workers[require_owner(name)]
                killed.kill()
                loads.require_progress()
                killed.start()
                require_workers()
            for node in cluster.nodes:
                node.restart_after_kill()
                loads.require_progress()
            # Now only the topics know the connectors and how far they are.
            for process in workers.values():
                process.kill()
            for process in workers.values():
                process.start()
            require_workers()
            loads.require_progress()
            loads.stop(set(loads.threads))
            lines = files["source"].read_text().splitlines()
            require("the sink's last line", lines[-1], lambda: distinct_lines(files["sink"])[-1], PATIENCE)
            for name in connectors:
                require_owner(name)
        stored = [record.value.decode() for record in Confluent().consume(cluster.bootstrap, "lines", 0)]
        assert stored == lines, f"the topic's {len(stored)} records are not the file's {len(lines)} lines"
        assert distinct_lines(files["sink"]) == lines, "the sink's lines are not the source's"

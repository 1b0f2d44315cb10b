#!/usr/bin/env python3
"""Other people's programs go through accidents, and the result is printed as a table in Markdown.

Each column is an accident that happens to nodes of its own, while the programs of all rows run. Each program runs in
several groups, one for each `Role`. A cell passes if all of them end with the right result and no step by hand. The
run fails for any other outcome that known_failures.py does not list.
"""

import argparse
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path

import disks
import java_clients
import machines
import programs
from broker import Broker, BrokerError
from clients.admin import confluent_admin
from cluster import Cluster
from confluent_kafka import KafkaException
from harness import reason, require
from known_failures import KnownFailure, known_failure
from programs import Role, Row
from scene import TOPIC, Scene

#: Seconds in which a running client finds a restarted node: librdkafka waits up to 10 between two tries.
RECONNECT = 15


def stop_those_that_return(scene: Scene) -> None:
    scene.stop([reader for reader in scene.readers if reader.role is not Role.STAYS])


def one_at_a_time(scene: Scene, take_down: Callable[[Broker], None]) -> None:
    """Each node has its turn, so each leader, each coordinator and the active controller goes."""
    stop_those_that_return(scene)
    for node in scene.nodes:
        take_down(node)
        scene.catch_up(f"without {node.name}", scene.write())
        node.brokerd = scene.options.brokerd
        node.start()
        scene.wait_healthy()
    scene.write()
    scene.require_log(scene.written)
    scene.go_on(scene.written)


def kill(scene: Scene) -> None:
    one_at_a_time(scene, Broker.kill)


def rolling_restart(scene: Scene) -> None:
    one_at_a_time(scene, Broker.stop)


def power_cut(scene: Scene) -> None:
    """A topic that has opted out of syncs loses records here, and must get no gap either."""
    scene.create("unsynced", "--config acknowledge.after.flush=false")
    scene.apus("produce unsynced", "first\n")
    # Files that have never reached the disk would make the cut too easy to notice.
    for node in scene.nodes:
        subprocess.run(["sync", "--file-system", node.directory / "data"], check=True)
    scene.catch_up("before the cut", scene.write())
    stop_those_that_return(scene)
    scene.write()
    scene.apus("produce unsynced", "second\n")
    disks.cut_power(scene.nodes)
    Cluster.all_at_once(scene.nodes, Broker.start)
    scene.wait_healthy()
    scene.log("the power is back")
    # Clients give no sign of having seen the log as it is now, and the next record would change it.
    seen = time.monotonic() + RECONNECT
    scene.require_log(scene.written)
    scene.require_log(None, "unsynced")
    scene.apus("produce unsynced", "third\n")
    scene.require_log(None, "unsynced")
    time.sleep(max(0, seen - time.monotonic()))
    scene.catch_up("with no new record", scene.written)
    scene.write()
    scene.write()
    scene.require_log(scene.written)
    scene.go_on(scene.written)


def retention(scene: Scene) -> None:
    """Retention deletes ten records that the stopped programs have not read."""
    stop_those_that_return(scene)
    scene.catch_up("before retention", scene.write())
    scene.apus(f"config set --topic {TOPIC} retention.ms=1h")
    require("the records that retention leaves", [], scene.values, scene.patience)
    scene.go_on(scene.write(hours_ago=0))


def created_again(scene: Scene) -> None:
    """The new topic stays shorter than the old one. Otherwise no client could tell that its position is wrong."""
    scene.catch_up("before the deletion", scene.write())
    stop_those_that_return(scene)
    scene.apus(f"topic delete {TOPIC} --execute")
    scene.create_input()
    scene.wait_healthy()
    scene.go_on(scene.write())


def restore(scene: Scene) -> None:
    """A backup goes into an empty cluster, with all programs stopped. The input's start is gone, so its offsets change."""
    scene.catch_up("before the backup", scene.write())
    scene.stop(list(scene.readers))
    scene.write()
    scene.apus(f"topic delete-records {TOPIC} --before 10 --execute")
    scene.apus(f"backup {scene.directory}/backup")
    for node in scene.nodes:
        node.kill()
        shutil.rmtree(node.directory / "data")
    scene.start_empty()
    scene.apus(f"restore {scene.directory}/backup")
    scene.write()
    scene.require_log(scene.written[10:])
    scene.go_on(scene.written)


def lost_disk(scene: Scene) -> None:
    """The input and the changelogs lose ten records that all have read. The groups' offsets survive."""
    lost, behind, _ = scene.nodes
    topics = " ".join(scene.apus("topic list --names").split())
    scene.apus(f"partition reassign {topics} --to 1,2 --replicas 2 --throttle 100000000 --execute")
    scene.wait_healthy()
    surviving = list(scene.written)
    behind.stop()
    scene.catch_up("with one replica", scene.write())
    stop_those_that_return(scene)
    disks.remove_disk(lost)
    scene.nodes = scene.nodes[1:]
    behind.start()
    admin = confluent_admin(scene.address)

    def leader() -> int | None:
        with suppress(KafkaException, KeyError):
            return admin.list_topics(TOPIC, 10).topics[TOPIC].partitions[0].leader
        return None

    require("the leader", -1, leader, scene.patience)
    scene.apus("partition elect --unclean --execute")
    scene.log("a replica that is behind is elected")
    scene.require_log(surviving)
    # Clients give no sign of having seen the log as it is now, and the next record would change it.
    time.sleep(RECONNECT)
    scene.check([reader for reader in scene.readers if reader.group == "quix-returns"], refusal)
    # The new records outnumber the lost ones.
    scene.go_on(scene.write() + scene.write())


def refusal(reader: programs.Reader) -> str:
    """Quix Streams must not start with a state that is ahead of its changelog. Only that is a known failure."""
    reader.start()
    return "starts with a state that is ahead" if reader.wait_stopped() else f"refuses to start: {reader.last_error()}"


@dataclass
class Column:
    title: str
    accident: Callable[[Scene], None]
    size: int = Cluster.SIZE
    settings: dict = field(default_factory=dict)
    has_disks: bool = False
    starts_old: bool = False
    #: How many acknowledged records the accident takes from each topic.
    loses: int = 0


COLUMNS = {
    "kill": Column("Kill", kill),
    "rolling-restart": Column("Rolling restart", rolling_restart),
    "power-cut": Column("Power cut", power_cut, has_disks=True),
    "single-power-cut": Column("Power cut of a single node", power_cut, size=1, has_disks=True),
    "retention": Column("Retention overtakes", retention, settings={"log.retention.check.interval.ms": 1000}),
    "created-again": Column("Topic created again", created_again),
    "restore": Column("Restore", restore),
    "upgrade": Column("Upgrade", rolling_restart, starts_old=True),
    "lost-disk": Column("Last in-sync disk lost", lost_disk, has_disks=True, loses=10),
}
#: What is wrong in one cell. A string is a failure that is not known.
Cell = list[KnownFailure | str]


def run_column(name: str, rows: list[Row], options: argparse.Namespace) -> dict[str, Cell]:
    column, cells = COLUMNS[name], {row.name: [] for row in rows}
    directory = Path(tempfile.mkdtemp(prefix=f"apus-{name}-"))
    print(f"{name}: data and logs, which are kept after a failure: {directory}", flush=True)
    with ExitStack() as stack:
        scene = Scene(options, directory, stack, column.loses)
        try:
            brokerd = options.old / "brokerd" if column.starts_old else options.brokerd
            scene.set_up(brokerd, column.size, column.settings, column.has_disks)
            scene.write()
            scene.readers = [row.kind(row, role, scene) for row in rows for role in row.kind.ROLES]
            for reader in scene.readers:
                reader.start()
                stack.callback(reader.kill)
            scene.catch_up("at first", scene.written)
            column.accident(scene)
        except (AssertionError, BrokerError, subprocess.SubprocessError) as error:
            for cell in cells.values():
                cell.append(f"the nodes have failed: {reason(error)}")
    for reader, text in scene.faults:
        fault = f"{reader.group} {text}"
        cells[reader.row.name].append(known_failure(name, fault) or fault)
    for row, cell in cells.items():
        print(f"FAILED  {name}, {row}: {'; '.join(unknown(cell))}" if unknown(cell) else f"ok  {name}, {row}", flush=True)
    if not options.keep and not any(map(unknown, cells.values())):
        shutil.rmtree(directory)
    return cells


def unknown(cell: Cell) -> list[str]:
    return [fault for fault in cell if isinstance(fault, str)]


def print_table(rows: list[Row], results: dict[str, dict[str, Cell]]) -> None:
    notes: list[str] = []

    def show(cell: Cell) -> str:
        if unknown(cell):
            return "**FAILED**"
        if not cell:
            return "passes"
        notes.extend(note for note in dict.fromkeys(fault.note for fault in cell) if note not in notes)
        numbers = ", ".join(map(str, sorted({notes.index(fault.note) + 1 for fault in cell})))
        return f"{'as on Kafka' if all(fault.is_as_on_kafka for fault in cell) else 'fails'} ({numbers})"

    print(f"\n| Program | {' | '.join(COLUMNS[name].title for name in results)} |")
    print("|---" * (len(results) + 1) + "|")
    for row in rows:
        print(f"| {row.title} | {' | '.join(show(cells[row.name]) for cells in results.values())} |")
    print("".join(f"\n{number}. {note}" for number, note in enumerate(notes, 1)) + "\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--environment", type=Path, help="it has others/requirements.txt installed; Java's rows need none")
    parser.add_argument("--old", type=Path, help="the folder of the last release's programs, for the upgrade")
    parser.add_argument("--column", action="append", choices=COLUMNS, help="default: all")
    parser.add_argument("--row", action="append", choices=programs.NAMES, help="default: all")
    parser.add_argument("--patience", type=int, default=300, help="seconds for anything that is waited for")
    parser.add_argument("--keep", action="store_true", help="keep data and logs also without a failure")
    options = parser.parse_args()
    names, row_names = list(dict.fromkeys(options.column or COLUMNS)), options.row or programs.NAMES
    if "upgrade" in names and not options.old:
        parser.error("the column upgrade needs --old")
    if set(row_names) - set(programs.JAVA_ROWS) and not options.environment:
        parser.error("these rows need --environment")
    # The network of our own reaches no registry.
    for major in (programs.JAVA_ROWS[name] for name in row_names if name in programs.JAVA_ROWS):
        java_clients.find_jars(major)
    if not (obstacle := disks.obstacle()):
        machines.enter()
    skipped = [name for name in names if obstacle and COLUMNS[name].has_disks]
    for name in skipped:
        print(f"skipped: the column {name}, because {obstacle}", flush=True)
    with tempfile.TemporaryDirectory(prefix="apus-classes-") as scratch:
        rows = programs.rows(row_names, options.environment and options.environment.absolute(), Path(scratch))
        results = {name: run_column(name, rows, options) for name in names if name not in skipped}
    if results:
        print_table(rows, results)
    failures = [bool(unknown(cell)) for cells in results.values() for cell in cells.values()]
    print(f"{failures.count(False)} passed, {failures.count(True)} failed, {len(skipped) * len(rows)} skipped")
    return int(any(failures))


if __name__ == "__main__":
    sys.exit(main())

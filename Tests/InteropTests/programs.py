"""The rows of accidents.py: other people's programs, how each is started, and what its right result is.

A method that checks something returns what is wrong, in words, or None.
"""

import enum
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import secure
from java_clients import JavaClient
from scene import TOPIC, USER, Scene

HERE = Path(__file__).resolve().parent


class Role(enum.Enum):
    #: It runs all the time.
    STAYS = "stays"
    #: It is stopped before the accident, and starts again when there are new records.
    RETURNS = "returns"
    #: The same without its files, so a framework must load its state from the changelog.
    MOVES = "moves"


@dataclass
class Row:
    name: str
    title: str
    kind: type["Reader"]
    #: What `kind` starts. For most, it gives the command for an address and a group.
    program: Callable[[str, str], list[str | Path]] | JavaClient


class Reader:
    """One program, alone in its group. It prints each value of the input, and commits."""

    ROLES = (Role.STAYS, Role.RETURNS)

    def __init__(self, row: Row, role: Role, scene: Scene) -> None:
        self.row, self.role, self.scene = row, role, scene
        self.group = f"{row.name}-{role.value}"
        self.directory = scene.directory / self.group
        self.is_stopped = False
        #: How often it had printed each value when it was stopped.
        self.before_stop = Counter()

    def command(self) -> list[str | Path]:
        return self.row.program(self.scene.address, self.group)

    def start(self) -> None:
        work = self.directory / "work"
        if self.role is Role.MOVES:
            shutil.rmtree(work, ignore_errors=True)
        work.mkdir(parents=True, exist_ok=True)
        with open(self.directory / "stdout.txt", "ab") as output, open(self.directory / "stderr.txt", "ab") as log:
            self.process = subprocess.Popen(self.command(), cwd=work, stdin=subprocess.DEVNULL, stdout=output, stderr=log)
        self.is_stopped = False

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def wait_stopped(self) -> str | None:
        try:
            self.process.wait(self.scene.patience)
        except subprocess.TimeoutExpired:
            return "does not stop"
        self.is_stopped = True
        self.before_stop = self.counted()
        return None

    def lines(self) -> list[list[str]]:
        return [line.split() for line in (self.directory / "stdout.txt").read_text().split("\n")[:-1] if line.strip()]

    def printed(self) -> list[list[str]]:
        return [words for words in self.lines() if words[0].startswith("record-")]

    def counted(self) -> Counter:
        return Counter(words[0] for words in self.printed())

    def last_error(self) -> str:
        lines = (self.directory / "stderr.txt").read_text(errors="replace").splitlines()
        return next((line[:300] for line in reversed(lines) if line[:1].strip()), "it has logged nothing")

    def mark(self) -> None:
        """Called when a wait for `lacks` begins."""

    def lacks(self, values: list[str]) -> str | None:
        return missing_from(self.counted(), values)

    def lags(self, end: int) -> str | None:
        return self.lag_of(self.group, end)

    def lag_of(self, group: str, end: int) -> str | None:
        offset = self.scene.committed(group)
        return None if offset == end else f"has committed {offset} of {end} in {group}"

    def before_return(self) -> str | None:
        return None

    def audit(self) -> str | None:
        """It had committed all that it had read when it was stopped, so it must not read that again."""
        counted = self.counted()
        repeated = [value for value, count in self.before_stop.items() if counted[value] > count]
        return f"has read {len(repeated)} committed records again, first {repeated[0]}" if repeated else None


def missing_from(found, values: list[str]) -> str | None:
    missing = [value for value in values if value not in found]
    return f"has not read {len(missing)} records, first {missing[0]}" if missing else None


class Framework(Reader):
    """It also prints a count that it keeps in its state, with a changelog."""

    ROLES = tuple(Role)

    def audit(self) -> str | None:
        """It may count a record twice, but must not forget its state."""
        count, least = int(self.printed()[-1][1]), len(self.counted()) - self.scene.lost_changes
        return f"has counted {count} of {least} records" if count < least else super().audit()


class Autoscaled(Reader):
    """A consumer that is scaled to zero. Its lag, the partition's end less its offset, must be what it has not read."""

    ROLES = (Role.RETURNS,)

    def before_return(self) -> str | None:
        offset = self.scene.committed(self.group)
        if offset is None:
            return "has no coordinator"
        lag, read = self.scene.end() - max(offset, 0), self.counted()
        unread = sum(value not in read for value in self.scene.in_topic)
        return None if lag == unread else f"has a lag of {lag} with {unread} unread records"


class Java(Reader):
    """The parts of others/java in one JVM. Each member reads the input, and the one that stays also has the workers."""

    WORKERS = ("Writer", "Copier", "Administrator")

    def __init__(self, row: Row, role: Role, scene: Scene) -> None:
        super().__init__(row, role, scene)
        self.committers = ["ClassicMember", "ConsumerMember"]
        self.members = self.committers + ["ShareMember"] * row.program.has_shares
        # A lost disk takes acknowledged records, after which their output has no right result.
        self.workers = self.WORKERS if role is Role.STAYS and not scene.lost_changes else ()
        if row.program.has_shares:
            scene.apus(f"config set --group {self.group}-ShareMember share.auto.offset.reset=earliest")
        if self.workers:
            scene.create(f"{self.group}-written")
            scene.create(f"{self.group}-copied")

    def command(self) -> list[str | Path]:
        login = [secure.AUTHORITY, USER, secure.PASSWORDS[USER]]
        return [*self.row.program.command, self.scene.secured_address, self.group, TOPIC, *login, *self.members, *self.workers]

    def reported(self, part: str) -> list[str]:
        return [words[0] for words in self.lines() if words[1:] == [part]]

    def mark(self) -> None:
        self.marks = {part: len(self.reported(part)) for part in self.workers}

    def lacks(self, values: list[str]) -> str | None:
        for part in self.members:
            if problem := missing_from(self.reported(part), values):
                return f"{problem}, in {part}"
        # The copier must get past all that was written at the mark. The others must finish what they began after it.
        for part in self.workers:
            if len(self.reported(part)) < self.marks["Writer" if part == "Copier" else part] + 2:
                return f"makes no progress in {part}"
        return None

    def lags(self, end: int) -> str | None:
        return next(filter(None, (self.lag_of(f"{self.group}-{part}", end) for part in self.committers)), None)

    def wait_stopped(self) -> str | None:
        problem = super().wait_stopped()
        return f"has failed while it stopped: {self.last_error()}" if self.process.returncode == 1 else problem

    def audit(self) -> str | None:
        """Each topic must have what was reported, once and in order. So no aborted copy is read, and none is missing."""
        if (problem := super().audit()) or not self.workers:
            return problem
        self.process.terminate()
        if problem := self.wait_stopped():
            return problem
        written, copied = self.reported("Writer"), self.reported("Copier")
        for name, reported in (("written", written), ("copied", copied)):
            if (found := self.scene.values(f"{self.group}-{name}")) != reported:
                return f"has {name} {len(reported)} records, and the topic's {len(found)} are not the same"
        return None if copied == written[: len(copied)] else "has skipped or repeated records in its copy"


def python_rows(environment: Path | None) -> list[Row]:
    """`environment` has the packages of others/requirements.txt."""
    python = f"{environment}/bin/python"

    def member(interpreter: str, client: str, *more: str) -> Callable:
        command = [interpreter, HERE / "clients/member.py", client]
        return lambda address, group: [*command, address, group, TOPIC, "range", *more]

    def script(name: str) -> Callable:
        return lambda address, group: [python, HERE / "others" / name, address, group, TOPIC]

    def kcat(address: str, group: str) -> list[str]:
        # Without -E, kcat ends when no broker is up.
        return ["kcat", "-uE", "-b", address, "-Xauto.offset.reset=earliest", "-G", group, TOPIC]

    return [
        Row("quix", "Quix Streams", Framework, script("quix_counter.py")),
        Row("faust", "Faust", Framework, script("faust_counter.py")),
        Row("faststream", "FastStream", Reader, script("faststream_reader.py")),
        Row("kafka-python-2", "kafka-python 2.0", Reader, member(python, "kafka-python")),
        # It stalls if a poll ends while it joins, and joining is slow while all these programs start.
        Row("kafka-python-3", "kafka-python 3.0", Reader, member(sys.executable, "kafka-python", "10000")),
        Row("confluent-kafka", "confluent-kafka", Reader, member(sys.executable, "confluent-kafka")),
        Row("aiokafka", "aiokafka", Reader, member(sys.executable, "aiokafka")),
        Row("kcat", "kcat", Reader, kcat),
        Row("lag", "An autoscaler's lag", Autoscaled, member(sys.executable, "confluent-kafka")),
    ]


JAVA_ROWS = {"java-3": 3, "java-4": 4}
NAMES = [*JAVA_ROWS, *(row.name for row in python_rows(None))]


def rows(names: list[str], environment: Path | None, scratch: Path) -> list[Row]:
    clients = {name: JavaClient(major, scratch / name) for name, major in JAVA_ROWS.items() if name in names}
    java = [Row(name, f"Java's client {client.version}", Java, client) for name, client in clients.items()]
    return java + [row for row in python_rows(environment) if row.name in names]

"""The programs of an Apache Kafka distribution, as processes of our own."""

import os
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path

from broker import Broker, BrokerError
from clients.admin import confluent_admin, settle
from confluent_kafka.admin import NewTopic
from harness import Context
from loads import PARTITIONS, PATIENCE

#: Kafka's scripts otherwise open a port for it, on all interfaces.
NO_JMX = {"KAFKA_JMX_OPTS": "-Dno.jmx"}
#: Small and quick to start, because several run beside a cluster.
JAVA = {
    "KAFKA_HEAP_OPTS": "-Xmx512m",
    "KAFKA_JVM_PERFORMANCE_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    **NO_JMX,
}
#: Of the nodes. Each of these partitions would only add to the time that a case takes.
FEW_PARTITIONS = {
    "default.replication.factor": 3,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
}


def write_properties(file: Path, settings: Mapping[str, object]) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return file


def create_topics(address: str, names: Iterable[str], config: dict[str, str] | None = None) -> None:
    admin = confluent_admin(address)
    settle(admin.create_topics([NewTopic(n, PARTITIONS, config=config or {}) for n in names]))


def require_no_faults(faults: Iterable[str]) -> None:
    found = list(faults)
    assert not found, "; ".join(found)


class KafkaContext(Context):
    """What these cases are given."""

    def __init__(self, home: Path, programs: Path, folder: Path) -> None:
        super().__init__(str(programs / "brokerd"), str(programs / "apus"), folder, short=False)
        self.home = home

    def directory(self, name: str) -> Path:
        return Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.folder))

    def script(self, directory: Path, name: str, *words: object, classes: str = "") -> "Script":
        return Script([str(self.home / "bin" / name), *map(str, words)], directory, classes)


class Script(Broker):
    """A script of bin/, which becomes the Java process. It has no ready line: wait for what it does."""

    def __init__(self, words: list[str], directory: Path, classes: str) -> None:
        super().__init__(words[0], directory)
        self.words = words
        self.environment = os.environ | JAVA | {"LOG_DIR": str(directory), "CLASSPATH": classes}

    def start(self) -> "Script":
        self.directory.mkdir(parents=True, exist_ok=True)
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment
            )
        return self

    def stop(self) -> None:
        """Java ends with 143 after SIGTERM, however cleanly."""
        self.require_alive()
        self.process.terminate()
        self.process.wait(PATIENCE)

    def require_alive(self) -> None:
        if not self.running:
            name = Path(self.words[0]).name
            raise BrokerError(f"{name} ended with {self.process.returncode}{self.tail()}")

    def run(self) -> None:
        """For a tool that ends by itself."""
        with self:
            if self.process.wait(PATIENCE) != 0:
                self.require_alive()

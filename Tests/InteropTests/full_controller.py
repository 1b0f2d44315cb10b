"""A fault for `chaos.py --machines`: the disk of the active controller fills, and stays full.

Meanwhile every producer must keep getting acknowledgements, and topics must be created and deleted.
"""

import time
from collections.abc import Sequence
from typing import Protocol

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from failover import quorum_leader
from faults import fill
from trial import Trial
from wire import Connection

#: Seconds that the disk stays full, and from then until it fills again.
FULL, BETWEEN = 30, 45
#: Seconds that a producer, or a change of metadata, may go without success.
LONGEST_PAUSE = 15
#: Their records need more than the rest of the metadata log's last page.
PARTITIONS = 50


class Load(Protocol):
    """A producer at work."""

    partition: int
    #: When it got its last acknowledgement.
    last: float


class FullController:
    """Call it between other faults. `faults` collects what went wrong, in words."""

    def __init__(self, trial: Trial, admin: AdminClient, loads: Sequence[Load]) -> None:
        self.trial, self.admin, self.loads = trial, admin, loads
        self.faults: list[str] = []
        self.due = 0.0
        self.topics = 0

    def __call__(self) -> None:
        now = time.monotonic()
        if now < self.due or now + FULL > self.trial.until:
            return
        cluster = self.trial.cluster
        node = cluster.nodes[self._active_controller() - 1]
        healthy = next(i for i, broker in enumerate(cluster.brokers, 1) if broker is not node)
        self.trial.log(f"fill the disk of {node.name}, the active controller, for {FULL} s")
        filler = fill(node)
        pauses = self._longest_pauses(healthy)
        filler.unlink()
        what, pause = max(pauses.items(), key=lambda item: item[1])
        self.trial.log(f"the longest pause meanwhile: {pause:.1f} s, of {what}")
        if pause > LONGEST_PAUSE:
            self.faults.append(f"{what} stood still for {pause:.1f} s while {node.name} was full")
        if not node.running:
            self.faults.append(f"{node.name} ended while its disk was full")
            node.start()
        self.due = time.monotonic() + BETWEEN

    def _active_controller(self) -> int:
        """Waits for an election that the last fault may have caused."""
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            with Connection(self.trial.cluster.brokers[0].address, seconds=60) as connection:
                if (leader := quorum_leader(connection)) > 0:
                    return int(leader)
            time.sleep(0.2)
        raise AssertionError("there is no active controller after 60 s")

    def _longest_pauses(self, broker: int) -> dict[str, float]:
        """Changes metadata for `FULL` seconds. Returns how long each writer stood still at most."""
        begun = changed = time.monotonic()
        pauses: dict[str, float] = {}
        while time.monotonic() < begun + FULL:
            self.topics += 1
            name = f"while-full-{self.topics}"
            topic = NewTopic(name, PARTITIONS, replica_assignment=[[broker]] * PARTITIONS)
            creation = self.admin.create_topics([topic], request_timeout=5)[name]
            while True:
                time.sleep(1)
                lasts = {f"partition {load.partition}": load.last for load in self.loads}
                for what, last in (lasts | {"metadata": changed}).items():
                    pauses[what] = max(pauses.get(what, 0), time.monotonic() - max(last, begun))
                if creation.done():
                    break
            try:
                creation.result()
                changed = time.monotonic()
                self.admin.delete_topics([name], request_timeout=5)[name].result()
            except KafkaException as error:
                self.trial.log(f"{name}: {error}")
        return pauses

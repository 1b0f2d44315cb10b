#!/usr/bin/env python3
"""A share group works off a topic while its workers and the brokers are killed: no record is lost.

Four workers share three partitions. Every few seconds a node is killed or stopped, and a worker is killed or hangs. At
the end the lag is 0, every record was accepted or has a dead letter, and none was fetched after its acceptance was
confirmed. Nodes are not paused or cut off: a replaced leader delivers from memory until it learns of that, as Kafka's does.
"""

import json
import random
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any

from clients import share
from clients.admin import confluent_admin, settle
from confluent_kafka.admin import NewTopic
from feeding import Feeding
from harness import require
from pipeline import Pipeline
from transactions_chaos import WORKERS, disturb_workers
from trial import Trial, parser

PARTITIONS = 3
GROUP, TOPIC, DEAD_LETTERS = "workers", "jobs", "dlq.jobs"
SETTINGS = share.BROKER_SETTINGS | {
    # A partition whose workers were all killed waits until their sessions end.
    "group.share.min.session.timeout.ms": 6000,
    "group.share.session.timeout.ms": 6000,
    "share.coordinator.snapshot.update.records.per.snapshot": 50,
    "share.coordinator.state.topic.prune.interval.ms": 5000,
}
GROUP_SETTINGS = {
    "share.record.lock.duration.ms": 4000,
    "errors.deadletterqueue.topic.name": DEAD_LETTERS,
}
#: A partition and an offset.
Place = tuple[int, int]


class Workers(Pipeline):
    """Processes of `clients/share_worker.py`."""

    def __init__(self, address: str, journals: Path, log: IO[bytes]) -> None:
        self.journals = journals
        super().__init__(address, TOPIC, None, PARTITIONS, WORKERS, log)

    def start(self, number: int) -> subprocess.Popen[bytes]:
        words = ["-m", "clients.share_worker", self.address, GROUP, TOPIC, self.journals]
        return subprocess.Popen(
            [sys.executable, *words], stderr=self.log, cwd=Path(__file__).parent
        )


def entries(journals: Path) -> Iterator[dict[str, Any]]:
    """Without the unfinished last line of a killed worker."""
    for path in journals.iterdir():
        yield from map(json.loads, path.read_text().split("\n")[:-1])


def audit(values: list[str], journal: list[dict[str, Any]], lettered: set[Place]) -> list[str]:
    """What is wrong, in words. `values` are those of `Feeding`."""
    sent = {(n % PARTITIONS, n // PARTITIONS): value for n, value in enumerate(values)}
    confirmed: dict[Place, float] = {}
    for entry in journal:
        for place in map(tuple, entry.get("confirmed", ())):
            confirmed[place] = min(entry["by"], confirmed.get(place, entry["by"]))
    accepted, again, changed = set(), set(), set()
    for entry in journal:
        for partition, offset, value, decision in entry.get("delivered", ()):
            place = (partition, offset)
            if decision == "ACCEPT":
                accepted.add(place)
            if place in confirmed and confirmed[place] < entry["after"]:
                again.add(place)
            if value != sent.get(place):
                changed.add(place)
    faults = {
        "were not accepted and have no dead letter": sent.keys() - accepted - lettered,
        "came again after their acceptance was confirmed": again,
        "came with another value than was sent": changed,
    }
    return [
        f"{len(found)} records {what}, such as {min(found)}"
        for what, found in faults.items()
        if found
    ]


def try_out(trial: Trial) -> list[str]:
    address, options = trial.cluster.bootstrap, trial.options
    admin = confluent_admin(address)
    settle(
        admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3, config={"min.insync.replicas": "2"})])
    )
    share.create_dead_letter_topic(address, DEAD_LETTERS, replicas=3)
    share.configure(trial.cluster.brokers[0].address, GROUP, GROUP_SETTINGS)

    journals = trial.directory / "journals"
    journals.mkdir()
    feeding = Feeding(address, TOPIC, PARTITIONS)
    with (
        open(trial.directory / "workers.txt", "wb") as log,
        Workers(address, journals, log) as workers,
    ):
        rng = random.Random(f"workers {options.seed}")
        arguments = (workers, rng, trial.until, options.every, trial.log)
        disturbing = threading.Thread(target=disturb_workers, args=arguments)
        feeding.start()
        disturbing.start()
        try:
            trial.disturb(only=("kill", "stop"))
        finally:
            disturbing.join()
            feeding.finish()
        trial.log(f"{len(feeding.values)} records sent")
        require("the lags", [0] * PARTITIONS, lambda: share.lags(address, GROUP), seconds=180)

    journal = list(entries(journals))
    letters = share.dead_letters(address, DEAD_LETTERS)
    lettered = {(int(letter["partition"]), int(letter["offset"])) for letter in letters}
    delivered, confirmed = (
        sum(len(e.get(key, ())) for e in journal) for key in ("delivered", "confirmed")
    )
    trial.log(
        f"{delivered} deliveries, {confirmed} confirmed acceptances, {len(lettered)} dead letters"
    )
    faults = audit(feeding.values, journal, lettered)
    if confirmed < len(feeding.values) / 2:
        faults.append("the acceptance of most records was never confirmed")
    return faults


def main() -> int:
    return Trial(parser(__doc__).parse_args(), SETTINGS).run(try_out)


if __name__ == "__main__":
    sys.exit(main())

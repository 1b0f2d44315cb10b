#!/usr/bin/env python3
"""A pipeline written with ApusClient loses workers and brokers: each record arrives once.

One process writes the input with the idempotent producer. Four others copy it with `transform`. The faults
and the checks are those of `transactions_chaos.py`, and librdkafka reads both topics at the end. A program
that ends with an error is a fault, too.
"""

import random
import subprocess
import sys
import threading
from typing import IO

from clients.admin import confluent_admin, settle
from clients.member import NEW_PROTOCOL
from confluent_kafka.admin import NewTopic
from harness import require
from pipeline import Pipeline, committed
from transactions_chaos import (
    PARTITIONS,
    SOURCE,
    TARGET,
    WORKERS,
    compare,
    disturb_workers,
    open_transactions,
)
from trial import Trial, parser

STRATEGIES = ("range", "roundrobin", "cooperative-sticky", NEW_PROTOCOL)
#: For the new protocol, whose times are the broker's.
SETTINGS = {
    "group.consumer.min.session.timeout.ms": "6000",
    "group.consumer.session.timeout.ms": "6000",
    "group.consumer.min.heartbeat.interval.ms": "500",
    "group.consumer.heartbeat.interval.ms": "500",
}


class SwiftPipeline(Pipeline):
    """Its workers are processes of Tests/Support/ClientWorker."""

    def __init__(self, program: str, strategy: str, address: str, log: IO[bytes]) -> None:
        self.program, self.strategy = program, strategy
        self.started: list[subprocess.Popen[bytes]] = []
        super().__init__(address, SOURCE, TARGET, PARTITIONS, WORKERS, log)

    def start(self, number: int) -> subprocess.Popen[bytes]:
        words = ["copy", self.address, self.source, self.target, str(number), self.strategy]
        self.started.append(subprocess.Popen([self.program, *words], stderr=self.log))
        return self.started[-1]

    def failures(self) -> list[str]:
        """The workers that have ended without being killed."""
        codes = [worker.poll() for worker in self.started]
        return [f"a worker ended with {code}" for code in codes if code not in (None, -9)]


def try_out(trial: Trial) -> list[str]:
    address, options = trial.cluster.bootstrap, trial.options
    admin = confluent_admin(address)
    settings = {"min.insync.replicas": "2"}
    topics = [NewTopic(name, PARTITIONS, 3, config=settings) for name in (SOURCE, TARGET)]
    settle(admin.create_topics(topics))

    with (
        open(trial.directory / "workers.txt", "wb") as log,
        SwiftPipeline(options.worker, options.strategy, address, log) as pipeline,
        subprocess.Popen(
            [options.worker, "feed", address, SOURCE], stdout=subprocess.PIPE, stderr=log
        ) as feeding,
    ):
        rng = random.Random(f"workers {options.seed}")
        arguments = (pipeline, rng, trial.until, options.every, trial.log)
        workers = threading.Thread(target=disturb_workers, args=arguments)
        workers.start()
        try:
            trial.disturb()
        finally:
            workers.join()
            feeding.terminate()
        said, _ = feeding.communicate(timeout=120)
        if feeding.returncode != 0:
            return [f"the producer ended with {feeding.returncode}"]
        values = [f"value {number}".encode() for number in range(int(said))]
        trial.log(f"{len(values)} records sent")
        pipeline.finish()
        faults = pipeline.failures()
    require("partitions with open transactions", [], lambda: open_transactions(address))
    trial.log("all are copied")

    for topic in (SOURCE, TARGET):
        for index, found in enumerate(committed(address, topic, PARTITIONS)):
            faults += [
                f"{topic}-{index}: {fault}" for fault in compare(values[index::PARTITIONS], found)
            ]
    return faults


def main() -> int:
    options = parser(__doc__)
    options.add_argument("--worker", required=True, help="the program of Tests/Support/ClientWorker")
    options.add_argument("--strategy", choices=STRATEGIES, default=NEW_PROTOCOL)
    return Trial(options.parse_args(), SETTINGS).run(try_out)


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Three registries register at once while they and the brokers are killed.

An acknowledged id must mean one schema for ever: on every instance at once, after the faults, and
for a new instance that reads what compaction has left. Some schemas are deleted for good, and
their ids must not come back.
"""

import itertools
import random
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cluster import Cluster, free_ports
from faults import disturb
from gateway import Gateway, avro_record, beside, call
from harness import require
from trial import Trial, parser

#: The topic is compacted during the run.
SETTINGS = {
    "log.roll.ms": 2000,
    "log.cleaner.backoff.ms": 1000,
    "log.cleaner.min.cleanable.ratio": 0.01,
    "transaction.state.log.num.partitions": 3,
    "offsets.topic.num.partitions": 3,
}
#: These say nothing about the registry's contents. 0 is a lost connection.
NO_ANSWER = (0, 500, 503)


@dataclass(frozen=True)
class Acknowledged:
    subject: str
    id: int
    schema: str
    is_kept: bool


class Registrations:
    """Writers that race for the same schemas, and what they were told."""

    def __init__(self, gateways: list[Gateway]) -> None:
        self.gateways = gateways
        self.acknowledged: list[Acknowledged] = []
        self.faults: list[str] = []
        self.done = threading.Event()
        self.numbers = itertools.count()

    def write(self, index: int, rng: random.Random) -> None:
        own, other = (self.gateways[(index + step) % len(self.gateways)] for step in (0, 1))
        while not self.done.wait(0.02):
            # Two writers get each schema.
            number = next(self.numbers) // 2
            is_kept = number % 5 != 0
            subject = f"kept-{number % 7}" if is_kept else f"gone-{number}"
            schema = avro_record(f"R{number}")
            path = f"/subjects/{subject}"
            status, answer = call(own.address, "POST", f"{path}/versions", {"schema": schema})
            if status != 200:
                if status not in NO_ANSWER:
                    self.faults.append(f"registering R{number}: {status} {answer}")
                continue
            self.acknowledged.append(Acknowledged(subject, answer["id"], schema, is_kept))
            if is_kept:
                status, found = call(other.address, "GET", f"/schemas/ids/{answer['id']}")
                if status not in NO_ANSWER and found != {"schema": schema}:
                    self.faults.append(f"R{number} got {answer}, but another instance has {found}")
            else:
                call(own.address, "DELETE", path)
                call(rng.choice(self.gateways).address, "DELETE", f"{path}?permanent=true")

    def kill(self, rng: random.Random, every: float) -> int:
        count = 0
        while not self.done.wait(rng.uniform(0, 2 * every)):
            rng.choice(self.gateways).restart_after_kill()
            count += 1
        return count

    def check(self, gateway: Gateway) -> None:
        # A last write ends any open transaction, and shows that writing works again.
        last = ("POST", "/subjects/last/versions", {"schema": '"null"'})
        require("a registration after the faults", 200, lambda: call(gateway.address, *last)[0], 60)
        require("an unknown id", 404, lambda: call(gateway.address, "GET", "/schemas/ids/0")[0])
        _, versions = call(gateway.address, "GET", "/schemas?deleted=true")
        schemas = {version["id"]: version["schema"] for version in versions}
        stored = [(version["subject"], version["id"], version["schema"]) for version in versions]
        # After a soft deletion by one writer, the other rightly gets a new version.
        kept = [(subject, schema) for subject, _, schema in stored if subject.startswith("kept-")]
        if len(set(kept)) < len(kept):
            self.faults.append("a subject has one schema in two versions")
        known = set(stored)
        for one in self.acknowledged:
            if schemas.setdefault(one.id, one.schema) != one.schema:
                self.faults.append(f"id {one.id} is {one.schema} and {schemas[one.id]}")
            if one.is_kept and (one.subject, one.id, one.schema) not in known:
                self.faults.append(f"{gateway.address} has lost {one}")


def race(
    cluster: Cluster, gatewayd: str, seconds: float, every: float, seed: int, log: Callable
) -> list[str]:
    """Returns what went wrong. A broker is killed about `every` seconds, and a registry more often."""
    gateways = [
        Gateway(gatewayd, cluster.directory / f"gateway-{n}", cluster.bootstrap) for n in range(4)
    ]
    for gateway, port in zip(gateways, free_ports(len(gateways)), strict=True):
        gateway.port = port
    run = Registrations(gateways[:3])
    try:
        Cluster.all_at_once(run.gateways, Gateway.start)
        none = ("PUT", "/config", {"compatibility": "NONE"})
        require("setting the level", 200, lambda: call(gateways[0].address, *none)[0], 60)
        until = time.monotonic() + seconds
        with ThreadPoolExecutor(7) as pool:
            writers = [pool.submit(run.write, n, random.Random(seed + n)) for n in range(6)]
            killer = pool.submit(run.kill, random.Random(seed), every / 3)
            try:
                disturb(cluster, random.Random(seed), until, every, log, only=["kill"])
                # On a slow machine the faults may have left no time for registering.
                require("some registrations", True, lambda: len(run.acknowledged) >= 20, 60)
            finally:
                run.done.set()
            for writer in writers:
                writer.result()
            log(f"{len(run.acknowledged)} acknowledged, {killer.result()} registries killed")
        gateways[3].start()
        for gateway in gateways:
            run.check(gateway)
            gateway.stop()
    finally:
        for gateway in gateways:
            gateway.__exit__()
    return run.faults[:20]


def main() -> int:
    options = parser(__doc__).parse_args()
    gatewayd = beside(options.brokerd)
    return Trial(options, SETTINGS).run(
        lambda trial: race(
            trial.cluster, gatewayd, options.seconds, options.every, options.seed, trial.log
        )
    )


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Compares `apus perf` with librdkafka's `rdkafka_performance`, against one broker on this machine.

Both write with acks=all, idempotence, a linger of 5 ms and no compression. Both read from the start
without a group, and verify checksums. Rates and processor times are those of the whole process, and need a
quiet machine. A rate leaves out the time of a run with one record, because librdkafka idles for up to a
second when it starts. With --counts, valgrind counts instructions and allocations instead, as the
difference between two runs of different lengths. Those hardly depend on the load.
"""

import argparse
import re
import resource
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass

from broker import Broker
from clients.apus import Apus
from harness import scratch_folder

SIZES, PARTITIONS = (100, 1024), (1, 100)


@dataclass(frozen=True)
class Load:
    address: str
    topic: str
    size: int
    records: int


Command = Callable[[Load, bool], list[str]]


def ours(program: str) -> Command:
    def command(load: Load, writes: bool) -> list[str]:
        work = ["produce", "--size", str(load.size)] if writes else ["consume"]
        return [program, "perf", *work, load.topic, "-n", str(load.records), "-b", load.address]

    return command


def theirs(program: str, partitions: int) -> Command:
    def command(load: Load, writes: bool) -> list[str]:
        common = [program, "-q", "-b", load.address, "-t", load.topic, "-c", str(load.records)]
        if writes:
            return [*common, "-P", "-s", str(load.size), "-a", "-1", "-X", "enable.idempotence=true"]
        every = [word for index in range(partitions) for word in ("-p", str(index))]
        # By default it rests for a second whenever its queue is full.
        settings = ["-X", "check.crcs=true", "-X", "fetch.queue.backoff.ms=1"]
        return [*common, "-C", "-o", "beginning", *every, *settings]

    return command


def timed(command: list[str]) -> tuple[float, float]:
    """Seconds on the clock, and of the processor."""
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    subprocess.run(command, check=True, capture_output=True, timeout=600)
    seconds, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
    return seconds, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def counted(command: list[str]) -> tuple[float, float]:
    """Instructions outside the kernel, and allocations."""

    def count(tool: list[str], pattern: str) -> int:
        said = subprocess.run(
            ["valgrind", *tool, *command], check=True, capture_output=True, text=True, timeout=600
        ).stderr
        return int(re.findall(pattern, said)[0].replace(",", ""))

    cachegrind = ["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]
    memcheck = ["--undef-value-errors=no", "--leak-check=no", "--keep-stacktraces=none"]
    return count(cachegrind, r"I\s+refs:\s+([\d,]+)"), count(memcheck, r"([\d,]+) allocs")


def measure(
    options: argparse.Namespace, command: Command, size: int, partitions: int
) -> list[tuple[float, float]]:
    """For writing and for reading: records a second and microseconds a record, or the counts."""
    with scratch_folder(keep=False) as folder, Broker(options.brokerd, folder) as broker:
        apus = Apus(options.apus, broker.address)

        def run(topic: str, records: int) -> list[tuple[float, float]]:
            apus.run("topic", "create", topic, "--partitions", str(partitions))
            load, probe = Load(broker.address, topic, size, records), counted if options.counts else timed
            return [probe(command(load, writes)) for writes in (True, False)]

        if options.counts:
            few, many = 20_000, 100_000
            return [
                ((long[0] - short[0]) / (many - few), (long[1] - short[1]) / (many - few))
                for short, long in zip(run("short", few), run("long", many), strict=True)
            ]
        records = options.megabytes * 1_000_000 // size
        figures = []
        for *starts, (clock, used) in zip(run("first", 1), run("second", 1), run("load", records), strict=True):
            working = clock - min(seconds for seconds, _ in starts)
            if working <= 0:
                raise SystemExit("the load took no longer than one record; raise --megabytes")
            figures.append((records / working, 1e6 * used / records))
        return figures


def service(options: argparse.Namespace) -> float:
    """Records a second of a consumer service. At most 6,400 are possible."""
    with scratch_folder(keep=False) as folder, Broker(options.brokerd, folder) as broker:
        Apus(options.apus, broker.address).run("topic", "create", "jobs", "--partitions", "1")
        command = [options.worker, "wait", broker.address, "jobs", "32000"]
        return float(subprocess.run(command, check=True, capture_output=True, timeout=600).stdout)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--worker", help="the program of Tests/Support/ClientWorker; also measures `process`")
    parser.add_argument("--rdkafka", default="rdkafka_performance", help="an example of librdkafka 2.2 or later")
    parser.add_argument("--megabytes", type=int, default=1000, help="of records in one run; 1000")
    parser.add_argument("--rounds", type=int, default=3, help="of which the best counts; 3")
    parser.add_argument("--counts", action="store_true", help="instructions and allocations")
    options = parser.parse_args()
    for program in [options.rdkafka] + ["valgrind"] * options.counts:
        if not shutil.which(program):
            parser.error(f"{program} is not found")

    first, second = ("instructions", "allocations") if options.counts else ("records/s", "µs")
    print(f"| load | {first}: Apus | librdkafka | {second} a record: Apus | librdkafka |")
    print("|---|---:|---:|---:|---:|")
    for size in SIZES:
        for partitions in PARTITIONS:
            commands = (ours(options.apus), theirs(options.rdkafka, partitions))
            rounds = [
                [measure(options, command, size, partitions) for command in commands]
                for _ in range(1 if options.counts else options.rounds)
            ]
            for place, direction in enumerate(("write", "read")):
                most = [max(one[client][place][0] for one in rounds) for client in (0, 1)]
                least = [min(one[client][place][1] for one in rounds) for client in (0, 1)]
                print(
                    f"| {direction} {size} B, {partitions} partitions | {most[0]:,.0f} | {most[1]:,.0f} "
                    f"| {least[0]:.3f} | {least[1]:.3f} |",
                    flush=True,
                )
    if options.worker and not options.counts:
        print(f"64 handlers that each wait 10 ms, one partition: {service(options):,.0f} records/s")


if __name__ == "__main__":
    main()

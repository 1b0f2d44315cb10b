"""Checks that ten times the commands leave the disk, the memory and the start of the example CompareAndSet flat.

    flat.py PROGRAM [COMMANDS]
"""

import contextlib
import os
import re
import statistics
import sys
import tempfile
import time
from pathlib import Path

from members import keep_busy, start_members


def megabytes(directory):
    """Of member 2's segments. One that is deleted meanwhile counts as empty."""
    total = 0
    for path in Path(directory).glob("2/table-*/*.log"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_size
    return total / 1e6


def measure(members, directory):
    """Member 2's MB of segments and of memory, and the median seconds from a start of member 1 to `ready`."""
    memory = int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{members[1].process.pid}/status").read_text())[1]) / 1000
    # A broker deletes what is trimmed at its next check of retention, within five minutes.
    untrimmed, deadline = megabytes(directory), time.monotonic() + 310
    while megabytes(directory) >= untrimmed and time.monotonic() < deadline:
        time.sleep(1)
    time.sleep(1)
    disk, member = megabytes(directory), members[0]
    starts = []
    for _ in range(3):
        member.kill()
        began = time.monotonic()
        member.start()
        member.await_ready()
        starts.append(time.monotonic() - began)
        keep_busy(members, 64, 20_000, write)
    return disk, memory, statistics.median(starts)


def write(member, number):
    return member.set_request(number % 10_000, f"{number:0100}")


def main(program, commands="300000"):
    # Else glibc keeps freed memory for each thread that has taken a snapshot, which would hide a leak of that size.
    os.environ["MALLOC_ARENA_MAX"] = "1"
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        members = start_members(program, directory, stack)
        rows = []
        print("| Commands | Disk | Memory | Start |\n|---:|---:|---:|---:|")
        for times, rounds in ((1, 1), (10, 9)):
            for _ in range(rounds):
                keep_busy(members, 256, int(commands), write)
            disk, memory, start = measure(members, directory)
            rows.append((disk, memory, start))
            print(f"| {times * int(commands):,} | {disk:.0f} MB | {memory:.0f} MB | {start:.2f} s |", flush=True)
        # Each depends on how long ago the last snapshot was.
        for what, few, many, slack in zip(("disk", "memory", "start"), *rows, (16, 10, 0.5), strict=True):
            assert many <= 1.5 * few + slack, f"the {what} grows from {few} to {many}"


if __name__ == "__main__":
    main(*sys.argv[1:])

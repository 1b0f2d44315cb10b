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


def measure(members, directory):
    """Of member 1: MB of its state's topics, MB of memory, and the median seconds from a kill to `ready`."""
    member = members[0]
    memory = int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1]) / 1000
    # A deleted segment stays for `file.delete.delay.ms`, under another name.
    disk = sum(os.stat(path).st_size for path in Path(directory).glob("1/table-*/*.log")) / 1e6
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


def main(program, commands="500000"):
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

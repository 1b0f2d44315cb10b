"""Kills and pauses three processes of the example CompareAndSet, and checks that their callers' history is linearizable.

    kills.py PROGRAM SIMULATE SECONDS [SERVERS]

Without SERVERS each process is a node, and one of them loses its disk.
"""

import contextlib
import itertools
import random
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass

from members import start_members

CALLERS = 4


@dataclass
class Operation:
    key: int
    begin: int
    text: str
    wrote: int | None = None
    expected: int | None = None
    may_be_applied: bool = False


def spelled(value):
    """Values are long, so that snapshots are taken."""
    return f"{value:0500}" if value else "-"


class Trial:
    def __init__(self, members):
        self.members = members
        self.clock = itertools.count(1)
        self.waiting = {member: {} for member in members}
        self.away, self.retries, self.history = set(), [], []
        self.last_seen, self.counts = Counter(), Counter()

    def make(self, kind):
        key, now = random.randrange(4), next(self.clock)
        if kind == "get":
            return Operation(key, now, f"get {key}")
        once = f"once {now} {time.time_ns() // 10**6} " if random.randrange(2) else ""
        if kind == "set":
            return Operation(key, now, f"{once}set {key} {spelled(now)}", now)
        old = self.last_seen[key]
        return Operation(key, now, f"{once}cas {key} {spelled(old)} {spelled(now)}", now, old)

    def send(self, member, operation):
        number = next(self.clock)
        self.waiting[member][number] = operation
        member.send([(number, operation.text)])

    def note_unknown(self, operation):
        found = "?" if operation.expected is None else operation.expected
        self.history.append(f"{operation.key} {operation.begin} ? {found} {operation.wrote}")
        self.counts["unknown outcomes"] += 1

    def end(self, operation, response):
        word, _, value = response.partition(" ")
        if word in ("is", "was"):
            found = self.last_seen[operation.key] = 0 if value == "-" else int(value)
            wrote = operation.wrote if word == "was" else "-"
            self.history.append(f"{operation.key} {operation.begin} {next(self.clock)} {found} {wrote}")
        elif operation.wrote and (word == "unknown:" or operation.may_be_applied):
            operation.may_be_applied = True
            if operation.text.startswith("once") and "rememberedIDs" not in response:
                self.retries.append(operation)
                self.counts["retries"] += 1
            else:
                self.note_unknown(operation)

    def run(self, seconds, until=lambda: False):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not until():
            present = [member for member in self.members if member not in self.away]
            for member in present:
                while member.is_ready and len(self.waiting[member]) < CALLERS:
                    kind = random.choice(["get", "get", "set", "cas"])
                    self.send(member, self.retries.pop() if self.retries else self.make(kind))
            for member in select.select(present, [], [], 0.05)[0]:
                for number, response in member.receive():
                    if number == 0:
                        self.counts[f"membership changes that say {response}"] += 1
                    else:
                        self.end(self.waiting[member].pop(number), response)

    def kill(self, victims, loses_disk=False):
        for member in victims:
            member.kill()
            self.away.add(member)
            for operation in self.waiting[member].values():
                self.end(operation, "unknown: killed")
            self.waiting[member].clear()
            self.counts["kills"] += 1
        self.run(random.uniform(0, 2))
        for member in victims:
            if loses_disk:
                shutil.rmtree(member.command[3])
            member.start()
        self.away.clear()

    def pause(self, member):
        member.process.send_signal(signal.SIGSTOP)
        self.away.add(member)
        self.run(random.uniform(0.2, 6))
        # These are the first thing that it sees when it wakes.
        for _ in range(4):
            self.send(member, self.make("get"))
        member.process.send_signal(signal.SIGCONT)
        self.away.clear()
        self.counts["pauses"] += 1

    def require_progress(self):
        first = next(self.clock)

        def goes_on():
            return all(member.is_ready and min(own, default=first) >= first for member, own in self.waiting.items())

        self.run(60, until=goes_on)
        assert goes_on(), "a member does not get on within a minute"


def main(program, simulate, seconds, servers=None):
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        members = start_members(program, directory, stack, servers)
        trial = Trial(members)
        deadline = time.monotonic() + float(seconds)
        while time.monotonic() < deadline:
            trial.run(random.uniform(0.3, 2))
            fault = random.randrange(7)
            if fault < 3:
                trial.pause(random.choice(members))
            else:
                trial.kill(members if fault == 3 else [random.choice(members)])
            trial.require_progress()
        if not servers:
            trial.run(3)
            trial.kill([members[2]], loses_disk=True)
            members[0].send([(0, f"add 3 127.0.0.1:{members[2].command[-1]}")])
            trial.run(60, until=lambda: trial.counts["membership changes that say added"])
            assert trial.counts["membership changes that say added"], trial.counts
            trial.require_progress()
        for operation in trial.retries + [each for own in trial.waiting.values() for each in own.values()]:
            if operation.wrote:
                trial.note_unknown(operation)
        print(", ".join(f"{count} {what}" for what, count in sorted(trial.counts.items())), flush=True)
        sys.exit(subprocess.run([simulate, "history"], input="\n".join(trial.history), text=True, check=False).returncode)


if __name__ == "__main__":
    main(*sys.argv[1:])

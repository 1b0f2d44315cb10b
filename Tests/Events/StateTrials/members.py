"""Processes of the example CompareAndSet, and callers that keep them busy."""

import os
import select
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "InteropTests"))
from cluster import free_ports

__all__ = ["Member", "free_ports", "keep_busy", "processor_seconds", "start_members"]


class Member:
    """One process. A request has a number, which comes back with its response."""

    def __init__(self, command, errors):
        self.command, self.errors = command, errors
        self.start()

    def start(self):
        with open(self.errors, "ab") as errors:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": errors}
            self.process = subprocess.Popen(self.command, bufsize=0, **pipes)
        self.rest, self.is_ready = b"", False

    def fileno(self):
        return self.process.stdout.fileno()

    def send(self, requests):
        self.process.stdin.write("".join(f"@{number} {text}\n" for number, text in requests).encode())

    def set_request(self, key, value):
        return f"set {key} {value}"

    def get_request(self, key):
        return f"get {key}"

    def receive(self):
        """The responses that have arrived. It blocks until there is something to read."""
        data = os.read(self.fileno(), 1 << 20)
        if not data:
            raise RuntimeError(f"a member has ended: {Path(self.errors).read_text()[-2000:]}")
        *lines, self.rest = (self.rest + data).split(b"\n")
        responses = []
        for line in lines:
            tag, _, text = line.decode().partition(" ")
            if tag.startswith("@"):
                responses.append((int(tag[1:]), text))
            elif tag.startswith("ready"):
                self.is_ready = True
            elif tag.startswith("failed"):
                raise RuntimeError(f"a member has {line.decode()}")
        return responses

    def await_ready(self):
        while not self.is_ready:
            if not select.select([self], [], [], 120)[0]:
                raise RuntimeError("a member is not ready in two minutes")
            self.receive()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()


def start_members(program, directory, stack, servers=None):
    """Three embedded nodes, or three instances on these servers. The stack kills them."""
    ports = [str(port) for port in free_ports(3)]
    members = []
    for number in (1, 2, 3):
        backend = ["kafka", servers] if servers else ["member", str(number), f"{directory}/{number}", *ports]
        members.append(Member([program, *backend], f"{directory}/errors-{number}"))
        stack.callback(members[-1].kill)
    for member in members:
        member.await_ready()
    return members


def keep_busy(members, callers, count, request):
    """Spreads the callers over the members, until `count` requests are done. Returns the seconds that each took."""
    began, times = {}, []

    def send(member, wanted):
        numbers = range(len(began), min(len(began) + wanted, count))
        requests = [(number, request(member, number)) for number in numbers]
        began.update(dict.fromkeys(numbers, time.perf_counter()))
        if requests:
            member.send(requests)

    for index, member in enumerate(members):
        send(member, len(range(index, callers, len(members))))
    while len(times) < count:
        ready = select.select(members, [], [], 60)[0]
        if not ready:
            raise RuntimeError("no response in a minute")
        for member in ready:
            responses = member.receive()
            now = time.perf_counter()
            for number, text in responses:
                if not text.startswith(("is ", "was ")):
                    raise RuntimeError(f"a request has failed: {text}")
                times.append(now - began[number])
            send(member, len(responses))
    return times


def processor_seconds(members):
    fields = [Path(f"/proc/{member.process.pid}/stat").read_text().rpartition(")")[2].split() for member in members]
    return sum(int(own[11]) + int(own[12]) for own in fields) / os.sysconf("SC_CLK_TCK")

#!/usr/bin/env python3
"""Java's and librdkafka's programs move between two sites, and change only their address.

Each client has a consumer group and an exactly-once job. Under load they go through a planned switch, the way back,
a lost site and the way back from that. The first source has the higher leader epochs. Java logs in as a user
whose password and rights only the first source was given.
"""

import argparse
import itertools
import sys
import threading
import time
from contextlib import ExitStack
from pathlib import Path

import secure
from clients.confluent import producer
from harness import scratch_folder
from java_clients import JavaClient
from sites import Program, Site, wait_for

CLIENTS = Path(__file__).resolve().parent / "clients"
INPUT = "java-written"
OUTPUTS = ["java-copied", "librdkafka-copied"]


class Writer(threading.Thread):
    """Writes a hundred numbers a second to the input, and remembers those that are acknowledged."""

    numbers = itertools.count()

    def __init__(self, site: Site) -> None:
        super().__init__(daemon=True)
        self.client = producer(site.address, enable_idempotence=True)
        self.acknowledged: list[str] = []
        self.stops = threading.Event()
        self.start()

    def note(self, error, message) -> None:
        if error is None:
            self.acknowledged.append(message.value().decode())

    def run(self) -> None:
        while not self.stops.wait(0.01):
            try:
                self.client.produce(INPUT, str(next(self.numbers)), partition=0, on_delivery=self.note)
                self.client.poll(0)
            except SystemError:
                # How the Python client tells of a fatal error, which a refused write can be.
                return

    def stop(self) -> list[str]:
        self.stops.set()
        self.join()
        self.client.purge()
        return self.acknowledged


class Journey:
    def __init__(self, java: JavaClient, folder: Path, stack: ExitStack) -> None:
        self.java = java
        self.programs = [Program(name, folder) for name in ("java", "member", "copier")]
        for program in self.programs:
            stack.callback(program.kill)
        #: What must be in the input, on whichever site takes writes.
        self.owed: set[str] = set()
        self.begun = time.monotonic()

    def log(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:6.1f} s  {text}", flush=True)

    def move_to(self, site: Site) -> None:
        """The programs end without a word, as with their site, and start with the other address."""
        java, member, copier = self.programs
        for program in self.programs:
            program.kill()
        login = [secure.AUTHORITY, "alice", secure.PASSWORDS["alice"]]
        java.start([*self.java.command, site.secured_address, "java", INPUT, *login, "Copier", "ClassicMember", "ConsumerMember"])
        member.start([sys.executable, str(CLIENTS / "member.py"), "confluent-kafka", site.address, "member", INPUT, "range"])
        copier.start([sys.executable, str(CLIENTS / "copier.py"), site.address, INPUT, OUTPUTS[1], "one"])

    def seen(self) -> dict[str, list[str]]:
        java, member, _ = (program.lines() for program in self.programs)
        parts = {
            part: [line.split()[0] for line in java if line.endswith(f" {part}")]
            for part in ("ClassicMember", "ConsumerMember")
        }
        return parts | {"librdkafka": [line for line in member if line != "ready"]}

    def load(self, site: Site) -> Writer:
        """Returns once both jobs are committing what the writer writes."""
        before = {topic: len(site.values(topic)) for topic in OUTPUTS}
        writer = Writer(site)
        for topic, count in before.items():
            wait_for(f"{topic} grows", lambda topic=topic, count=count: len(site.values(topic)) > count + 150)
        return writer

    def check(self, site: Site) -> None:
        self.move_to(site)
        self.owed |= set(self.load(site).stop())
        wait_for("the jobs have copied each record once", lambda: all(site.values(t) == site.values(INPUT) for t in OUTPUTS))
        written = site.values(INPUT)
        assert len(set(written)) == len(written), "the input has a record twice"
        assert self.owed <= set(written), f"lost: {sorted(self.owed - set(written))[:10]}"
        wait_for("each group has seen every record", lambda: all(set(written) <= set(v) for v in self.seen().values()))
        for name, values in self.seen().items():
            assert values.count(written[0]) == 1, f"{name} has begun anew"
        self.log(f"{site.name}: {len(written)} records, each copied once by both jobs and seen by all three groups")

    def require_same(self, one: Site, other: Site) -> None:
        for topic in [INPUT, *OUTPUTS]:
            wait_for(f"{topic} is the same on both sites", lambda topic=topic: one.read(topic) == other.read(topic))

    def switch(self, source: Site, standby: Site) -> None:
        writer = self.load(source)
        began = time.monotonic()
        standby.run("standby promote --execute")
        self.log(f"planned switch to {standby.name} in {time.monotonic() - began:.1f} s")
        self.owed |= set(writer.stop())
        source.run(f"produce {INPUT}", "refused\n", code=1)
        self.check(standby)

    def lose(self, source: Site, standby: Site) -> None:
        standby.wait_current()
        writer = self.load(source)
        # The source then has records that the standby lacks.
        standby.lose()
        count = len(writer.acknowledged)
        wait_for("more is written", lambda: len(writer.acknowledged) > count + 50)
        source.lose()
        standby.come_back()
        began = time.monotonic()
        standby.run("standby promote --without-source --execute")
        self.log(f"{source.name} is lost; {standby.name} promoted in {time.monotonic() - began:.1f} s")
        missing = set(writer.stop()) - set(standby.values(INPUT))
        self.log(f"{len(missing)} acknowledged records had not arrived")
        self.check(standby)

    def rejoin(self, old: Site, source: Site) -> dict:
        old.follow(source, "node")
        status = old.wait_current()
        self.require_same(old, source)
        self.log(f"{old.name} follows {source.name}; {len(status['setAside'])} set aside")
        return status


def travel(east: Site, west: Site, journey: Journey) -> None:
    for user, password in secure.PASSWORDS.items():
        east.run(f"user set {user}", password)
    for resource in ("--topic", "--group", "--transactional-id"):
        east.run(f"acl add --allow User:alice --operation All {resource} java --prefixed")
    # A standby leaves its own login alone, so each site has it.
    west.run("user set node", secure.PASSWORDS["node"])
    for topic in [INPUT, *OUTPUTS]:
        east.run(f"topic create {topic} --partitions 1 --replication-factor {len(east.nodes)}")
    for node in itertools.islice(itertools.cycle(east.nodes), 6):
        node.stop()
        node.start()
        east.run("cluster --wait-healthy")
    journey.check(east)
    journey.rejoin(west, east)
    journey.switch(east, west)
    assert not journey.rejoin(east, west)["setAside"], "a planned switch has left records behind"
    journey.switch(west, east)
    assert not journey.rejoin(west, east)["setAside"], "a planned switch has left records behind"
    journey.lose(east, west)
    east.come_back()
    places = journey.rejoin(east, west)["setAside"]
    assert places, "the records that only the lost site had are not named"
    journey.switch(west, east)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--apus", required=True)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=3, help="of each site; 3")
    parser.add_argument("--java", type=int, choices=[3, 4], default=4, help="the client's major version; 4")
    parser.add_argument("--keep", action="store_true", help="keeps the files")
    options = parser.parse_args()
    with scratch_folder(options.keep) as folder, ExitStack() as stack:
        east, west = (
            stack.enter_context(Site(options.brokerd, options.apus, folder / name, options.nodes)) for name in ("east", "west")
        )
        travel(east, west, Journey(JavaClient(options.java, folder / "classes"), folder, stack))
    print("passed")


if __name__ == "__main__":
    main()

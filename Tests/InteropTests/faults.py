"""What happens to the nodes of a cluster under load: one fault at a time, each on one node."""

import contextlib
import os
import random
import shutil
import signal
import subprocess
import time


def _pause(node, away):
    node.process.send_signal(signal.SIGSTOP)
    time.sleep(away)
    node.process.send_signal(signal.SIGCONT)


def _kill(node, away):
    node.kill()
    time.sleep(away)
    node.start()


def _stop(node, away):
    node.stop()
    time.sleep(away)
    node.start()


def _cut(node, away):
    node.machine.cut()
    time.sleep(away)
    node.machine.mend()


def _mute(node, away):
    """It hears the other nodes, and they do not hear it. Clients hear it."""
    others = [other.host for other in node.neighbours if other is not node]
    for host in others:
        node.machine.mute_towards(host)
    time.sleep(away)
    for host in others:
        node.machine.speak_to(host)


def _lose_disk(node, away):
    node.kill()
    for entry in (node.directory / "data").iterdir():
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    time.sleep(away)
    node.format()
    node.start()


def fill(node):
    """Its log directory has a file system of its own (`machines.own_disk`)."""
    filler = node.directory / "data" / "filler"
    size = 0
    with open(filler, "wb") as file:
        # The broker writes meanwhile, so the last pages are tried for one by one.
        while room := os.statvfs(filler).f_bavail:
            try:
                os.posix_fallocate(file.fileno(), size, max(1, room - 64) * PAGE)
                size += max(1, room - 64) * PAGE
            except OSError:
                break
    return filler


def _fill_disk(node, away):
    filler = fill(node)
    time.sleep(away)
    filler.unlink()
    # Who cannot write the metadata log ends, as in Kafka, and is started again by who watches over it.
    try:
        node.process.wait(1)
        node.start()
    except subprocess.TimeoutExpired:
        pass


def _closed_segments(node):
    """Those of users' topics: nothing is written there any more."""
    logs = [log for log in (node.directory / "data").glob("*-*") if not log.name.startswith("__")]
    segments = []
    for log in logs:
        with contextlib.suppress(FileNotFoundError):
            segments += sorted(log.glob("*.log"))[:-1]
    return segments


def _flip(node, away):
    """One bit, as a disk does that is growing old."""
    chance = random.Random(away)
    with open(chance.choice(_closed_segments(node)), "r+b") as file:
        place = chance.randrange(os.fstat(file.fileno()).st_size)
        file.seek(place)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 1 << chance.randrange(8)]))


PAGE = os.sysconf("SC_PAGE_SIZE")
PROCESS = {"kill": _kill, "pause": _pause, "stop": _stop}
MACHINE = {"cut": _cut, "mute": _mute, "fill the disk of": _fill_disk}
#: Of a broker alone: a voter that forgets its votes is another matter.
DISK = {"lose the disk of": _lose_disk}
SEGMENTS = {"flip a bit on the disk of": _flip}


def disturb(cluster, rng, until, every, log, afterwards=None, only=None):
    """Returns when the time is over and the last fault is mended. `only` names the kinds to choose from."""
    while time.monotonic() + every < until:
        node = rng.choice(cluster.nodes)
        kinds = dict(PROCESS)
        if node.machine:
            kinds.update(MACHINE)
        if node in cluster.brokers and node not in cluster.controllers:
            kinds.update(DISK)
        if _closed_segments(node):
            kinds.update(SEGMENTS)
        kind = rng.choice(only or list(kinds))
        # Now and then longer than a broker's session of 9 s, where faults are rare enough.
        away = rng.uniform(0.1, every * 1.2)
        log(f"{kind} {node.name} for {away:.1f} s")
        begun = time.monotonic()
        kinds[kind](node, away)
        time.sleep(max(0, every - (time.monotonic() - begun)))
        for one in cluster.nodes:
            one.require_alive()
        if afterwards:
            afterwards()

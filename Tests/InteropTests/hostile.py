#!/usr/bin/env python3
"""Peers that ask for too much: what honest clients and the broker's memory feel of them.

Some connections of each kind in `attacks.py`, at the lowest priority, beside ten honest clients that each
produce 100 bytes every 10 ms. The broker may take 256 MB (`memory.max`). It must live, stay within that,
and answer 99 of 100 honest requests in time. The time allowed is a multiple of the same clients' median
on the same broker before the hostile ones connect, unless --p99 gives one.
"""

import argparse
import math
import multiprocessing
import os
import socket
import struct
import sys
import tempfile
import time

from attacks import HONEST, KINDS, prepare, request
from broker import Broker, BrokerError
from wire import PRODUCE, Closed, Connection, Reader, batch, produce_body, read_produced

MEMORY = 256 << 20
#: The records of `attacks.py` are old, and shall stay.
SETTINGS = {"memory.max": str(MEMORY), "log.retention.ms": "-1"}
CLIENTS, INTERVAL = 10, 10
#: Seconds until a hostile client that is not served leaves, and until one that was sent away is back.
PATIENCE, PAUSE = 5, 0.1
#: The longest run without hostile clients, in seconds.
QUIET_SECONDS = 20
#: Milliseconds that pass on any machine. A hostile request may take a turn of the scheduler.
ALWAYS_ALLOWED = 20
#: Linux then tells when a message came, however long its reader has waited for a processor.
SO_TIMESTAMPNS = 35


class MeasuredBroker(Broker):
    """One that tells what it takes, and may have a limit of addresses, in KiB."""

    address_space = None

    def command(self) -> list:
        if not self.address_space:
            return super().command()
        limited = f'ulimit -v {self.address_space}; exec "$@"'
        return ["sh", "-c", limited, "sh", *super().command()]

    def tail(self, lines=40) -> str:
        """Why a process ended stands before the list of its calls, which is long."""
        return super().tail(lines)

    def peak_bytes(self) -> int:
        with open(f"/proc/{self.process.pid}/status") as status:
            return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM"))


def attack(address, number, seconds):
    """A hostile client, which always comes back."""
    os.nice(19)
    until = time.monotonic() + seconds
    while (left := until - time.monotonic()) > 0:
        try:
            with Connection(address, min(left, PATIENCE)) as connection:
                send(connection.socket, KINDS[number], until)
        except OSError:
            time.sleep(PAUSE)


def send(peer, kind, until):
    if not kind.reads:
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    for piece in kind.pieces():
        if time.monotonic() > until:
            return
        peer.sendall(piece)
        if kind.reads:
            pass_over_answer(peer)
    peer.recv(1)  # Until the broker closes it, or its patience ends.


def pass_over_answer(peer):
    left = int.from_bytes(peer.recv(4, socket.MSG_WAITALL), "big")
    while left > 0:
        part = peer.recv(min(left, 1 << 20))
        if not part:
            raise ConnectionResetError
        left -= len(part)


def produce(address, seconds) -> tuple:
    """An honest client: how many milliseconds its requests took, and what ended it too early."""
    waits, until = [], time.monotonic() + seconds
    sent = request(PRODUCE, 3, produce_body(HONEST, 0, batch([b"x" * 100])))
    try:
        with Connection(address, 60) as connection:
            connection.socket.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            while time.monotonic() < until:
                wait = answered_after(connection.socket, sent)
                # Those that it would have sent meanwhile would have waited, too.
                waits += [wait - later for later in range(0, max(int(wait), 1), INTERVAL)]
                time.sleep(max(INTERVAL - wait, 0) / 1000)
    except (OSError, AssertionError) as error:
        return waits, repr(error)
    return waits, None


def answered_after(peer, message) -> float:
    began = time.time_ns()
    peer.sendall(message)
    answer, stamps, _, _ = peer.recvmsg(1024, 64)
    came = time.time_ns()
    if stamps:
        seconds, nanoseconds = struct.unpack("qq", stamps[0][2])
        came = seconds * 1_000_000_000 + nanoseconds
    if not answer:
        raise ConnectionResetError("closed by the broker")
    error, _ = read_produced(Reader(answer[8:]))
    if error:
        raise AssertionError(f"Produce: error {error}")
    return (came - began) / 1e6


def run_clients(broker, kinds_sent, seconds) -> tuple:
    """The sorted waits of the honest clients beside these hostile ones, and what ended any of them early."""
    hostile = [(broker.address, number, seconds) for number in kinds_sent]
    honest = [(broker.address, seconds)] * CLIENTS
    # Each client has a process of its own, so that none waits for another.
    with multiprocessing.get_context("forkserver").Pool(len(hostile) + CLIENTS) as pool:
        attacks = pool.starmap_async(attack, hostile, chunksize=1)
        results = pool.starmap(produce, honest, chunksize=1)
        broker.require_alive()
        attacks.get()
    broker.require_alive()
    waits = sorted(wait for waits, _ in results for wait in waits) or [math.inf]
    return waits, [f"an honest client ended early: {error}" for _, error in results if error]


def report(label, waits) -> float:
    """Prints the latencies, and returns their 99th percentile."""
    late = waits[len(waits) * 99 // 100]
    print(f"{label}: median {waits[len(waits) // 2]:.2f} ms, ", end="")
    print(f"99th percentile {late:.2f} ms, longest {waits[-1]:.0f} ms")
    return late


def try_out(broker, options) -> list:
    """Prints what was measured, and returns what is wrong with it."""
    prepare(broker.address)
    allowed, faults = options.p99, []
    if allowed is None:
        waits, faults = run_clients(broker, [], min(options.seconds, QUIET_SECONDS))
        report("without hostile clients", waits)
        # The median, because a quiet broker's 99th percentile varies severalfold from run to run.
        allowed = max(options.times * waits[len(waits) // 2], ALWAYS_ALLOWED)
    used = broker.processor_seconds()
    waits, ended = run_clients(broker, options.only * options.each, options.seconds)
    faults += ended
    late = report("honest requests", waits)
    peak, last = broker.peak_bytes(), broker.resident_bytes()
    print(f"the broker: {peak >> 20} MB at its peak, {last >> 20} MB at the end, ", end="")
    print(f"{broker.processor_seconds() - used:.1f} s of processor time")

    if peak > MEMORY:
        faults.append(f"it took more than {MEMORY >> 20} MB")
    if late > allowed:
        faults.append(f"the 99th percentile is over {allowed:.1f} ms")
    return faults


def kinds(text) -> list:
    """`none`, or numbers between commas."""
    numbers = [] if text == "none" else [int(number) for number in text.split(",")]
    if not KINDS.keys() >= set(numbers):
        raise ValueError
    return numbers


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/interop --hostile", description=__doc__)
    parser.add_argument("--brokerd", help="the brokerd to run")
    parser.add_argument("--seconds", type=int, default=60, help="60")
    parser.add_argument("--each", type=int, default=5, help="connections of each kind; 5")
    parser.add_argument("--only", type=kinds, default=list(KINDS), help="such as 1,4; or none")
    parser.add_argument("--address-space", metavar="KIB", type=int, help="what ulimit -v shall be")
    parser.add_argument("--p99", type=float, help="the most milliseconds, in place of --times")
    parser.add_argument(
        "--times",
        type=float,
        default=200,
        help="the allowed multiple of the median without hostile clients; 200",
    )
    parser.add_argument("--list", action="store_true", help="say what each kind sends, and stop")
    options = parser.parse_args()
    if options.list:
        print(*(f"{number:2}  {kind}" for number, kind in KINDS.items()), sep="\n")
        return 0
    if not options.brokerd:
        parser.error("give --brokerd")

    with tempfile.TemporaryDirectory(prefix="apus-hostile-") as folder:
        broker = MeasuredBroker(options.brokerd, folder, SETTINGS)
        broker.address_space = options.address_space
        try:
            with broker:
                faults = try_out(broker, options)
                broker.stop()
        except BrokerError as error:
            faults = [str(error)]
        except (Closed, OSError) as error:
            faults = [f"{error!r}{broker.tail()}"]
    for fault in faults:
        print(f"FAILED: {fault}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())

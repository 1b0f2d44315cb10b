"""A cluster under faults, for a while: what the trials named *chaos.py have in common."""

import argparse
import random
import shutil
import tempfile
import time
from pathlib import Path

import machines
from cluster import Cluster
from faults import disturb


def parser(description: str) -> argparse.ArgumentParser:
    options = argparse.ArgumentParser(description=description.splitlines()[0])
    options.add_argument("--brokerd", required=True)
    options.add_argument("--controllerd", help="three of them beside three brokers")
    options.add_argument("--machines", action="store_true", help="each node on one of its own, whose cable is cut, too; for root")
    options.add_argument("--seconds", type=float, default=30)
    options.add_argument("--every", type=float, default=5, help="seconds between two faults")
    options.add_argument("--seed", type=int, default=int(time.time()))
    return options


class Trial:
    """One run. `body` gets it, calls `disturb`, and returns what is wrong, in words."""

    def __init__(self, options, settings=None):
        self.options, self.begun = options, time.monotonic()
        if options.machines:
            machines.enter()
        self.directory = Path(tempfile.mkdtemp(prefix="apus-chaos-"))
        self.cluster = Cluster(
            options.brokerd,
            self.directory,
            settings,
            controllerd=options.controllerd,
            on_machines=options.machines,
        )
        self.until = self.begun + options.seconds

    def log(self, text):
        print(f"{time.monotonic() - self.begun:6.1f} s  {text}", flush=True)

    def disturb(self, afterwards=None, only=None):
        rng = random.Random(self.options.seed)
        disturb(self.cluster, rng, self.until, self.options.every, self.log, afterwards, only)

    def run(self, body) -> int:
        faults = ["the run was cut short"]
        try:
            self.cluster.start()
            self.log(f"{len(self.cluster.nodes)} nodes, seed {self.options.seed}")
            self.until = time.monotonic() + self.options.seconds
            faults = body(self)
        finally:
            self.cluster.kill(keep=bool(faults))
            if faults:
                print(f"the nodes' directories and logs: {self.directory}")
            else:
                shutil.rmtree(self.directory)
        for fault in faults:
            print(f"FAILED {fault}")
        print("chaos: nothing lost" if not faults else f"chaos: {len(faults)} faults")
        return 1 if faults else 0

"""The nodes of one cluster, as processes of our own."""

import base64
import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from broker import Broker
from machines import Machine, give_back_disk, own_disk


def free_ports(count: int) -> list:
    """Ports that nobody uses now, below those that the system gives away by itself."""
    # Cases that start together have neighbouring pids, and must not choose the same ports.
    ports, candidates = [], iter(range(20_000 + os.getpid() * 67 % 8_000, 32_000))
    while len(ports) < count:
        port = next(candidates)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            ports.append(port)
    return ports


class Node(Broker):
    """A broker, a controller or both. Formatted by `format`; keeps its ports."""

    def __init__(self, program, directory, overrides, name, machine, neighbours):
        super().__init__(program, directory, overrides, host=machine.host if machine else None)
        self.name, self.machine, self.neighbours = name, machine, neighbours
        self.cluster_id = None
        #: A command that runs the program, for example among other mounts.
        self.wrapper = []
        if machine:
            (self.directory / "data").mkdir(parents=True)
            own_disk(self.directory / "data")

    def command(self) -> list:
        command = [*self.wrapper, *super().command()]
        return self.machine.command(command) if self.machine else command

    def format(self):
        self.directory.mkdir(parents=True, exist_ok=True)
        command = [*self.command(), "--format", self.cluster_id]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


class Cluster:
    """Three nodes that are broker and controller at once; or, with `controllerd`, three of each.

    With `on_machines` each node has a machine of its own (`machines.enter` comes first).
    """

    SIZE = 3

    def __init__(
        self, brokerd, directory, settings=None, controllerd=None, on_machines=False, patient=True
    ):
        self.directory = Path(directory)
        count = self.SIZE * (2 if controllerd else 1)
        machines = [Machine(i + 1) if on_machines else None for i in range(count)]
        hosts = [machine.host if machine else "127.0.0.1" for machine in machines]
        ports = free_ports(2 * self.SIZE)
        clients, controllers = ports[: self.SIZE], ports[self.SIZE :]
        # Controllers by themselves come after the brokers, with higher ids.
        first = count - self.SIZE
        voters = [f"{first + i + 1}@{hosts[first + i]}:{controllers[i]}" for i in range(self.SIZE)]
        self.nodes = []

        def add(program, name, listeners, roles):
            index = len(self.nodes)
            overrides = {
                "node.id": index + 1,
                "listeners": ",".join(f"{key}://{hosts[index]}:{port}" for key, port in listeners),
                "process.roles": roles,
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.voters": ",".join(voters),
                # Setting it keeps leaders in place when a busy machine stalls a node.
                **({"broker.session.timeout.ms": 9000} if patient else {}),
                **(settings or {}),
            }
            place = self.directory / f"node-{index + 1}"
            node = Node(program, place, overrides, name, machines[index], self.nodes)
            self.nodes.append(node)
            return node

        listener = (settings or {}).get("inter.broker.listener.name", "PLAINTEXT")
        mine = [(listener, port) for port in clients]
        theirs = [("CONTROLLER", port) for port in controllers]
        if controllerd:
            self.brokers = [
                add(brokerd, f"broker {i + 1}", [one], "broker") for i, one in enumerate(mine)
            ]
            self.controllers = [
                add(controllerd, f"controller {first + i + 1}", [one], "controller")
                for i, one in enumerate(theirs)
            ]
        else:
            self.brokers = self.controllers = [
                add(brokerd, f"node {i + 1}", both, "broker,controller")
                for i, both in enumerate(zip(mine, theirs))
            ]

    @property
    def bootstrap(self) -> str:
        return ",".join(node.address for node in self.brokers)

    def start(self) -> "Cluster":
        identity = base64.urlsafe_b64encode(os.urandom(16)).decode().rstrip("=")
        for node in self.nodes:
            node.cluster_id = identity
            node.format()
        self.all_at_once(self.nodes, Broker.start)
        return self

    def stop(self):
        """Cleanly: the brokers first, together, for who is left alone waits for the others."""
        for node in self.nodes:
            if node.running:
                node.process.send_signal(signal.SIGCONT)
        rest = [node for node in self.nodes if node not in self.brokers]
        for nodes in (self.brokers, rest):
            self.all_at_once(nodes, lambda node: node.stop() if node.running else None)

    @staticmethod
    def all_at_once(nodes, action):
        with ThreadPoolExecutor(max(1, len(nodes))) as pool:
            list(pool.map(action, nodes))

    def kill(self, keep=False):
        """With `keep`, the directories are there for who wants to know what happened."""
        for node in self.nodes:
            if node.running:
                node.kill()
            if node.machine:
                give_back_disk(node.directory / "data", keep)

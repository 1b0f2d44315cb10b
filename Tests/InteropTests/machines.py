"""Machines for the nodes of a cluster: network namespaces on a bridge, whose cables can be cut.

They exist inside namespaces of this program alone, and go with it. Only root can make them.
"""

import os
import shutil
import subprocess
import sys

NETWORK = "10.77.0"
_INSIDE = "APUS_MACHINES"


def enter():
    """Starts this program anew in a network and a list of mounts of its own."""
    if os.environ.get(_INSIDE):
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
        _ip("link", "set", "lo", "up")
        _ip("link", "add", "bridge", "type", "bridge")
        _ip("addr", "add", f"{NETWORK}.254/24", "dev", "bridge")
        _ip("link", "set", "bridge", "up")
        return
    if os.geteuid() != 0:
        sys.exit("only root can make the networks and disks that this needs")
    os.makedirs("/run/netns", exist_ok=True)
    os.environ[_INSIDE] = "yes"
    os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])


def own_disk(directory):
    """Gives a directory a file system of its own, which can be full."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g", "tmpfs", str(directory)], check=True)


def give_back_disk(directory, keep: bool):
    """With `keep`, what it holds is copied to where it outlives this program."""
    if keep:
        shutil.copytree(directory, directory.with_name(f"{directory.name}-at-the-end"))
    subprocess.run(["umount", "--lazy", str(directory)], check=True)


def _ip(*arguments):
    subprocess.run(["ip", *arguments], check=True)


class Machine:
    """A host with one cable."""

    def __init__(self, number: int):
        self.name, self.cable = f"machine-{number}", f"cable-{number}"
        self.host = f"{NETWORK}.{number}"
        inside = ["-n", self.name]
        _ip("netns", "add", self.name)
        _ip("link", "add", self.cable, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        _ip("link", "set", self.cable, "master", "bridge", "up")
        _ip(*inside, "addr", "add", f"{self.host}/24", "dev", "eth0")
        _ip(*inside, "link", "set", "eth0", "up")
        _ip(*inside, "link", "set", "lo", "up")

    def command(self, command) -> list:
        """The same command, run on this machine."""
        return ["ip", "netns", "exec", self.name, *command]

    def cut(self):
        _ip("link", "set", self.cable, "down")

    def mend(self):
        _ip("link", "set", self.cable, "up")

    def mute_towards(self, host: str):
        """What it sends to `host` is lost from now on; what comes from there arrives."""
        nowhere = "02:00:00:00:00:fe"
        place = ("to", host, "lladdr", nowhere, "dev", "eth0", "nud", "permanent")
        _ip("-n", self.name, "neigh", "replace", *place)

    def speak_to(self, host: str):
        _ip("-n", self.name, "neigh", "del", "to", host, "dev", "eth0")

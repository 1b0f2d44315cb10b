"""Disks that lose what was not synced when the power goes: an ext4 in a file for each node.

Call `machines.enter()` first, so that no mount outlives the program.
"""

import fcntl
import os
import struct
import subprocess
import uuid
from collections.abc import Sequence

from broker import Broker

#: EXT4_IOC_SHUTDOWN, and its flag to write neither data nor the file system's journal.
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2
BOOT_ID = "/proc/sys/kernel/random/boot_id"


def _run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True, stdout=subprocess.DEVNULL)


def obstacle() -> str | None:
    """Why this machine cannot have such disks, if it cannot."""
    if os.geteuid() != 0:
        return "only root can mount disks that lose power"
    for command, lack in (("unshare --net --mount true", "root cannot create namespaces"), ("losetup --find", "there is no free loop device")):
        if subprocess.run(command.split(), capture_output=True, check=False).returncode != 0:
            return f"{lack} on this machine"
    return None


def _mount(node: Broker) -> None:
    _run("mount", "-o", "loop", node.directory / "disk", node.directory / "data")


def insert_disk(node: Broker) -> None:
    """The node's log directory becomes an empty disk."""
    (node.directory / "data").mkdir(parents=True, exist_ok=True)
    (node.directory / "disk").unlink(missing_ok=True)
    _run("mkfs.ext4", "-q", "-m0", node.directory / "disk", "2G")
    _mount(node)


def remove_disk(node: Broker) -> None:
    """Ends the node. Its files stay in the image `disk`."""
    if node.running:
        node.kill()
    if (node.directory / "data").is_mount():
        _run("umount", node.directory / "data")


def cut_power(nodes: Sequence[Broker]) -> None:
    """Ends all nodes at once. At their next start they find that the machine has restarted."""
    for node in nodes:
        node.process.kill()
    for node in nodes:
        node.process.wait()
        data = node.directory / "data"
        # Anywhere else, this would shut down a file system of the real machine.
        assert data.is_mount(), f"{data} is not a disk of its own"
        descriptor = os.open(data, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(descriptor)
    for node in nodes:
        remove_disk(node)
        _mount(node)
    if os.path.ismount(BOOT_ID):
        _run("umount", BOOT_ID)
    boot = nodes[0].directory / "boot_id"
    boot.write_text(f"{uuid.uuid4()}\n")
    _run("mount", "--bind", boot, BOOT_ID)

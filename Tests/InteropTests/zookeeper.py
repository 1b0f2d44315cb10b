"""Debian's ZooKeeper on loopback, and as much of a client as the cases need to look into it."""

import socket
import struct
import subprocess
import time
from pathlib import Path

from cluster import free_ports
from wire import Reader, sized

CLASSES = "/usr/share/java/zookeeper.jar"
#: They make the start short and the process small.
JAVA = ["java", "-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
CREATE, GET_DATA, GET_CHILDREN, CLOSE = 1, 4, 8, -11
NO_NODE = -101


class ZooKeeper:
    """One server. It keeps its port and its data when it is killed and started again."""

    START_SECONDS = 60

    def __init__(self, directory):
        self.directory = Path(directory)
        self.port = free_ports(1)[0]
        self.process = None

    def connect(self, chroot="") -> str:
        """The value of `zookeeper.connect`."""
        return f"127.0.0.1:{self.port}{chroot}"

    def start(self) -> "ZooKeeper":
        self.directory.mkdir(parents=True, exist_ok=True)
        settings = {
            "dataDir": self.directory / "data",
            "clientPortAddress": "127.0.0.1",
            "clientPort": self.port,
            "tickTime": 500,
            "maxClientCnxns": 0,
            "admin.enableServer": "false",
            "preAllocSize": 64,
            "forceSync": "no",
        }
        file, log = self.directory / "zoo.cfg", self.directory / "output.txt"
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        main = "org.apache.zookeeper.server.ZooKeeperServerMain"
        with open(log, "ab") as output:
            self.process = subprocess.Popen(
                [*JAVA, "-cp", CLASSES, main, file], stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        deadline = time.monotonic() + self.START_SECONDS
        while True:
            try:
                self.children("/")
                return self
            except OSError:
                if self.process.poll() is not None or time.monotonic() > deadline:
                    self.kill()
                    raise AssertionError(f"ZooKeeper does not start: {log.read_text()[-2000:]}") from None
                time.sleep(0.05)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def _ask(self, operation, path, rest=b"\0"):
        """One request in a session of its own. Returns None if the znode does not exist."""
        with socket.create_connection(("127.0.0.1", self.port), 2) as link, link.makefile("rb") as stream:

            def exchange(request):
                link.sendall(sized(request))
                length = stream.read(4)
                if len(length) < 4:
                    raise ConnectionError("ZooKeeper closed the connection")
                return Reader(stream.read(int.from_bytes(length, "big")))

            exchange(struct.pack(">iqiq", 0, 0, 5000, 0) + sized(bytes(16)))
            link.settimeout(30)
            response = exchange(struct.pack(">ii", 1, operation) + sized(path.encode()) + rest)
            exchange(struct.pack(">ii", 2, CLOSE))
        response.take(12)
        code = response.int32()
        assert code in (0, NO_NODE), f"ZooKeeper returns {code} for {path}"
        return None if code else response

    def get(self, path):
        response = self._ask(GET_DATA, path)
        return response and response.bytes()

    def children(self, path) -> list:
        response = self._ask(GET_CHILDREN, path)
        return sorted(name.decode() for name in response.array(response.bytes)) if response else []

    def create(self, path, data=b""):
        everybody = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
        assert self._ask(CREATE, path, sized(data) + everybody + bytes(4)), f"{path} has no parent"

    def __enter__(self):
        return self.start()

    def __exit__(self, *error):
        self.kill()

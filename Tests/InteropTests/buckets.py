"""S3 servers of our own on loopback, MinIO and SeaweedFS, and a client that signs its requests."""

import hashlib
import hmac
import http.client
import json
import os
import shutil
import subprocess
import time
from contextlib import closing
from pathlib import Path
from types import TracebackType
from typing import Self
from urllib.parse import quote

from cluster import free_ports
from harness import Skip, require

KEY, SECRET, BUCKET = "testkey", "testsecret", "archive"
#: What `apus` needs for the bucket. Nothing else of the environment may point it elsewhere.
VARIABLES = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
PROGRAMS = {"minio": "minio", "seaweedfs": "weed"}


def signed(
    method: str, host: str, path: str, login: tuple[str, str] = (KEY, SECRET), body: bytes = b""
) -> dict[str, str]:
    """The headers of a request without a query."""
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    content = hashlib.sha256(body).hexdigest()
    headers = {"host": host, "x-amz-content-sha256": content, "x-amz-date": stamp}
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    names = ";".join(headers)
    digest = hashlib.sha256(f"{method}\n{path}\n\n{lines}\n{names}\n{content}".encode()).hexdigest()
    scope = f"{stamp[:8]}/us-east-1/s3/aws4_request"
    key = f"AWS4{login[1]}".encode()
    for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{digest}"]:
        key = hmac.digest(key, part.encode(), "sha256")
    proof = f"Credential={login[0]}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {proof}"}


class BucketServer:
    """One server with one bucket. It keeps its port and its objects when it is started again."""

    def __init__(
        self,
        kind: str,
        directory: Path,
        niceness: int = 0,
        *,
        name: str = BUCKET,
        login: tuple[str, str] = (KEY, SECRET),
        port: int | None = None,
    ) -> None:
        program = shutil.which(PROGRAMS[kind])
        if program is None:
            raise Skip(
                f"{PROGRAMS[kind]} is not on PATH; scripts/interop installs it with micromamba"
            )
        self.kind, self.directory = kind, directory
        self.name, self.login = name, login
        self.command = ["nice", "-n", str(niceness), program]
        # A cluster takes the first free ports, also while this server is down.
        self.ports = free_ports(30)[20:]
        self.ports[0] = port or self.ports[0]
        self.host = f"127.0.0.1:{self.ports[0]}"
        self.data = directory / "objects"
        self.process: subprocess.Popen[bytes] | None = None

    def url(self, prefix: str) -> str:
        return f"http://{self.host}/{self.name}/{prefix}"

    def settings(self, prefix: str) -> dict[str, object]:
        """What a broker needs for this bucket."""
        return {
            "remote.storage.url": self.url(prefix),
            "remote.storage.access.key.id": self.login[0],
            "remote.storage.secret.access.key": self.login[1],
        }

    def _minio(self) -> tuple[list[str], dict[str, str]]:
        variables = {
            "MINIO_ROOT_USER": self.login[0],
            "MINIO_ROOT_PASSWORD": self.login[1],
            "MINIO_UPDATE": "off",
            "MINIO_BROWSER": "off",
            "MINIO_CALLHOME_ENABLE": "off",
        }
        return ["server", str(self.data), "--address", self.host, "--quiet"], variables

    def _seaweedfs(self) -> tuple[list[str], dict[str, str]]:
        credentials = [{"accessKey": self.login[0], "secretKey": self.login[1]}]
        user = {"name": "test", "credentials": credentials, "actions": ["Admin"]}
        users = self.directory / "s3.json"
        users.write_text(json.dumps({"identities": [user]}))
        services = [
            f"{name}.port{kind}"
            for name in ("s3", "master", "volume", "filer")
            for kind in ("", ".grpc")
        ]
        return [
            "server",
            f"-dir={self.data}",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-master.telemetry=false",
            "-master.peers=none",
            "-volume.max=64",
            "-master.volumeSizeLimitMB=256",
            "-s3",
            "-s3.port.iceberg=0",
            f"-s3.config={users}",
            *(f"-{name}={port}" for name, port in zip(services, self.ports, strict=False)),
        ], {}

    def start(self) -> None:
        self.data.mkdir(parents=True, exist_ok=True)
        arguments, variables = self._minio() if self.kind == "minio" else self._seaweedfs()
        with open(self.directory / "log.txt", "ab") as log:
            self.process = subprocess.Popen(
                [*self.command, *arguments],
                env={"PATH": os.environ["PATH"], "HOME": str(self.directory), **variables},
                cwd=self.directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        require(f"{self.kind} has its bucket", True, self._creates_bucket, seconds=90)

    def _creates_bucket(self) -> bool:
        connection = self.connect()
        path = f"/{self.name}"
        try:
            connection.request("PUT", path, headers=signed("PUT", self.host, path, self.login))
            return connection.getresponse().status in (200, 409)
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.host, timeout=30)

    def request(self, method: str, key: str, body: bytes = b"") -> bytes:
        """The body of a successful response. An empty key stands for the bucket."""
        path = quote(f"/{self.name}/{key}")
        with closing(self.connect()) as connection:
            connection.request(method, path, body, signed(method, self.host, path, self.login, body))
            response = connection.getresponse()
            assert response.status == 200, f"{method} {key}: {response.status}"
            return response.read()

    def read(
        self, connection: http.client.HTTPConnection, key: str, start: int, buffer: bytearray
    ) -> int:
        """A ranged GET that fills the buffer. Returns its bytes, which are 0 beyond the object's end."""
        path = f"/{self.name}/{key}"
        wanted = {"range": f"bytes={start}-{start + len(buffer) - 1}"}
        connection.request("GET", path, headers=signed("GET", self.host, path, self.login) | wanted)
        response = connection.getresponse()
        count = response.readinto(buffer)
        assert response.status in (206, 416), f"GET {key}: {response.status}"
        return count if response.status == 206 else 0

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.kill()
        if error is None:
            shutil.rmtree(self.directory, ignore_errors=True)

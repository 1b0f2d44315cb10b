"""A gatewayd process of our own, and plain HTTP to a registry."""

import http.client
import json
import re
from pathlib import Path
from typing import Any

from broker import Broker

JSON = "application/vnd.schemaregistry.v1+json"


class Gateway(Broker):
    """Started, killed and measured like a broker. The registry keeps the port of its first start."""

    READY = re.compile(r"^ready registry=\w+://([^:\s]+):(\d+)\b")

    def __init__(
        self, gatewayd: str, directory: Path, bootstrap: str, overrides: dict | None = None
    ) -> None:
        super().__init__(gatewayd, directory, overrides)
        self.bootstrap = bootstrap

    @property
    def url(self) -> str:
        return f"http://{self.address}"

    @property
    def records_address(self) -> str:
        return self.ready_line.split("records=http://")[1].split()[0]

    def command(self) -> list[str]:
        settings = {
            "bootstrap.servers": self.bootstrap,
            "listeners": self.url,
            "records.listeners": f"http://{self.host}:0",
            **self.overrides,
        }
        return [self.brokerd, *(f"--override={key}={value}" for key, value in settings.items())]


def beside(brokerd: str) -> str:
    """The gatewayd of the same build."""
    return str(Path(brokerd).with_name("gatewayd"))


def call(address: str, method: str, path: str, body: Any = None, kind: str = JSON) -> tuple[int, Any]:
    """The status and the JSON of the response. The status is 0 if none came."""
    connection = http.client.HTTPConnection(address, timeout=60)
    try:
        text = None if body is None else json.dumps(body)
        connection.request(method, path, text, {"Content-Type": kind} if text else {})
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "null")
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)
    finally:
        connection.close()


def avro_record(name: str, fields: int = 1) -> str:
    """An Avro schema without layout. It can read the data of one with fewer fields."""
    listed = [{"name": f"field{n}", "type": "long", "default": 0} for n in range(fields)]
    return json.dumps({"type": "record", "name": name, "fields": listed}, separators=(",", ":"))

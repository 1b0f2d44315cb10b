"""Connectors go on from what an earlier release stored. `stored.py` calls this in the sample's folder."""

import base64
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import gateway
from broker import Broker
from buckets import BucketServer
from harness import require

Json = dict[str, Any]
PATIENCE = 120


def append_more(description: Json) -> None:
    for name, lines in description["more"].items():
        with open(name, "a", encoding="utf-8") as file:
            file.writelines(f"{line}\n" for line in lines)


def lines_of(name: str) -> list[str]:
    return Path(name).read_text(encoding="utf-8").splitlines()


@contextmanager
def running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command) as process:
        try:
            yield
            assert process.poll() is None, f"{command} has ended with {process.returncode}"
        finally:
            process.kill()


def check_store(apus: str, description: Json) -> None:
    after = description["after"]
    append_more(description)
    with running(apus, "connect", "run", "--store", "store", *description["files"]):
        require("out.txt", after["file"], lambda: lines_of("files/out.txt"), PATIENCE)

        def numbers() -> list[int]:
            text = Path("files/numbers.txt").read_text()
            return [int(number) for number in re.findall(r'"n": ?(\d+),', text)]

        require("numbers.txt", after["numbers"], numbers, PATIENCE)


def check_catalog(address: str, connectors: Json) -> None:
    def get(path: str) -> Any:
        return gateway.call(address, "GET", path)[1]

    require("connectors", sorted(connectors), lambda: sorted(get("/connectors")))
    for name, expected in connectors.items():
        path = f"/connectors/{name}"
        config = get(f"{path}/config")
        assert expected["config"].items() <= config.items(), f"{name} has {config}"
        require(
            f"the state of {name}",
            expected["state"],
            lambda path=path: get(f"{path}/status").get("connector", {}).get("state"),
            PATIENCE,
        )
        if "offsets" in expected:
            offsets = get(f"{path}/offsets")["offsets"]
            # The sample names only some of an offset's keys.
            for found, wanted in zip(offsets, expected["offsets"], strict=True):
                assert found["partition"] == wanted["partition"], f"{name} has {offsets}"
                assert wanted["offset"].items() <= found["offset"].items(), f"{name} has {offsets}"


def archived_lines(bucket: BucketServer) -> list[str]:
    keys = re.findall(r"<Key>(topics/lines/.*?)</Key>", bucket.request("GET", "").decode())
    return [json.loads(line) for key in keys for line in bucket.request("GET", key).splitlines()]


def check_node(
    node: Broker, apus: str, description: Json, values: Callable[[str], list[str]]
) -> None:
    """`values` reads the committed records of a topic."""
    after = description["after"]
    port, secret = description["bucket"]
    sink = description["connectors"]["to-bucket"]["config"]
    login = (sink["aws.access.key.id"], secret)
    bucket = BucketServer("minio", Path("minio").absolute(), name=sink["s3.bucket.name"], login=login, port=port)
    settings = dict(line.split("=", 1) for line in description["gateway"])
    settings["connect.file.dirs"] = str(Path("files").absolute())
    settings["connect.encryption.key"] = base64.b64encode(os.urandom(32)).decode()
    address = settings["connect.listeners"].removeprefix("http://")
    worker = gateway.Gateway(gateway.beside(node.brokerd), Path("gateway-log"), node.address, settings)
    with bucket:
        for path in Path("bucket").rglob("*"):
            if path.is_file():
                bucket.request("PUT", str(path.relative_to("bucket")), path.read_bytes())
        with worker, running(apus, "connect", "run", "solo.json", "-b", node.address):
            check_catalog(address, description["connectors"])
            require("the sink's secret", True, lambda: "encrypted 1 record of" in worker.log_text(), PATIENCE)
            # The sink reads its secret again, which is encrypted by now.
            gateway.call(address, "POST", "/connectors/to-bucket/restart")
            append_more(description)
            for name in description["connectors"]:
                gateway.call(address, "PUT", f"/connectors/{name}/resume")
            for what, find in {
                "lines": lambda: values("lines"),
                "solo": lambda: values("solo"),
                "numbers": lambda: [json.loads(value)["n"] for value in values("numbers")],
                "file": lambda: lines_of("files/out.txt"),
                "bucket": lambda: archived_lines(bucket),
            }.items():
                require(what, after[what], find, PATIENCE)

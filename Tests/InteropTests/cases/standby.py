"""Gateways and share groups on a standby. The program standby.py has the consumers and jobs."""

import json
import re
from pathlib import Path
from urllib.request import Request, urlopen

from clients import share
from clients.apus import Apus
from cluster import free_ports
from confluent_kafka import AcknowledgeType
from gateway import Gateway, avro_record, beside, call
from guides import ROOT
from harness import Context, case, require

STRING = "org.apache.kafka.connect.storage.StringConverter"


def follow(standby: Apus, source: Apus) -> None:
    standby.run("standby", "start", "--source", source.address)
    standby.run("standby", "status", "--wait-current")


def register(gateway: Gateway, name: str) -> tuple[int, dict]:
    return call(gateway.address, "POST", f"/subjects/{name}/versions", {"schema": avro_record(name)})


def lines(file: Path) -> list[str]:
    return file.read_text().split() if file.exists() else []


@case("standby: schemas keep their ids, and a sink runs only on the site that takes writes", own_process=True)
def gateways(context: Context) -> None:
    folder = context.folder / "standby-gateways"
    file = folder / "orders.txt"
    folder.mkdir()

    def gateway(name: str, site: Apus) -> Gateway:
        settings = {"connect.listeners": "http://127.0.0.1:0", "connect.file.dirs": str(folder)}
        return Gateway(beside(context.brokerd), folder / name, site.address, settings)

    with context.own_broker() as one, context.own_broker() as other:
        east, west = Apus(context.apus, one.address), Apus(context.apus, other.address)
        east.produce("orders", ["a"])
        with gateway("east", east) as first:
            ids = [register(first, name)[1]["id"] for name in ("One", "Two")]
            sink = {"connector.class": "FileStreamSink", "topics": "orders", "file": str(file)}
            sink |= {"key.converter": STRING, "value.converter": STRING}
            routes = first.ready_line.split("connect=http://")[1].split()[0]
            url, headers = f"http://{routes}/connectors/export/config", {"Content-Type": "application/json"}
            urlopen(Request(url, json.dumps(sink).encode(), headers, method="PUT")).close()
            require("the sink's file", ["a"], lambda: lines(file))
            first.stop()
        follow(west, east)
        with gateway("west", west) as second:
            require("the gateway waits", True, lambda: "belongs to another site" in second.log_text())
            east.produce("orders", ["b"])
            west.run("standby", "status", "--wait-current")
            assert call(second.address, "GET", f"/schemas/ids/{ids[1]}")[1].get("schema") == avro_record("Two")
            assert register(second, "Early")[0] != 200
            assert lines(file) == ["a"]
            west.run("standby", "promote", "--execute")
            require("the sink's file", ["a", "b"], lambda: lines(file), 60)
            require("the next id", ids[1] + 1, lambda: register(second, "Three")[1].get("id"))


@case("standby: a share group goes on after what it has acknowledged, and a deleted one begins again", own_process=True)
def share_group(context: Context) -> None:
    def take(site: Apus, count: int, group: str = "workers") -> list[bytes]:
        values = []
        with share.share_consumer(site.address, group, "jobs") as worker:
            while len(values) < count:
                for job in worker.poll(0.1):
                    values.append(job.value())
                    worker.acknowledge(job, AcknowledgeType.ACCEPT)
            worker.commit_sync()
        return values

    with context.own_broker() as one, context.own_broker() as other:
        east, west = Apus(context.apus, one.address), Apus(context.apus, other.address)
        east.produce("jobs", ["a", "b"])
        assert take(east, 2) == [b"a", b"b"]
        assert take(east, 2, "deleted") == [b"a", b"b"]
        east.produce("jobs", ["c"])
        follow(west, east)
        require("the copied group", True, lambda: b"deleted" in west.run("group", "list"))
        east.run("group", "delete", "deleted", "--execute")
        west.run("standby", "promote", "--execute")
        assert take(west, 1) == [b"c"]
        assert take(west, 1, "deleted")[0] == b"a"


@case("standby: its page lists the metrics that it shows, and nothing else", own_process=True)
def metrics(context: Context) -> None:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with context.own_broker() as one, context.own_broker({"metrics.listener": address}) as other:
        east = Apus(context.apus, one.address)
        east.produce("orders", ["a"])
        follow(Apus(context.apus, other.address), east)
        with urlopen(f"http://{address}/metrics") as response:
            shown = re.findall(r"^(apus_standby_\w+)", response.read().decode(), re.MULTILINE)
    page = (ROOT / "docs/operating/standby.md").read_text()
    assert shown, "a standby shows no metric"
    assert sorted(shown) == sorted(re.findall(r"^\| `(apus_\w+)`", page, re.MULTILINE)), shown

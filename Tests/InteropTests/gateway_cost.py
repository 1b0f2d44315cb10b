#!/usr/bin/env python3
"""Measures gatewayd: requests a second and a processor second, memory, and the time to start.

With --karapace or APUS_KARAPACE_PYTHON, which name a Python that can import Karapace, that is measured
in the same run, on the same broker, with the same requests. Each registry loads a topic of its own.

One Python process sends all requests, over 16 connections with one request each. It may limit the rate
a second, but not the rate a processor second, which counts only the server's time.
"""

import argparse
import itertools
import json
import os
import selectors
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from broker import Broker
from clients.admin import confluent_admin, settle
from cluster import free_ports
from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic
from gateway import JSON, Gateway, avro_record, beside, call
from harness import require, scratch_folder

CONNECTIONS = 16
#: A schema has about 500 bytes.
FIELDS = 10
Figures = dict[str, float]


def request(path: str, body: dict | None = None, kind: str = JSON) -> bytes:
    if body is None:
        return f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()
    text = json.dumps(body)
    head = f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {kind}\r\n"
    return f"{head}Content-Length: {len(text)}\r\n\r\n{text}".encode()


def load(address: str, requests: Iterator[bytes], seconds: float, expected: bytes) -> int:
    """Keeps each connection busy, and returns the number of responses. All must succeed."""
    host, port = address.rsplit(":", 1)
    count, end = 0, time.monotonic() + seconds
    with selectors.DefaultSelector() as selector:
        for _ in range(CONNECTIONS):
            connection = socket.create_connection((host, int(port)))
            selector.register(connection, selectors.EVENT_READ, (connection, bytearray()))
            connection.sendall(next(requests))
        while selector.get_map():
            ready = selector.select(60)
            assert ready, "no response in 60 s"
            for key, _ in ready:
                connection, received = key.data
                piece = connection.recv(1 << 16)
                assert piece, "the server closed a connection"
                received += piece
                head, separator, body = received.partition(b"\r\n\r\n")
                if not separator or len(body) < int(head.lower().split(b"t-length:")[1].split()[0]):
                    continue
                assert head.startswith(b"HTTP/1.1 200") and expected in body, received
                received.clear()
                count += 1
                if time.monotonic() < end:
                    connection.sendall(next(requests))
                else:
                    selector.unregister(connection)
                    connection.close()
    return count


def processor_seconds(server: Broker) -> float:
    """From the process's own clock, which is finer than the ticks in /proc."""
    return time.clock_gettime(~server.process.pid << 3 | 2)


def fill(bootstrap: str, topic: str, count: int) -> None:
    """Writes the records of `count` subjects, each with one schema."""
    compacted = NewTopic(topic, 1, 1, config={"cleanup.policy": "compact"})
    admin = confluent_admin(bootstrap)
    settle(admin.create_topics([compacted, NewTopic(f"{topic}-records", 1, 1)]))
    producer = Producer({"bootstrap.servers": bootstrap})
    for number in range(1, count + 1):
        names = {"subject": f"s{number}", "version": 1}
        value = {
            **names,
            "id": number,
            "schema": avro_record(f"R{number}", FIELDS),
            "deleted": False,
        }
        key = json.dumps({"keytype": "SCHEMA", **names, "magic": 1}, separators=(",", ":"))
        producer.produce(topic, json.dumps(value), key)
    assert producer.flush(60) == 0


class Karapace(Broker):
    """Its registry, or its REST proxy. Both have their defaults, but log no request and do not linger."""

    def __init__(self, python: str, directory: Path, module: str, settings: dict) -> None:
        super().__init__(python, directory, settings)
        self.module, self.port = module, free_ports(1)[0]

    def start(self) -> "Karapace":
        self.directory.mkdir(parents=True, exist_ok=True)
        settings = {
            "host": self.host,
            "port": self.port,
            "advertised_hostname": self.host,
            "log_level": "WARNING",
            "producer_linger_ms": 5,
            "producer_acks": "all",
            "waiting_time_before_acting_as_master_ms": 500,
            **self.overrides,
        }
        variables = {f"KARAPACE_{key.upper()}": str(value) for key, value in settings.items()}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [self.brokerd, "-m", self.module],
                env={**os.environ, **variables},
                cwd=self.directory,
                stdout=log,
                stderr=log,
            )
        return self


#: The registry, and a function that gives the server for records with its address.
Servers = tuple[Broker, Callable[[], tuple[Broker, str]]]


@contextmanager
def ours(gatewayd: str, folder: Path, bootstrap: str, topic: str) -> Iterator[Servers]:
    with Gateway(gatewayd, folder, bootstrap, {"kafkastore.topic": topic}) as gateway:
        yield gateway, lambda: (gateway, gateway.records_address)


@contextmanager
def theirs(python: str, folder: Path, bootstrap: str, topic: str) -> Iterator[Servers]:
    common = {"bootstrap_uri": bootstrap, "topic_name": topic, "group_id": topic}
    with Karapace(python, folder, "karapace", {**common, "karapace_registry": True}) as registry:
        settings = {**common, "registry_host": registry.host, "registry_port": registry.port}
        proxy = Karapace(
            python, folder, "karapace.kafka_rest_apis", {**settings, "karapace_rest": True}
        )

        def start_proxy() -> tuple[Broker, str]:
            proxy.port = free_ports(1)[0]
            proxy.start()
            require("Karapace's proxy", 200, lambda: call(proxy.address, "GET", "/brokers")[0], 60)
            return proxy, proxy.address

        try:
            yield registry, start_proxy
        finally:
            proxy.__exit__()


def measure(servers: Servers, began: float, topic: str, count: int, seconds: float) -> Figures:
    registry, records = servers
    last = ("GET", f"/schemas/ids/{count}")
    require("the last schema", 200, lambda: call(registry.address, *last)[0], 120)
    figures = {
        "start until the last schema is served, ms": 1000 * (time.monotonic() - began),
        "memory after the start, MB": registry.resident_bytes() / 1e6,
    }

    def run(
        name: str, server: Broker, address: str, requests: Iterator[bytes], expected: bytes
    ) -> None:
        load(address, requests, seconds / 8, expected)
        before, start = processor_seconds(server), time.monotonic()
        done = load(address, requests, seconds, expected)
        figures[f"{name}, a second"] = done / (time.monotonic() - start)
        figures[f"{name}, a processor second"] = done / (processor_seconds(server) - before)

    numbers = [1 + n * 7919 % count for n in range(count)]
    lookups = {
        "lookups by id": [request(f"/schemas/ids/{n}") for n in numbers],
        "lookups of the latest version": [
            request(f"/subjects/s{n}/versions/latest") for n in numbers
        ],
        "lookups by text": [
            request(f"/subjects/s{n}", {"schema": avro_record(f"R{n}", FIELDS)}) for n in numbers
        ],
    }
    for name, requests in lookups.items():
        run(name, registry, registry.address, itertools.cycle(requests), b'"schema"')

    first = ("POST", "/subjects/first/versions", {"schema": '"int"'})
    require("a first registration", 200, lambda: call(registry.address, *first)[0], 60)
    # Each is the second version of a subject, and so is checked. Then come third versions.
    new = (
        request(f"/subjects/s{n}/versions", {"schema": avro_record(f"R{n}", fields)})
        for fields in itertools.count(FIELDS + 1)
        for n in numbers
    )
    run("registrations", registry, registry.address, new, b'"id"')
    figures["memory after the registrations, MB"] = registry.resident_bytes() / 1e6

    server, address = records()
    value = {f"field{n}": n for n in range(FIELDS)}
    for name, kind, more in (
        ("JSON", "json", {}),
        ("Avro", "avro", {"value_schema_id": schema_id(registry, topic)}),
    ):
        body = {"records": [{"value": value}], **more}
        one = request(f"/topics/{topic}-records", body, f"application/vnd.kafka.{kind}.v2+json")
        run(
            f"produce requests with one {name} record",
            server,
            address,
            itertools.repeat(one),
            b'"offset"',
        )
    return figures


def schema_id(registry: Broker, topic: str) -> int:
    path, body = (
        f"/subjects/{topic}-records-value/versions",
        {"schema": avro_record("Value", FIELDS)},
    )
    return call(registry.address, "POST", path, body)[1]["id"]


def show(count: int, columns: dict[str, Figures]) -> None:
    has_both = len(columns) == 2
    head = [f"{count:,} schemas", *columns, *(["ratio"] if has_both else [])]
    print(f"\n| {' | '.join(head)} |\n|---|{'---:|' * (len(head) - 1)}")
    for name in columns["gatewayd"]:
        values = [figures[name] for figures in columns.values()]
        cells = [f"{value:,.1f}" if value < 100 else f"{value:,.0f}" for value in values]
        if has_both:
            cells.append(f"{values[0] / values[1]:.3g}")
        print(f"| {name} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument(
        "--karapace", metavar="PYTHON", default=os.environ.get("APUS_KARAPACE_PYTHON")
    )
    parser.add_argument("--schemas", type=int, nargs="+", default=[1000, 10_000])
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement")
    options = parser.parse_args()
    contenders = {"gatewayd": (ours, beside(options.brokerd))}
    if options.karapace:
        contenders["Karapace"] = (theirs, options.karapace)
    settings = {"group.initial.rebalance.delay.ms": 0}
    with (
        scratch_folder(False) as folder,
        Broker(options.brokerd, folder / "broker", settings) as broker,
    ):
        for count in options.schemas:
            columns = {}
            for name, (start, program) in contenders.items():
                topic = f"{name}-{count}"
                fill(broker.address, topic, count)
                began = time.monotonic()
                with start(program, folder / topic, broker.address, topic) as servers:
                    columns[name] = measure(servers, began, topic, count, options.seconds)
            show(count, columns)


if __name__ == "__main__":
    main()

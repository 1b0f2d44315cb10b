"""`apus top` finds the noisy ones among real clients."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

from clients import confluent
from clients.apus import Apus
from confluent_kafka import TopicPartition
from harness import Context, case, require

#: The client id of each noisy client, and its sign.
NOISY = {
    "poller": "tight poll loop",
    "dripper": "tiny batches",
    "flapper": "rebalancing",
    "flapper-848": "rebalancing",
    "hog": "throttled",
}
PATIENT = {"fetch_wait_max_ms": 500, "auto_offset_reset": "earliest"}


def steady_producer(address: str, stop: threading.Event, name: str) -> None:
    producer = confluent.producer(address, client_id=name)
    while not stop.wait(0.2):
        for _ in range(20):
            producer.produce("orders", bytes(100))
        assert producer.flush(30) == 0


def steady_consumer(address: str, stop: threading.Event, name: str) -> None:
    with closing(confluent.consumer(address, client_id=name, group_id=name, **PATIENT)) as consumer:
        consumer.subscribe(["orders"])
        while not stop.is_set():
            consumer.consume(1000, 0.5)


def poller(address: str, stop: threading.Event) -> None:
    with closing(confluent.consumer(address, client_id="poller", fetch_wait_max_ms=0)) as consumer:
        consumer.assign([TopicPartition("quiet", 0, 0)])
        while not stop.is_set():
            consumer.poll(0.2)


def dripper(address: str, stop: threading.Event) -> None:
    producer = confluent.producer(address, client_id="dripper", acks=1, linger_ms=0, batch_num_messages=1)
    while not stop.wait(0.02):
        for _ in range(10):
            producer.produce("drops", b"x")
        producer.poll(0)
    producer.purge()


def flapper(address: str, stop: threading.Event, name: str, protocol: str) -> None:
    """A new consumer for each job."""
    settings = {"client_id": name, "group_id": name, "group_protocol": protocol, **PATIENT}
    while not stop.is_set():
        with closing(confluent.consumer(address, **settings)) as consumer:
            consumer.subscribe(["quiet"])
            while not consumer.assignment() and not stop.is_set():
                consumer.poll(0.05)


def hog(address: str, stop: threading.Event) -> None:
    producer = confluent.producer(address, client_id="hog")
    while not stop.wait(0.1):
        producer.produce("drops", bytes(50_000))
        producer.poll(0)
    producer.purge()


@case("apus top names the noisy ones of 20 clients of three nodes", own_process=True, full_only=True, seconds=180)
def noisy_clients(context: Context) -> None:
    settings = {"group.initial.rebalance.delay.ms": 0, "offsets.topic.num.partitions": 3}
    with context.own_cluster(settings) as cluster:
        apus = Apus(context.apus, cluster.bootstrap)
        for topic in ("orders", "quiet", "drops"):
            apus.run("topic", "create", topic, "--partitions", "3")
        apus.run("quota", "set", "--client-id", "hog", "producer_byte_rate=20000")
        quiet = [f"producer-{n}" for n in range(8)] + [f"consumer-{n}" for n in range(7)]
        clients: list[Callable[[str, threading.Event], None]] = [
            *(partial(steady_producer if "producer" in name else steady_consumer, name=name) for name in quiet),
            poller,
            dripper,
            partial(flapper, name="flapper", protocol="classic"),
            partial(flapper, name="flapper-848", protocol="consumer"),
            hog,
        ]
        assert len(clients) == 20
        stop = threading.Event()

        def first_lines() -> dict[str, bool]:
            # Asking all the time would make `apus` a noisy client too.
            stop.wait(2)
            rows = apus.objects("top", "--limit", str(len(NOISY)))
            return {row["clientId"]: NOISY.get(row["clientId"], "no sign") in row["signs"] for row in rows}

        with ThreadPoolExecutor(len(clients)) as pool:
            runs = [pool.submit(client, cluster.bootstrap, stop) for client in clients]
            try:
                require("the first lines", dict.fromkeys(NOISY, True), first_lines, seconds=90)
                rows = {row["clientId"]: row for row in apus.objects("top", "--limit", "100")}
                print(apus.run("top", "--human").decode())
            finally:
                stop.set()
            for run in runs:
                run.result()

        assert {name: rows[name]["signs"] for name in quiet} == dict.fromkeys(quiet, ""), rows
        assert not any(name.startswith("apus-") for name in rows), list(rows)
        assert rows["poller"]["software"].startswith("confluent-kafka-python "), rows["poller"]
        assert (rows["hog"]["principal"], rows["hog"]["address"]) == ("User:ANONYMOUS", "127.0.0.1")
        nodes = [row["clientId"] for row in apus.objects("top", "--nodes", "--limit", "100") if row["node"]]
        assert "apus-replica-1" in nodes, nodes

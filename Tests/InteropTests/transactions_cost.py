#!/usr/bin/env python3
"""Measures the broker's processor time for a transaction of each client.

A transaction has 100 records of 1 KB over 10 partitions. Beside it stand the same records of the same
client, only idempotent. Clients cut their requests differently, so their ratios differ.
"""

import argparse
import os

import wire
from broker import Broker
from clients import transactional
from definitions import API, errors
from harness import scratch_folder

TOPIC, PARTITIONS, RECORDS, VALUE = "cost", 10, 100, os.urandom(1000)
#: Longer than a client takes for its records: each partition gets one batch.
LINGER_MS = 30


def send(producer, in_transaction):
    if in_transaction:
        producer.begin()
    for number in range(RECORDS):
        producer.send(TOPIC, number % PARTITIONS, VALUE)
    if in_transaction:
        producer.commit()
    else:
        producer.flush()


def measure(options, client, in_transaction) -> float:
    """Milliseconds of a new broker's processor for the records of one transaction."""
    with scratch_folder(keep=False) as folder, Broker(options.brokerd, folder) as broker:
        with wire.Connection(broker.address) as connection:
            topic = {"name": TOPIC, "numPartitions": PARTITIONS, "replicationFactor": 1}
            assert not errors(API("CreateTopics", 7).ask(connection, {"topics": [topic]}))
        producer = client(broker.address, "cost" if in_transaction else None, linger_ms=LINGER_MS)
        for _ in range(10):
            send(producer, in_transaction)
        before = broker.processor_seconds()
        for _ in range(options.count):
            send(producer, in_transaction)
        used = broker.processor_seconds() - before
        producer.close()
        with wire.Connection(broker.address) as connection:
            request = wire.fetch_body([(TOPIC, 0, 0, 1)])
            end = wire.Fetched(connection.ask(wire.FETCH, 11, request)).only().high_watermark
        # A refusal would be cheap. A marker takes an offset, too; the last one may be on its way.
        least = (10 + options.count) * (RECORDS // PARTITIONS + in_transaction) - in_transaction
        assert end >= least, f"{client.name}: partition 0 ends at {end}, not at {least}"
    return used * 1000 / options.count


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--count", type=int, default=300, help="transactions in a round; 300")
    parser.add_argument("--rounds", type=int, default=3, help="of which the best counts; 3")
    options = parser.parse_args()
    print("| client | transaction | plain | ratio |\n|---|---:|---:|---:|")
    for client in transactional.ALL:
        rounds = [
            (measure(options, client, False), measure(options, client, True))
            for _ in range(options.rounds)
        ]
        plain, whole = map(min, zip(*rounds))
        print(f"| {client.name} | {whole:.2f} | {plain:.2f} | {whole / plain:.2f} |", flush=True)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures what TLS costs the broker: processor time for a gigabyte, and for a handshake.

One connection writes batches of a megabyte, and reads them back from the page cache. Only the
broker's time is counted, so the speed of this client matters little. `openssl speed` is the limit:
what the same cipher costs on blocks as large as TLS's records.
"""

import argparse
import os
import subprocess
import time

import wire
from broker import Broker
from definitions import API, errors
from harness import scratch_folder
from secure import STORES, client_tls

TOPIC = "cost"
RECORDS = 1000
#: Each measurement ends after so many batches, or seconds.
BATCHES, SECONDS = 1000, 5
CIPHERS = {
    "TLS_AES_128_GCM_SHA256": "aes-128-gcm",
    "TLS_AES_256_GCM_SHA384": "aes-256-gcm",
    "TLS_CHACHA20_POLY1305_SHA256": "chacha20-poly1305",
}


def measure(broker, step, limit) -> tuple:
    """Calls `step(number)` again and again: (how often, the broker's seconds for each)."""
    count, before, end = 0, broker.processor_seconds(), time.monotonic() + SECONDS
    while count < limit and time.monotonic() < end:
        step(count)
        count += 1
    return count, (broker.processor_seconds() - before) / count


def transfer(broker, connection) -> tuple:
    """The broker's seconds for a gigabyte: (produced, fetched)."""
    topic = {"name": TOPIC, "numPartitions": 1, "replicationFactor": 1}
    assert not errors(API("CreateTopics", 7).ask(connection, {"topics": [topic]}))
    batch = wire.batch([os.urandom(1000) for _ in range(RECORDS)])
    body = wire.produce_body(TOPIC, 0, batch)

    def produce(number):
        found = wire.read_produced(connection.ask(wire.PRODUCE, 3, body))
        assert found == (0, number * RECORDS), f"error and offset of batch {number}: {found}"

    def fetch(number):
        request = wire.fetch_body([(TOPIC, 0, number % written * RECORDS, len(batch))])
        part = wire.Fetched(connection.ask(wire.FETCH, 11, request)).only()
        assert len(part.records) == len(batch), f"error {part.error}, {len(part.records)} bytes"

    written, producing = measure(broker, produce, BATCHES)
    _, fetching = measure(broker, fetch, 3 * BATCHES)
    return tuple(seconds * 1e9 / len(batch) for seconds in (producing, fetching))


def cipher_alone(suite, *options) -> float:
    """Seconds for a gigabyte."""
    command = ["openssl", "speed", "-mr", "-seconds", "1", "-bytes", "16384", *options]
    done = subprocess.run([*command, "-evp", CIPHERS[suite]], capture_output=True, check=True)
    [result] = [line for line in done.stdout.decode().splitlines() if line.startswith("+F:")]
    return 1e9 / float(result.rsplit(":", 1)[1])


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--brokerd", required=True)
    brokerd, tls = parser.parse_args().brokerd, client_tls()
    rows = {}
    with scratch_folder(keep=False) as folder, Broker(brokerd, folder) as broker:
        with wire.Connection(broker.address) as connection:
            rows["plain text"] = transfer(broker, connection)

    def shake_hands(_):
        with wire.Connection(broker.address, tls=tls) as connection:
            connection.ask(wire.API_VERSIONS, 0)

    settings = STORES | {"listeners": "SSL://127.0.0.1:0"}
    with scratch_folder(keep=False) as folder, Broker(brokerd, folder, settings) as broker:
        handshakes, each = measure(broker, shake_hands, float("inf"))
        with wire.Connection(broker.address, tls=tls) as connection:
            suite, version, _ = connection.socket.cipher()
            rows[f"{version}, {suite}"] = transfer(broker, connection)
    rows["`openssl speed` of that cipher"] = (cipher_alone(suite, "-decrypt"), cipher_alone(suite))

    print("| processor seconds for a GB | produce | fetch |\n|---|---|---|")
    for name, (producing, fetching) in rows.items():
        print(f"| {name} | {producing:.2f} | {fetching:.2f} |")
    print(
        f"\nFull handshakes (ECDSA P-256), each with one request: {handshakes / SECONDS:.0f} a"
        f" second, one after the other. Each takes {each * 1000:.2f} ms of the broker's time."
    )


if __name__ == "__main__":
    main()

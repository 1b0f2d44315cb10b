"""Measures change capture beside pg_recvlogical and Debezium, in one run. `scripts/interop --connector-cost` calls it.

Each reads the same backlog from a slot of its own, one after another. The first third warms it up, and the rest is
measured. APUS_DEBEZIUM_CLASSPATH names the jars of Debezium and of Kafka Connect, whose standalone worker then runs too.
"""

import argparse
import os
import signal
import subprocess
import time
from pathlib import Path

import confluent_kafka

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--brokerd", type=Path, required=True, help="apus lies beside it")
parser.add_argument("--rows", type=int, default=900_000)
OPTIONS = parser.parse_args()
os.environ["APUS_BIN"] = str(OPTIONS.brokerd.resolve().parent)

from lab import PLAIN_JSON, Broker, Lab, Postgres, Process, free_port, until

CLASSPATH = os.environ.get("APUS_DEBEZIUM_CLASSPATH")
TABLE = "CREATE TABLE {0} (id bigint PRIMARY KEY, customer integer, amount numeric(10, 2), note text, at timestamp);"
ROWS = "INSERT INTO {0} SELECT g, g % 1000, g % 5000 / 100.0, 'order ' || g, '2024-05-01' FROM generate_series({1}, {2}) g;"


def processor_seconds(process):
    fields = Path(f"/proc/{process.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_megabytes(process):
    status = Path(f"/proc/{process.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6


class Bench(Lab):
    def __init__(self):
        super().__init__()
        self.database = Postgres(self, "--max_wal_size=8GB")
        self.broker = Broker(self)
        self.client = confluent_kafka.Consumer({"bootstrap.servers": self.broker.address, "group.id": "cost", "log_level": 0})
        self.addCleanup(self.client.close)
        self.offsets = self.folder()

    def settings(self, name, table, more):
        return self.database.capture() | more | {
            "name": name, "topic.prefix": name, "slot.name": name, "publication.name": table,
            "table.include.list": f"public.{table}"}

    def end(self, topic):
        """With the markers of transactions, which are fewer than one offset in a thousand."""
        return self.client.get_watermark_offsets(confluent_kafka.TopicPartition(topic, 0), 30)[1]

    def start(self, who, settings):
        if who == "apus":
            return self.broker.connect(settings)
        worker = {"bootstrap.servers": self.broker.address, "listeners": f"http://127.0.0.1:{free_port()}",
                  "offset.storage.file.filename": self.offsets / settings["name"],
                  "plugin.discovery": "service_load", "key.converter": PLAIN_JSON["key.converter"],
                  "value.converter": PLAIN_JSON["value.converter"]}
        files = [self.file("\n".join(f"{key}={value}" for key, value in each.items()), "settings.properties")
                 for each in (worker, settings)]
        # The heap and the collector are those of Kafka's connect-standalone.sh.
        return Process(self, ["java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", CLASSPATH,
                              "org.apache.kafka.connect.cli.ConnectStandalone", *files])

    def has_slot(self, name):
        return self.database.sql(f"SELECT count(*) FROM pg_replication_slots WHERE slot_name = '{name}' AND active") == "1"

    def prepare(self, who, settings, table):
        """Runs it until it streams, so that it has its slot and its position."""
        topic = f"{settings['name']}.public.{table}"
        self.broker.apus("topic", "create", topic, "--partitions", "1")
        process = self.start(who, settings)
        until(lambda: self.has_slot(settings["name"]), process.tail)
        before = self.end(topic)
        self.database.sql(f"INSERT INTO {table} (id) SELECT least(min(id), 0) - 1 FROM {table}")
        until(lambda: self.end(topic) > before, process.tail)
        process.stop(signal.SIGTERM)

    def measure(self, process, progress, rows):
        """Returns rows a second, microseconds of processor time a row, and the peak memory."""
        points = []
        for goal in (rows // 3, rows):
            until(lambda goal=goal: progress() >= goal, process.tail, 900)
            points.append((progress(), time.monotonic(), processor_seconds(process)))
        count, seconds, used = (late - early for early, late in zip(*points))
        figures = count / seconds, used / count * 1e6, peak_megabytes(process)
        process.stop(signal.SIGTERM)
        return figures

    def limit(self, rows):
        path = self.folder() / "changes"
        command = [self.database.bin / "pg_recvlogical", "-d", self.database.login(), "--start", "-F", "0", "-f", path,
                   "-o", "proto_version=1", "-o", "publication_names=orders"]
        end = self.database.sql("SELECT pg_current_wal_lsn()")
        subprocess.run([*command, "-S", "size", "-E", end], check=True)
        size = path.stat().st_size
        path.write_bytes(b"")
        # The rows have nearly the same length, and the last messages are not rows.
        return self.measure(Process(self, [*command, "-S", "bare"]), lambda: path.stat().st_size / (size - 1000) * rows, rows)

    def stream(self, rows):
        self.database.sql(TABLE.format("orders") + "CREATE PUBLICATION orders FOR TABLE orders")
        runs = [(who, form, self.settings(f"{who}_{form}", "orders", more | {"snapshot.mode": "no_data"}))
                for form, more in (("payloads", PLAIN_JSON), ("schemas", {}))
                for who in ["apus"] + ["debezium"] * bool(CLASSPATH)]
        for who, _, settings in runs:
            self.prepare(who, settings, "orders")
        for slot in ("size", "bare"):
            self.database.sql(f"SELECT pg_create_logical_replication_slot('{slot}', 'pgoutput')")
        self.database.sql("".join(ROWS.format("orders", first, first + 999) for first in range(1, rows, 1000)))
        print("| Reader | JSON | Rows a second | Of pg_recvlogical | Processor time a row | Peak memory |\n|---|---|---:|---:|---:|---:|")
        bare = self.limit(rows)
        print(f"| pg_recvlogical | | {bare[0]:,.0f} | 1 | {bare[1]:.1f} µs | {bare[2]:.0f} MB |", flush=True)
        for who, form, settings in runs:
            topic = f"{settings['name']}.public.orders"
            rate, cost, memory = self.measure(self.start(who, settings), lambda topic=topic: self.end(topic), rows)
            print(f"| {who} | {form} | {rate:,.0f} | {rate / bare[0]:.2f} | {cost:.1f} µs | {memory:.0f} MB |", flush=True)
            self.broker.apus("topic", "delete", topic, "--execute")

    def memory(self, rows):
        """One snapshot and one transaction of so many rows."""
        table = f"rows{rows}"
        self.database.sql(TABLE.format(table) + ROWS.format(table, 1, rows))
        settings = self.settings(table, table, PLAIN_JSON)
        topic = f"{table}.public.{table}"
        self.broker.apus("topic", "create", topic, "--partitions", "1")
        process = self.start("apus", settings)
        until(lambda: self.end(topic) >= rows and self.has_slot(table), process.tail, 900)
        snapshot = peak_megabytes(process)
        self.database.sql(ROWS.format(table, rows + 1, 2 * rows))
        until(lambda: self.end(topic) >= 2 * rows, process.tail, 900)
        print(f"{rows:,} rows: {snapshot:.0f} MB after a snapshot, {peak_megabytes(process):.0f} MB after a transaction too")
        process.stop(signal.SIGTERM)


def main():
    bench = Bench()
    try:
        bench.stream(OPTIONS.rows)
        for rows in (OPTIONS.rows // 10, OPTIONS.rows):
            bench.memory(rows)
    finally:
        bench.doCleanups()


if __name__ == "__main__":
    main()

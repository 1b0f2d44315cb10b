"""Real processes on loopback for the tests of connectors. Each is ended by its pid.

APUS_BIN names the folder of the programs, and APUS_POSTGRES_BIN that of another PostgreSQL than Debian's.
"""

import fcntl
import glob
import http.client
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
import unittest
import uuid
from pathlib import Path

import confluent_kafka

BIN = Path(os.environ["APUS_BIN"])
PASSWORD = "s3cret-word"
DEBEZIUM = "io.debezium.connector.postgresql.PostgresConnector"
PLAIN_JSON = {
    f"{part}.converter{name}": value
    for part in ("key", "value")
    for name, value in (("", "org.apache.kafka.connect.json.JsonConverter"), (".schemas.enable", "false"))
}


def postgres_programs():
    return Path(os.environ.get("APUS_POSTGRES_BIN") or max(glob.glob("/usr/lib/postgresql/*/bin")))


def free_port():
    """For a server that cannot take port 0, or that must get its port again after a kill."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def until(holds, what, seconds=90):
    """Returns the first true result. `what` is text for the failure, or a function that gives it."""
    end = time.monotonic() + seconds
    while not (result := holds()):
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds} s: {what() if callable(what) else what}")
        time.sleep(0.02)
    return result


def call(port, method, path, body=None, headers=None):
    """Returns the status, and the JSON or the text of the response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        data = body if body is None or isinstance(body, bytes) else json.dumps(body)
        connection.request(method, path, data, {"Content-Type": "application/json", **(headers or {})})
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
    finally:
        connection.close()
    try:
        return response.status, json.loads(text)
    except ValueError:
        return response.status, text


def payload(data):
    """A key or a value of JsonConverter, without its schema."""
    value = None if data is None else json.loads(data)
    return value["payload"] if isinstance(value, dict) and value.keys() == {"schema", "payload"} else value


class Process:
    """Starts at once, and can be started again. Its output goes to a file."""

    def __init__(self, lab, command, ready=None, **options):
        self.command, self.ready, self.options = [str(word) for word in command], ready, options
        self.path = lab.folder() / "output"
        self.process = None
        lab.addCleanup(self.stop)
        self.start()

    def start(self):
        before = self.output.count(self.ready) if self.ready else 0
        with self.path.open("ab") as file:
            self.process = subprocess.Popen(self.command, stdout=file, stderr=file, **self.options)
        if self.ready:
            until(lambda: self.output.count(self.ready) > before or self.process.poll() is not None, self.tail)
            assert self.process.poll() is None, self.tail()

    @property
    def output(self):
        return self.path.read_text(errors="replace") if self.path.exists() else ""

    def tail(self):
        return self.output[-3000:]

    def says(self, text, seconds=90):
        until(lambda: text in self.output, lambda: f"{text!r} in {self.tail()}", seconds)

    def wait(self):
        until(lambda: self.process.poll() is not None, self.tail)
        return self.process.returncode

    def stop(self, how=signal.SIGKILL):
        if self.process.poll() is None:
            self.process.send_signal(how)
        return self.wait()


class Disk:
    """An ext4 in a file, which can lose what was not synced. The test is skipped if it may not mount one."""

    SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2

    def __init__(self, lab):
        self.image, self.path = lab.folder() / "image", lab.folder()
        with self.image.open("wb") as file:
            file.truncate(2 << 30)
        try:
            subprocess.run(["mkfs.ext4", "-q", "-m0", self.image], check=True, capture_output=True)
            self.mount()
        except (OSError, subprocess.CalledProcessError) as error:
            lab.skipTest(f"it needs root, mkfs.ext4 and a loop device: {error}")
        lab.addCleanup(self.unmount)

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True, capture_output=True)

    def unmount(self):
        subprocess.run(["umount", self.path], check=True)

    def lose_power(self):
        assert self.path.is_mount()
        descriptor = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(descriptor, self.SHUTDOWN, struct.pack("I", self.WITHOUT_FLUSH))
        os.close(descriptor)
        self.unmount()
        self.mount()


class Broker(Process):
    def __init__(self, lab, *settings, protocol="PLAINTEXT", disk=None):
        self.lab, self.address, self.disk = lab, f"127.0.0.1:{free_port()}", disk
        self.data = disk.path / "data" if disk else lab.folder()
        lines = [f"listeners={protocol}://{self.address}", f"log.dirs={self.data}", "console.listener=",
                 "group.initial.rebalance.delay.ms=0", *settings]
        super().__init__(lab, [BIN / "brokerd", lab.file("\n".join(lines))], ready="ready ")

    def cut_power(self):
        """It needs a disk. The broker's next start takes the machine for rebooted."""
        self.stop()
        self.disk.lose_power()
        boot, lives = Path("/proc/sys/kernel/random/boot_id").read_text().strip(), self.data / "apus-lives"
        if lives.exists():
            lives.write_text(lives.read_text().replace(boot, str(uuid.uuid4())))

    def apus(self, *words, **options):
        command = [BIN / "apus", *map(str, words), "-b", self.address]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **options)

    def connect(self, settings, *words, **options):
        """Starts `apus connect run`."""
        path = self.lab.file(json.dumps(settings), "connector.json")
        return Process(self.lab, [BIN / "apus", "connect", "run", path, "-b", self.address, *words], **options)

    def produce(self, topic, records, **options):
        """Takes pairs of a key and a value. What is not bytes or None becomes JSON."""
        producer = confluent_kafka.Producer({"bootstrap.servers": self.address, "enable.idempotence": True})
        for pair in records:
            key, value = (each if each is None or isinstance(each, bytes) else json.dumps(each) for each in pair)
            producer.produce(topic, value, key, **options)
        assert producer.flush(60) == 0

    def reader(self, topic):
        return Reader(self.lab, self.address, topic)


class Reader:
    """Collects the committed records of a topic, which need not exist yet."""

    def __init__(self, lab, address, topic):
        settings = {"group.id": "test", "enable.auto.commit": False, "fetch.wait.max.ms": 50, "log_level": 0}
        self.consumer = confluent_kafka.Consumer({"bootstrap.servers": address, **settings})
        self.topic, self.records = topic, []
        lab.addCleanup(self.consumer.close)

    def poll(self):
        if not self.consumer.assignment():
            found = self.consumer.list_topics(timeout=30).topics.get(self.topic)
            start = confluent_kafka.OFFSET_BEGINNING
            if found and found.partitions:
                self.consumer.assign([confluent_kafka.TopicPartition(self.topic, n, start) for n in found.partitions])
        self.records += [record for record in self.consumer.consume(10_000, 0.02) if not record.error()]
        return self.records

    def at_least(self, count, process=None):
        def problem():
            return f"{count} records in {self.topic}, not {len(self.records)}; {process.tail() if process else ''}"

        until(lambda: len(self.poll()) >= count, problem)
        return self.records


class Gateway(Process):
    """A gatewayd with Connect's routes and a registry."""

    def __init__(self, lab, broker, *settings, **options):
        self.port, self.registry = free_port(), f"http://127.0.0.1:{free_port()}"
        lines = [f"bootstrap.servers={broker.address}", f"listeners={self.registry}", "records.listeners="]
        lines += [f"connect.listeners=http://127.0.0.1:{self.port}", *settings]
        super().__init__(lab, [BIN / "gatewayd", lab.file("\n".join(lines))], ready="ready ", **options)

    def call(self, *arguments, **options):
        return call(self.port, *arguments, **options)


class Postgres(Process):
    """A server with logical replication and SCRAM logins. With `primary` it is a standby of that one."""

    def __init__(self, lab, *flags, primary=None):
        self.bin, self.port = postgres_programs(), free_port()
        # Its user may not be able to enter the test's own folder.
        self.home = Path(tempfile.mkdtemp(prefix="apus-postgres-"))
        lab.addCleanup(shutil.rmtree, self.home, True)
        (self.home / "password").write_text(PASSWORD)
        self.owner = {"cwd": self.home}
        if os.geteuid() == 0:
            self.owner |= {"user": "postgres", "group": "postgres", "extra_groups": []}
            shutil.chown(self.home, "postgres")
        if primary:
            self.tool("pg_basebackup", "-D", "data", "-R", "-N", "-c", "fast", "-d", primary.login())
        else:
            self.tool("initdb", "-N", "-D", "data", "-U", "postgres", "-A", "scram-sha-256", "--pwfile=password",
                      "-E", "UTF8", "--locale=C")
        command = [self.bin / "postgres", "-D", "data", f"--port={self.port}", "--listen_addresses=127.0.0.1",
                   "--unix_socket_directories=", "--wal_level=logical", "--fsync=off", *flags]
        super().__init__(lab, command, ready="database system is ready to accept", **self.owner)

    def tool(self, name, *words):
        subprocess.run([self.bin / name, *words], check=True, stdout=subprocess.DEVNULL, **self.owner)

    def stop(self, how=signal.SIGQUIT):
        """SIGQUIT ends all of its processes without a checkpoint, so the next start recovers as after a crash."""
        return super().stop(how)

    def login(self, database="postgres"):
        return f"host=127.0.0.1 port={self.port} user=postgres password={PASSWORD} dbname={database}"

    def psql(self, database="postgres"):
        return [self.bin / "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.login(database) + " client_encoding=UTF8"]

    def sql(self, script, database="postgres"):
        done = subprocess.run(self.psql(database), input=script, capture_output=True, encoding="utf-8", check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def rows(self, query, database="postgres"):
        return json.loads(self.sql(f"SELECT coalesce(json_agg(each), '[]') FROM ({query}) each", database))

    def capture(self, database="postgres"):
        """Debezium's usual settings, without a list of tables."""
        return {"name": "shop", "connector.class": DEBEZIUM, "plugin.name": "pgoutput", "topic.prefix": "shop",
                "database.hostname": "127.0.0.1", "database.port": str(self.port), "database.user": "postgres",
                "database.password": PASSWORD, "database.dbname": database}


class Session:
    """A psql that stays connected, so that a transaction can stay open."""

    def __init__(self, lab, postgres, database="postgres"):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = subprocess.Popen(postgres.psql(database), encoding="utf-8", **pipes)
        lab.addCleanup(self.process.communicate)

    def run(self, script):
        """Returns when the statements have ended."""
        print(f"{script};\n\\echo ended", file=self.process.stdin, flush=True)
        lines = []
        while (line := self.process.stdout.readline()) != "ended\n":
            assert line, "".join(lines)
            lines.append(line)


class Lab(unittest.TestCase):
    """A test whose files and processes are removed at its end."""

    def folder(self):
        path = Path(tempfile.mkdtemp(prefix="apus-connect-"))
        self.addCleanup(shutil.rmtree, path, True)
        return path

    def file(self, text, name="settings"):
        path = self.folder() / name
        path.write_text(text, encoding="utf-8")
        return path

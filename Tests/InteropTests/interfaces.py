"""The interfaces of the programs, as lines that `scripts/compatibility` compares with a release's.

    interfaces.py PROGRAMS BASELINES    fails if a line of BASELINES/PROGRAM.txt is no longer true
    interfaces.py PROGRAMS BASELINES --record    writes those files

Commands, flags and settings come from the help. The rest comes from a broker and a gateway that it
starts on loopback: the ready line, HTTP routes with their status and JSON keys, metrics with their
labels, and the keys and columns that `apus` prints. It needs only Python's standard library.
"""

import http.client
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from broker import Broker
from gateway import Gateway, avro_record

FLAG = r"(?<![\w-])--?[a-zA-Z][\w-]*"
SCHEMA = {"schema": avro_record("Order"), "metadata": {"properties": {"owner": "shop"}}}
SCAN = {"leader": "1", "topic": "t", "partition": "0", "from": "0", "to": "1", "search": ""}
JSON, V2 = "application/json", "application/vnd.kafka.{}.v2+json"

# Method, path and body, in an order in which each succeeds. An earlier response gives GUID and CLUSTER.
REGISTRY: list[tuple[str, str, Any]] = [
    ("POST", "/subjects/s/versions", SCHEMA),
    ("POST", "/subjects/s", SCHEMA),
    ("POST", "/compatibility/subjects/s/versions", SCHEMA),
    ("POST", "/compatibility/subjects/s/versions/latest?verbose=true", SCHEMA),
    ("POST", "/apus/decode", {"records": [{"topic": "t", "value": "AAAAAAEC"}]}),
    *(
        ("GET", path, None)
        for path in (
            "/",
            "/health",
            "/contexts",
            "/contexts/./subjects",
            "/schemas",
            "/schemas/types",
            "/schemas/ids/1?fetchMaxId=true&includeSubjects=true",
            "/schemas/ids/1/schema",
            "/schemas/ids/1/subjects",
            "/schemas/ids/1/versions",
            "/schemas/guids/GUID",
            "/schemas/guids/GUID/ids",
            "/subjects",
            "/subjects/s/metadata?key=owner&value=shop",
            "/subjects/s/versions",
            "/subjects/s/versions/latest",
            "/subjects/s/versions/1/schema",
            "/subjects/s/versions/1/referencedby",
            "/subjects/missing/versions",
        )
    ),
    *(
        (method, path, body if method == "PUT" else None)
        for name, body in (("config", {"compatibility": "FULL"}), ("mode", {"mode": "READWRITE"}))
        for path in (f"/{name}", f"/{name}/s")
        for method in ("PUT", "GET", "DELETE")
    ),
    ("POST", "/subjects/old/versions", SCHEMA),
    ("DELETE", "/subjects/old/versions/1", None),
    ("DELETE", "/subjects/old?permanent=true", None),
]
RECORDS: list[tuple[str, str, Any]] = [
    ("POST", "/topics/t", {"records": [{"key": "k", "value": 1}]}),
    ("POST", "/topics/t/partitions/0", {"records": [{"value": 2}]}),
    *(
        ("GET", path, None)
        for path in (
            "/",
            "/brokers",
            "/topics",
            "/topics/t",
            "/topics/t/partitions",
            "/topics/t/partitions/0",
            "/topics/t/partitions/0/offsets",
            "/topics/t/partitions/0/records?offset=0",
            "/topics/t/records?from=earliest",
            "/topics/missing",
            "/v3/clusters",
            "/v3/clusters/CLUSTER",
            "/kafka/v3/clusters",
        )
    ),
    ("POST", "/v3/clusters/CLUSTER/topics/t/records", {"value": {"type": "JSON", "data": 3}}),
]
CONSOLE: list[tuple[str, str, Any]] = [
    ("GET", "/", None),
    ("POST", "/health", {}),
    ("POST", "/filter", {"search": "key:k"}),
    ("POST", "/scan", SCAN),
    ("POST", "/produce", {"topic": "t", "key": "k", "value": "v"}),
    ("POST", "/logout", {}),
]
# The columns have every part that a description can have.
DEFINITIONS = """
    CREATE STREAM s (v STRING) WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'KAFKA');
    CREATE STREAM wide (k STRING KEY, h BYTES HEADER('h'), d DECIMAL(4, 2), a ARRAY<INT>,
        n STRUCT<i INT>) WITH (KAFKA_TOPIC = 'wide', VALUE_FORMAT = 'JSON', PARTITIONS = 1);
    CREATE STREAM narrow (k STRING KEY, v STRING)
        WITH (KAFKA_TOPIC = 'narrow', VALUE_FORMAT = 'JSON', PARTITIONS = 1);
    CREATE TABLE counts AS SELECT k, COUNT(*) AS n FROM narrow GROUP BY k;
    INSERT INTO narrow WITH (QUERY_ID = 'Q') SELECT k, CAST(d AS STRING) AS v FROM wide;
"""
QUESTIONS = [
    *(f"SHOW {what}" for what in ("TOPICS", "STREAMS", "TABLES", "QUERIES")),
    *(f"DESCRIBE {name}" for name in ("wide", "narrow", "counts")),
    "EXPLAIN Q",
]
SELECT = "SELECT ROWTIME FROM s LIMIT 1;"
SQL: list[tuple[str, str, Any]] = [
    ("GET", "/", None),
    ("GET", "/info", None),
    ("POST", "/ksql", {"ksql": DEFINITIONS}),
    ("POST", "/ksql", {"ksql": "".join(f"{question};" for question in QUESTIONS)}),
    ("POST", "/ksql", {"ksql": "SET 'commit.interval.ms' = '1'; SHOW TABLES;"}),
    ("POST", "/ksql", {"ksql": "DESCRIBE missing;"}),
    ("POST", "/query", {"ksql": SELECT}),
    ("POST", "/query-stream", {"sql": SELECT}),
    ("POST", "/close-query", {"queryId": "missing"}),
    ("GET", "/status/stream/S/create", None),
    ("GET", "/healthcheck", None),
]
PROBES: list[tuple[str, str, Any]] = [("GET", f"/{n}z", None) for n in ("live", "health", "ready")]
# Each prints a table, and with --json objects.
LISTINGS = [
    "cluster",
    "topic list",
    "topic describe t",
    "group list",
    "group describe g",
    "transaction list",
    "config get --topic t",
    "broker list",
    "quorum status",
    "feature list",
    "archive status",
    "schema list",
]


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def keys(value: Any, path: str = "") -> Iterator[str]:
    """The path of each key in a JSON value."""
    if isinstance(value, list):
        for element in value:
            yield from keys(element, path + "[]")
    elif isinstance(value, dict):
        for key, member in value.items():
            yield f"{path}.{key}"
            # The keys of `statusCount` are data: the state that a query has at the moment.
            if key != "statusCount":
                yield from keys(member, f"{path}.{key}")


def flags(help_text: str) -> set[str]:
    """Those of the usage and of the list of options. Prose may name the flags of other commands."""
    usage = help_text.split("\n\n")[0]
    options = re.findall(r"(?m)^  (-\S.*?)(?:  |$)", help_text)
    return set(re.findall(FLAG, " ".join([usage, *options])))


def commands(apus: Path) -> Iterator[str]:
    for word, rest in re.findall(r"(?m)^  ([a-z]+) ?([a-z|-]*[a-z])?", output_of(apus, "--help")):
        is_family = "|" in rest or word in ("broker", "migrate")
        for name in [f"{word} {one}" for one in rest.split("|")] if is_family else [word]:
            yield f"command {name}"
            for flag in flags(output_of(apus, *name.split(), "--help")):
                yield f"command {name} {flag}"


def daemon(program: Path) -> Iterator[str]:
    text = output_of(program, "--help")
    yield from (f"flag {flag}" for flag in flags(text))
    if program.name == "gatewayd":
        yield from (f"variables {name}" for name in re.findall(r"\b[A-Z_]+_\*", text))
        names = re.findall(r"(?m)^  (\S+)", text.split("Settings, with")[1])
        yield from (f"setting {name}" for name in names)
    elif program.name == "brokerd":
        for section in output_of(program, "--print-config-docs").split("\n## ")[1:]:
            title = section.split("\n")[0].lower()
            kind = next((word for word in ("topic", "group") if title.startswith(word)), "broker")
            yield from (f"{kind} setting {n}" for n in re.findall(r"(?m)^\| `(\S+)` \|", section))


def request(
    listener: str, address: str, method: str, path: str, body: Any = None
) -> tuple[int, str]:
    is_v2 = method == "POST" and path.startswith("/topics")
    fields = {"Content-Type": V2.format("json") if is_v2 else JSON}
    if listener == "console":
        fields["Origin"] = f"http://{address}"
    elif listener == "registry":
        fields["Confluent-Accept-Unknown-Properties"] = "true"
    elif path.endswith("offset=0"):
        fields["Accept"] = V2.format("json")
    connection = http.client.HTTPConnection(address, timeout=120)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), fields)
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")
    finally:
        connection.close()


def routes(listener: str, address: str, calls: list[tuple[str, str, Any]]) -> Iterator[str]:
    known = {"GUID": "", "CLUSTER": ""}
    for method, path, body in calls:
        filled = path.replace("GUID", known["GUID"]).replace("CLUSTER", known["CLUSTER"])
        status, text = request(listener, address, method, filled, body)
        name = f"route {listener} {method} {path}"
        yield f"{name} status {status}"
        for value in text.splitlines() if path == "/query-stream" else [text]:
            if value.startswith(("{", "[")):
                yield from (f"{name} key {key}" for key in keys(json.loads(value)))
        for word, key in (("GUID", "guid"), ("CLUSTER", "cluster_id")):
            if found := re.search(rf'"{key}": ?"([^"]+)"', text):
                known[word] = found[1]


def metrics(address: str) -> Iterator[str]:
    text = request("metrics", address, "GET", "/metrics")[1]
    yield from (f"metric {name}" for name in re.findall(r"(?m)^# TYPE (\S+ \w+)", text))
    for name, labels in set(re.findall(r"(?m)^(\w+)\{(.*)\} ", text)):
        yield from (
            f"metric {name} label {label}" for label in re.findall(r'(\w+)="[^"]*"', labels)
        )


def ready_words(process: Broker) -> Iterator[str]:
    return (f"ready {name}" for name in re.findall(r" ([\w.]+)=", process.ready_line))


def listings(apus: Callable[..., str]) -> Iterator[str]:
    for name in LISTINGS:
        for line in apus(*name.split(), "--json").splitlines():
            yield from (f"output {name} key {key}" for key in keys(json.loads(line)))
        for line in re.findall(r"(?m)^[A-Z %-]*[A-Z]$", apus(*name.split())):
            yield from (f"output {name} column {title}" for title in re.split(r"  +", line.strip()))


def sql_listings(apus: Callable[..., str]) -> Iterator[str]:
    """A table has the same columns as these keys."""
    for question in QUESTIONS:
        for line in apus("sql", question, "--json").splitlines():
            yield from (f"output sql {question} key {key}" for key in keys(json.loads(line)))


def survey(programs: Path, folder: Path, wanted: dict[str, set[str]]) -> dict[str, set[str]]:
    found = {name: set(daemon(programs / name)) for name in ("brokerd", "controllerd", "gatewayd")}
    found["apus"] = set(commands(programs / "apus"))
    settings = {
        "metrics.listener": "127.0.0.1:0",
        "console.listener": "127.0.0.1:0",
        "console.write": "true",
        "remote.storage.url": f"file://{folder}/bucket",
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
    }
    # The help lists `sql.listeners`, so this covers the setting's other name.
    sql = {"sql.listener": "http://127.0.0.1:0", "sql.state.dir": f"{folder}/state"}
    with (
        Broker(str(programs / "brokerd"), folder / "broker", settings) as broker,
        Gateway(str(programs / "gatewayd"), folder / "gateway", broker.address, sql) as gateway,
    ):

        def apus(*words: str) -> str:
            where = ["--registry", gateway.url] if words[0] == "schema" else ["-b", broker.address]
            return output_of(programs / "apus", *words, *where)

        def listener(name: str) -> str:
            return re.findall(rf"{name} at http://([\d.:]+)", broker.log_text())[0]

        apus("topic", "create", "t", "--config", "retention.ms=-1")
        found["gatewayd"] |= {*ready_words(gateway), *routes("registry", gateway.address, REGISTRY)}
        found["gatewayd"] |= {*routes("records", gateway.records_address, RECORDS)}
        sql_address = re.findall(r" sql=http://(\S+)", gateway.ready_line)[0]
        apus("group", "reset-offsets", "g", "--topic", "t", "--to-earliest", "--execute")
        found["brokerd"] |= {*ready_words(broker), *routes("console", listener("console"), CONSOLE)}
        # Some metrics and keys appear only after work in the background, such as the first catalog.
        deadline = time.monotonic() + (60 if wanted else 10)
        while True:
            found["brokerd"] |= {*routes("metrics", listener("metrics"), PROBES)}
            found["brokerd"] |= {*metrics(listener("metrics"))}
            found["gatewayd"] |= {*metrics(gateway.address), *routes("sql", sql_address, SQL)}
            found["apus"] |= {*listings(apus), *sql_listings(apus)}
            is_complete = wanted and all(lines <= found[name] for name, lines in wanted.items())
            if is_complete or time.monotonic() > deadline:
                return found
            time.sleep(0.5)


def main() -> None:
    programs, baselines = Path(sys.argv[1]).absolute(), Path(sys.argv[2])
    records = sys.argv[3:] == ["--record"]
    paths = {n: baselines / f"{n}.txt" for n in ("apus", "brokerd", "controllerd", "gatewayd")}
    wanted = {} if records else {n: set(path.read_text().splitlines()) for n, path in paths.items()}
    with tempfile.TemporaryDirectory() as folder:
        found = survey(programs, Path(folder), wanted)
    if records:
        for name, path in paths.items():
            path.write_text("".join(f"{line}\n" for line in sorted(found[name])))
    lost = [f"{name}: {line}" for name in wanted for line in sorted(wanted[name] - found[name])]
    if lost:
        sys.exit("removed or changed in the programs:\n" + "\n".join(lost))


if __name__ == "__main__":
    main()

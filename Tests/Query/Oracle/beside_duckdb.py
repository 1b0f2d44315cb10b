#!/usr/bin/env python3
"""Times `apus sql` beside DuckDB on one thread, which reads the same JSON from a file, and compares their rows.

    apus dev --schemas -- python Tests/Query/Oracle/beside_duckdb.py APUS [FOLDER]

With a folder that has TPC-H's query texts as q01.sql to q22.sql, it also runs those at scale 0.1, on topics and on
declared streams. A ratio is DuckDB's processor time over that of `apus`, the best of three each. The broker's is not counted.
"""

import json
import math
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import duckdb

COUNT = 600_000
COLUMNS = {"id": "BIGINT", "customer": "VARCHAR", "cents": "BIGINT", "status": "VARCHAR", "placed": "TIMESTAMP",
           "page": "VARCHAR", "address": "JSON"}
FILTER = "SELECT COUNT(*) FROM {} WHERE cents > 9900 AND status = 'paid'"
GROUPING = "SELECT customer, COUNT(*), SUM(cents) FROM {} GROUP BY 1 ORDER BY 1"
QUERIES = {
    "a filter": FILTER.format("orders"),
    "a grouping": GROUPING.format("orders"),
    "a filter on a time": "SELECT COUNT(*) FROM orders WHERE placed::timestamp >= TIMESTAMP '2024-05-20 00:00:00'",
    "DATE_TRUNC": "SELECT DATE_TRUNC('hour', placed::timestamp), SUM(cents) FROM orders GROUP BY 1 ORDER BY 1",
    "a join": "SELECT town, SUM(cents) FROM orders JOIN people ON customer = person GROUP BY 1 ORDER BY 1",
    "lower": "SELECT COUNT(*) FROM orders WHERE lower(status) = 'paid'",
    "ILIKE": "SELECT COUNT(*) FROM orders WHERE page ILIKE '%ITEM-12%'",
    "->>": "SELECT address->>'city', COUNT(*) FROM orders GROUP BY 1 ORDER BY 1",
    "the top ten": "SELECT id, cents FROM orders ORDER BY cents DESC, id LIMIT 10",
    "WITH": "WITH paid AS (SELECT * FROM orders WHERE status = 'paid') SELECT SUM(cents) FROM paid",
    "SELECT * of the top ten": "SELECT * FROM orders ORDER BY cents DESC, id LIMIT 10",
    "a regular expression": "SELECT COUNT(*) FROM orders WHERE page ~ '.*item-1[0-9]+3[?].*'",
    "a filter on Avro": FILTER.format("avro"),
    "a grouping on Avro": GROUPING.format("avro"),
    "a filter on declared Avro": FILTER.format("declared"),
    "a filter on batches of five records": FILTER.format("fives"),
    "a filter on batches of one record": FILTER.format("ones"),
}
TABLES = ["region", "nation", "supplier", "customer", "part", "partsupp", "orders", "lineitem"]


def apus(*arguments: str, given: str = "") -> str:
    result = subprocess.run([sys.argv[1], *arguments], input=given, encoding="utf-8", capture_output=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


def children_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def timed(clock: Callable[[], float], work: Callable[[], list]) -> tuple[float, list]:
    runs = []
    for _ in range(3):
        start, rows = clock(), work()
        runs.append((clock() - start, rows))
    return min(runs, key=lambda run: run[0])


def agree(ours: object, theirs: object) -> bool:
    if isinstance(theirs, list | tuple):
        return len(ours) == len(theirs) and all(map(agree, ours, theirs))
    if isinstance(theirs, int | float | Decimal):
        return math.isclose(float(ours), theirs, rel_tol=1e-9)
    if isinstance(theirs, datetime):
        return datetime.fromisoformat(ours).replace(tzinfo=None) == theirs
    if isinstance(ours, dict):
        return ours == json.loads(theirs)
    return ours == (str(theirs) if isinstance(theirs, date) else theirs)


def ratio(database: duckdb.DuckDBPyConnection, query: str, catalog: str) -> float:
    theirs, expected = timed(time.process_time, lambda: database.execute(query).fetchall())
    ours, lines = timed(children_seconds, lambda: apus("sql", "--json", "--catalog", catalog, query).splitlines())
    rows = [list(json.loads(line).values()) for line in lines]
    assert rows and agree(rows, expected), (query, rows[:3], expected[:3])
    return theirs / ours


def add_view(database: duckdb.DuckDBPyConnection, name: str, file: Path, columns: dict[str, str]) -> None:
    database.execute(f"CREATE OR REPLACE VIEW {name} AS FROM read_ndjson('{file}', columns = {columns})")


def everyday(database: duckdb.DuckDBPyConnection, folder: Path) -> None:
    chance = random.Random(1)
    orders = "".join(json.dumps({
        "id": number, "customer": f"customer-{chance.randrange(1000)}", "cents": chance.randrange(10_000),
        "status": chance.choice(["new", "paid", "Paid", "sent"]),
        "placed": f"2024-05-{chance.randint(1, 28):02}T{chance.randrange(24):02}:{chance.randrange(60):02}:00Z",
        "page": f"/catalog/garden/item-{chance.randrange(9999)}?from=newsletter",
        "address": {"city": f"city-{chance.randrange(50)}"}}, separators=(",", ":")) + "\n" for number in range(COUNT))
    people = "".join(json.dumps({"person": f"customer-{n}", "town": f"town-{n % 20}"}) + "\n" for n in range(1000))
    types = {"BIGINT": "long", "JSON": {"type": "record", "name": "A", "fields": [{"name": "city", "type": "string"}]}}
    fields = [{"name": name, "type": types.get(kind, "string")} for name, kind in COLUMNS.items()]
    for name, text in (
        ("orders", orders), ("people", people), ("s.avsc", json.dumps({"type": "record", "name": "O", "fields": fields}))
    ):
        (folder / name).write_text(text)
    apus("schema", "register", "avro-value", str(folder / "s.avsc"))
    for name, options in (
        ("orders", []), ("avro", ["--schema", "avro-value"]), ("fives", ["--batch-size", "1000"]),
        ("ones", ["--batch-size", "1"]),
    ):
        apus("produce", name, *options, given=orders)
        add_view(database, name, folder / "orders", COLUMNS)
    apus("produce", "people", given=people)
    apus("sql", "--catalog", "everyday", "CREATE STREAM declared WITH (KAFKA_TOPIC = 'avro', VALUE_FORMAT = 'AVRO')")
    add_view(database, "declared", folder / "orders", COLUMNS)
    add_view(database, "people", folder / "people", {"person": "VARCHAR", "town": "VARCHAR"})
    for name, query in QUERIES.items():
        print(f"| {name} | {ratio(database, query, 'everyday'):.2f} |", flush=True)
    apus("topic", "delete", "orders", "--execute")


def tpch(database: duckdb.DuckDBPyConnection, folder: Path, texts: Path) -> None:
    generator = Path(sys.executable).with_name("tpchgen-cli")
    subprocess.run([generator, "parquet", "-s", "0.1", f"--output-dir={folder}"], check=True, capture_output=True)
    for table in TABLES:
        source, file = f"FROM '{folder / table}.parquet'", folder / f"{table}.json"
        columns = {name: kind for name, kind, *_ in database.execute(f"DESCRIBE {source}").fetchall()}
        database.execute(f"COPY ({source}) TO '{file}'")
        add_view(database, table, file, columns)
        apus("produce", table, given=file.read_text())
        listed = ", ".join(f"{name} {kind}" for name, kind in columns.items())
        apus("sql", "--catalog", "streams",
             f"CREATE STREAM {table} ({listed}) WITH (KAFKA_TOPIC = '{table}', VALUE_FORMAT = 'JSON')")
    for catalog in ("topics", "streams"):
        ratios = [ratio(database, (texts / f"q{number:02}.sql").read_text(), catalog) for number in range(1, 23)]
        print(f"| TPC-H on {catalog}: the geometric mean, and the range of its 22 queries "
              f"| {statistics.geometric_mean(ratios):.2f}, from {min(ratios):.2f} to {max(ratios):.2f} |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as scratch, duckdb.connect(config={"threads": 1}) as connection:
        print("| Query | Rate beside DuckDB's |\n|---|---:|")
        everyday(connection, Path(scratch))
        if len(sys.argv) == 3:
            tpch(connection, Path(scratch), Path(sys.argv[2]))

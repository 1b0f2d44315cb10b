#!/usr/bin/env python3
"""Runs generated queries with `apus sql` and with DuckDB, and compares their rows.

Apus runs each of them twice: in batches of columns, and with the row evaluator alone.

    apus dev --schemas -- python Tests/Query/Oracle/duckdb_agrees.py APUS FIRST_SEED COUNT

Each query has a seed of its own, so `SEED 1` runs one again. Each hundred seeds share their records and their
dialect. Two queries in five are joins of regular records, as topics or declared streams, in JSON or Avro.
"""

import itertools
import json
import math
import os
import random
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import duckdb
import joins
from analytic import AnalyticQueries
from queries import (
    CUSTOMER_COLUMNS,
    MACROS,
    ORDER_COLUMNS,
    Queries,
    customers,
    for_duckdb,
    orders,
)

END = "SELECT 0 AS done"
# The regular records are there in each of these forms.
FORMS = ["json", "avro", "json_stream", "avro_stream"]


def apus(*arguments: str, given: str = "", in_columns: bool = True) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.argv[1], *arguments], input=given, encoding="utf-8", capture_output=True, timeout=1800, check=False,
        env=os.environ | {"APUS_SQL_COLUMNS": str(int(in_columns))})


def succeeds(*arguments: str, given: str = "") -> None:
    result = apus(*arguments, given=given)
    assert result.returncode == 0, result.stderr


def is_ksqldb(round_: int) -> bool:
    return round_ % 3 == 1


def load_regular(round_: int, folder: Path, database: duckdb.DuckDBPyConnection) -> None:
    chance, declarations = random.Random(round_), []
    for table, (_, columns) in joins.TABLES.items():
        lines = "\n".join(map(json.dumps, joins.records(table, chance)))
        (folder / table).write_text(lines)
        database.execute(f"CREATE TABLE {table} AS FROM read_json('{folder / table}', columns = {columns})")
        fields = [{"name": name, "type": ["null", kind.lower().replace("bigint", "long")]} for name, kind in columns.items()]
        (folder / "schema.avsc").write_text(json.dumps({"type": "record", "name": table, "fields": fields}))
        listed = ", ".join(f"{name} {kind}" for name, kind in columns.items())
        subject = f"{table}_avro_{round_}-value"
        succeeds("schema", "register", subject, str(folder / "schema.avsc"))
        for form, options in (("json", []), ("avro", ["--schema", subject])):
            succeeds("produce", f"{table}_{form}_{round_}", *options, given=lines)
            declarations.append(
                f"CREATE STREAM {table}_{form}_stream_{round_} ({listed}) "
                f"WITH (KAFKA_TOPIC = '{table}_{form}_{round_}', VALUE_FORMAT = '{form}');")
    succeeds("sql", "--catalog", f"round-{round_}", given="\n".join(declarations))


def load(round_: int, folder: Path) -> duckdb.DuckDBPyConnection:
    """Writes the same records to the broker and to a new database."""
    database, chance = duckdb.connect(config={"threads": 1}), random.Random(round_)
    for name, records, columns in (
        ("orders", orders(chance), ORDER_COLUMNS), ("customers", customers(chance), CUSTOMER_COLUMNS)
    ):
        topic = f"{name}-{round_}"
        succeeds("topic", "create", topic, "--partitions", "3", "--config", "retention.ms=-1")
        lines = [
            json.dumps({"key": key, "timestamp": time, "value": value if not isinstance(value, dict) else json.dumps(
                value, ensure_ascii=chance.random() < 0.5, indent=chance.choice([None, None, 1]))})
            for key, value, time in records]
        succeeds("produce", topic, "--from-json", given="\n".join(lines))
        rows = [
            (for_duckdb(value) if isinstance(value, dict) else {} if value else {"deleted": True})
            | {"rowkey": key, "rowtime": time} for key, value, time in records]
        (folder / name).write_text("\n".join(map(json.dumps, rows)))
        alive = "deleted IS NULL" if name == "customers" else "true"
        database.execute(f"""
            CREATE TABLE all_{name} AS FROM read_json('{folder / name}', columns = {columns});
            CREATE TABLE {name} AS FROM all_{name} WHERE {alive};
            CREATE TABLE newest_{name} AS FROM (FROM all_{name} WHERE rowkey IS NOT NULL
                QUALIFY rowtime = max(rowtime) OVER (PARTITION BY rowkey)) WHERE {alive}""")
    for head, meanings in MACROS.items():
        database.execute(f"CREATE MACRO {head} AS {meanings[is_ksqldb(round_)]}")
    load_regular(round_, folder, database)
    return database


def rough(value: object) -> object:
    """For sorting: numbers of any type become floats."""
    if isinstance(value, list | tuple):
        return [rough(part) for part in value]
    return float(value) + 0.0 if is_number(value) else value


def is_number(value: object) -> bool:
    return isinstance(value, int | float | Decimal) and not isinstance(value, bool)


def agree(ours: object, theirs: object) -> bool:
    """Numbers must be equal, except that a double of DuckDB's may differ in its last digits."""
    if isinstance(ours, list) and isinstance(theirs, list | tuple):
        return len(ours) == len(theirs) and all(map(agree, ours, theirs))
    if is_number(ours) and is_number(theirs):
        return math.isclose(ours, theirs, rel_tol=1e-14) if isinstance(theirs, float) else ours == theirs
    return type(ours) is type(theirs) and ours == theirs


def answers(round_: int, texts: list[str], may_fail: bool, in_columns: bool) -> Iterator[list[list[object]]]:
    """Yields the rows that Apus gives for each query."""
    script = "".join(f"{text};\n{END};\n" for text in texts)
    for name in ("orders", "customers"):
        for form in (" {} ", "({})"):
            script = script.replace(form.format(name), form.format(f"{name}-{round_}"))
    result = apus("sql", "--json", "--catalog", f"round-{round_}", given=script, in_columns=in_columns)
    failures = [line for line in result.stderr.splitlines() if "failed" in line and not may_fail]
    assert result.returncode == 0 and not failures, failures or result.stderr[-2000:]
    rows = (json.loads(line, parse_float=Decimal) for line in result.stdout.splitlines())
    for _ in texts:
        yield [list(row.values()) for row in itertools.takewhile(lambda row: "done" not in row, rows)]


def as_in_json(value: object) -> object:
    return value.isoformat(timespec="milliseconds") if isinstance(value, datetime) else value


def make(seed: int) -> tuple[str, str, bool, bool]:
    """A script for Apus, one for DuckDB, whether the rows have an order, and whether an expression may fail."""
    round_, is_join = seed // 100, seed % 5 in (0, 2)
    in_ksqldb = is_ksqldb(round_) and not is_join
    maker = joins.JoinQueries(seed) if is_join else (AnalyticQueries if seed % 5 == 4 else Queries)(seed, in_ksqldb)
    (text, translated), is_ordered = maker.query()
    text = re.sub(rf"\b({'|'.join(joins.TABLES)})\b", rf"\1_{FORMS[seed // 5 % 4]}_{round_}", text)
    dialect, nulls = ("ksqldb", "NULLS_LAST") if in_ksqldb else ("postgresql", "NULLS_LAST_ON_ASC_FIRST_ON_DESC")
    return (
        f"SET 'sql.dialect' = '{dialect}'; {text}", f"SET default_null_order = '{nulls}'; {translated}", is_ordered,
        maker.may_fail)


def expected(database: duckdb.DuckDBPyConnection, script: str) -> list[list[object]]:
    """DuckDB's optimiser fails on a few correlated subqueries. It then runs them with only its joins ordered."""
    try:
        rows = database.execute(script).fetchall()
    except duckdb.InternalException:
        others = "SELECT string_agg(name) FROM duckdb_optimizers() WHERE name NOT IN ('filter_pushdown', 'join_order')"
        database.execute(f"SET disabled_optimizers = '{database.execute(others).fetchone()[0]}'")
        rows = database.execute(script).fetchall()
        database.execute("RESET disabled_optimizers")
    return [list(map(as_in_json, row)) for row in rows]


def run(round_: int, seeds: list[int], folder: Path) -> tuple[int, int]:
    """Returns how many queries differ, and how many have rows."""
    database = load(round_, folder)
    queries = list(map(make, seeds))
    given = {
        (flag, in_columns): answers(
            round_, [text for text, _, _, may_fail in queries if may_fail == flag], flag, in_columns)
        for flag in (False, True) for in_columns in (False, True)}
    failed = filled = 0
    for seed, (text, translated, is_ordered, may_fail) in zip(seeds, queries, strict=True):
        theirs = expected(database, translated)
        ways = {"columns": next(given[may_fail, True]), "rows": next(given[may_fail, False])}
        if not is_ordered:
            for rows in (theirs, *ways.values()):
                rows.sort(key=lambda row: repr(rough(row)))
        filled += bool(theirs)
        wrong = [way for way, ours in ways.items() if not agree(ours, theirs)]
        failed += bool(wrong)
        for way in wrong:
            first = next((pair for pair in itertools.zip_longest(ways[way], theirs) if not agree(*pair)), None)
            print(f"seed {seed}: {text}\n  as {translated}\n  Apus by {way} and DuckDB first differ in {first}")
    return failed, filled


def main() -> None:
    first, count = int(sys.argv[2]), int(sys.argv[3])
    with tempfile.TemporaryDirectory() as folder:
        rounds = itertools.groupby(range(first, first + count), lambda seed: seed // 100)
        failed, filled = map(sum, zip(*(run(key, list(seeds), Path(folder)) for key, seeds in rounds), strict=True))
    print(f"DuckDB agrees on {count - failed} of {count} queries from seed {first} on; {filled} have rows")
    sys.exit(1 if failed or filled < count // 2 else 0)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main()

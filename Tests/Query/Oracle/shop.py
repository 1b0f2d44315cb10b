"""The sources and the persistent queries of a shop, seeded records for them, and a plain model of each result."""

import random
import time
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

Row = dict[str, Any]

MINUTE = 60_000
DAY = 1440 * MINUTE
# The first column is the key, and `ts` is the event's time.
SOURCES = {
    "customers": ("TABLE", "customer STRING PRIMARY KEY, region STRING, ts BIGINT"),
    "orders": ("STREAM", "id STRING KEY, customer STRING, item INT, cents BIGINT, ts BIGINT"),
    "payments": ("STREAM", "id STRING KEY, paid BIGINT, ts BIGINT"),
    "aisles": ("TABLE", "place STRING PRIMARY KEY, aisle INT, ts BIGINT"),
    "stock": ("TABLE", "article STRING PRIMARY KEY, shelf STRING, cents BIGINT, ts BIGINT"),
}
# Longer than a batch's span of time, so no record is late.
GRACE = "GRACE PERIOD 10 MINUTES"


@dataclass(frozen=True)
class Query:
    kind: str
    columns: str
    rest: str
    # Whether its rows or its counts can shrink, although it has no HAVING.
    reads_table: bool = False

    @property
    def finite(self) -> str | None:
        """The same SELECT as a finite query, if there can be one."""
        if "SESSION" in self.rest:
            return None
        bounds = ", WINDOWSTART, WINDOWEND" if "WINDOW" in self.rest else ""
        return f"SELECT {self.columns}{bounds} FROM {self.rest.partition(' PARTITION BY')[0]}"


SUMS = "COUNT(*) AS n, SUM(cents) AS total"
QUERIES = {
    "large": Query("STREAM", "id, cents * 2 AS twice", "orders WHERE cents > 300"),
    "rekeyed": Query("STREAM", "customer, id, cents", "orders PARTITION BY customer"),
    # Amounts can be negative, so rows also stop satisfying HAVING.
    "totals": Query(
        "TABLE", f"customer, {SUMS}, MIN(cents) AS lowest, MAX(cents) AS highest, COUNT_DISTINCT(item) AS items",
        "orders GROUP BY customer HAVING SUM(cents) > 0"),
    "tumbled": Query(
        "TABLE", f"customer, {SUMS}", f"orders WINDOW TUMBLING (SIZE 2 MINUTES, {GRACE}) GROUP BY customer"),
    "hopped": Query(
        "TABLE", f"customer, {SUMS}",
        f"orders WINDOW HOPPING (SIZE 5 MINUTES, ADVANCE BY 2 MINUTES, {GRACE}) GROUP BY customer"),
    "visits": Query("TABLE", f"customer, {SUMS}", f"orders WINDOW SESSION (20 SECONDS, {GRACE}) GROUP BY customer"),
    "located": Query(
        "STREAM", "o.customer AS customer, o.id AS id, o.cents AS cents, c.region AS region",
        "orders o LEFT JOIN customers c ON o.customer = c.customer"),
    "settled": Query(
        "STREAM", "o.id AS id, o.cents AS cents, p.paid AS paid",
        f"orders o JOIN payments p WITHIN 10 SECONDS {GRACE} ON o.id = p.id"),
    "regions": Query("TABLE", f"region, {SUMS}", "located WHERE region IS NOT NULL GROUP BY region"),
    # Articles change their shelves and their amounts, so they enter and leave groups, also through both conditions.
    "shelves": Query(
        "TABLE", f"shelf, {SUMS}", "stock WHERE cents > -500 GROUP BY shelf HAVING SUM(cents) > 0", reads_table=True),
    # This filter writes deletions, which the next query has to subtract.
    "dear": Query("TABLE", "article, shelf, cents", "stock WHERE cents > 500", reads_table=True),
    "dear_shelves": Query("TABLE", f"shelf, {SUMS}", "dear GROUP BY shelf", reads_table=True),
    # Articles change their foreign key while shelves move to other aisles.
    "found": Query("TABLE", "article, cents, aisle", "stock JOIN aisles ON shelf = place", reads_table=True),
}


def grouped(rows: list[Row], column: str) -> dict[Any, list[Row]]:
    groups = defaultdict(list)
    for row in rows:
        if row[column] is not None:
            groups[row[column]].append(row)
    return groups


def sums(rows: list[Row], key: str = "customer", **more: int) -> Row:
    return {key: rows[0][key], "n": len(rows), "total": sum(row["cents"] for row in rows), **more}


def windows(rows: list[Row], size: int, advance: int) -> list[Row]:
    spread = [
        row | {"start": start} for row in rows
        for start in range(row["ts"] // advance * advance, row["ts"] - size, -advance)]
    return [sums(held, windowstart=start, windowend=start + size) for start, held in grouped(spread, "start").items()]


def sessions(rows: list[Row], gap: int) -> list[Row]:
    runs: list[list[Row]] = []
    for row in sorted(rows, key=lambda row: row["ts"]):
        if not runs or row["ts"] - runs[-1][-1]["ts"] > gap:
            runs.append([])
        runs[-1].append(row)
    return [sums(run, windowstart=run[0]["ts"], windowend=run[-1]["ts"]) for run in runs]


class Shop:
    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.rows: dict[str, list[Row]] = {name: [] for name in SOURCES}
        # Results carry these times, so they must be within the default retention of a week.
        self.now = (int(time.time() * 1000) // DAY - 5) * DAY

    def definitions(self) -> str:
        lines = []
        for (name, (kind, columns)), count in zip(SOURCES.items(), self.chance.sample([1, 2, 3, 4, 5], 5), strict=True):
            lines.append(
                f"CREATE {kind} {name} ({columns}) "
                f"WITH (KAFKA_TOPIC = '{name}', PARTITIONS = {count}, VALUE_FORMAT = 'JSON', TIMESTAMP = 'ts')")
        lines += [
            f"CREATE {query.kind} {name} WITH (PARTITIONS = {self.chance.randint(1, 3)}) "
            f"AS SELECT {query.columns} FROM {query.rest} EMIT CHANGES" for name, query in QUERIES.items()]
        return "".join(f"{line};\n" for line in lines)

    def batch(self, count: int) -> dict[str, list[Row]]:
        """The next records by source. Their times are whole seconds, so that many are on a window's edge."""
        chance = self.chance
        new: dict[str, list[Row]] = {name: [] for name in SOURCES}
        if not self.rows["customers"]:
            # Some customers have several versions, and some have none. All are earlier than any order.
            new["customers"] = [
                {"customer": f"customer-{chance.randrange(30)}", "region": f"region-{chance.randrange(5)}",
                 "ts": self.now - 60 * MINUTE + number} for number in range(60)]
        for number in range(count):
            key, ts = f"order-{len(self.rows['orders']) + number:06}", self.now + 1000 * chance.randrange(-60, 300)
            new["orders"].append({
                "id": key, "customer": f"customer-{int(40 * chance.random() ** 2)}", "item": chance.randrange(200),
                "cents": chance.randint(-1000, 1000), "ts": ts})
            new["payments"] += [
                {"id": key, "paid": paid, "ts": ts + 1000 * chance.randint(-15, 15)}
                for paid in chance.sample(range(1000), chance.choice([0, 0, 1, 2]))]
        # An article's versions count in the order of their offsets, whatever their times are.
        new["stock"] = [
            {"article": f"article-{chance.randrange(120)}", "shelf": f"shelf-{int(30 * chance.random() ** 2)}",
             "cents": chance.randint(-1000, 1000), "ts": self.now + 1000 * chance.randrange(-60, 300)}
            for _ in range(count // 2)]
        new["aisles"] = [
            {"place": f"shelf-{chance.randrange(25)}", "aisle": chance.randrange(9), "ts": self.now} for _ in range(4)]
        self.now += 5 * MINUTE
        for name, rows in new.items():
            self.rows[name] += rows
        return {name: rows for name, rows in new.items() if rows}

    def results(self) -> dict[str, list[Row]]:
        """What each query must have made of all batches so far."""
        orders, payments = self.rows["orders"], grouped(self.rows["payments"], "id")
        region = {row["customer"]: row["region"] for row in self.rows["customers"]}
        groups = grouped(orders, "customer").values()
        rekeyed = [{name: row[name] for name in ("customer", "id", "cents")} for row in orders]
        located = [row | {"region": region.get(row["customer"])} for row in rekeyed]
        totals = [
            sums(rows, lowest=min(row["cents"] for row in rows), highest=max(row["cents"] for row in rows),
                 items=len({row["item"] for row in rows})) for rows in groups]
        stock = {row["article"]: row for row in self.rows["stock"]}.values()
        shelves = grouped([row for row in stock if row["cents"] > -500], "shelf").values()
        dear = [{name: row[name] for name in ("article", "shelf", "cents")} for row in stock if row["cents"] > 500]
        aisles = {row["place"]: row["aisle"] for row in self.rows["aisles"]}
        return {
            "large": [{"id": row["id"], "twice": 2 * row["cents"]} for row in orders if row["cents"] > 300],
            "rekeyed": rekeyed,
            "totals": [row for row in totals if row["total"] > 0],
            "tumbled": [row for rows in groups for row in windows(rows, 2 * MINUTE, 2 * MINUTE)],
            "hopped": [row for rows in groups for row in windows(rows, 5 * MINUTE, 2 * MINUTE)],
            "visits": [row for rows in groups for row in sessions(rows, 20_000)],
            "located": located,
            "settled": [
                {"id": row["id"], "cents": row["cents"], "paid": payment["paid"]} for row in orders
                for payment in payments.get(row["id"], []) if abs(payment["ts"] - row["ts"]) <= 10_000],
            "regions": [sums(rows, "region") for rows in grouped(located, "region").values()],
            "shelves": [row for rows in shelves if (row := sums(rows, "shelf"))["total"] > 0],
            "dear": dear,
            "dear_shelves": [sums(rows, "shelf") for rows in grouped(dear, "shelf").values()],
            "found": [
                {"article": row["article"], "cents": row["cents"], "aisle": aisles[row["shelf"]]}
                for row in stock if row["shelf"] in aisles],
        }

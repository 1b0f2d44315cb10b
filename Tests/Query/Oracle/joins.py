"""Makes up the regular records of a trading company, and queries that join them, in the shapes of TPC-H's.

No column has a qualifier unless its table is there twice. DuckDB gets the same text.
"""

import random
from datetime import date, timedelta

# For each table, how many rows it has and its columns. The first column is the key.
TABLES = {
    "lands": (5, {"land": "BIGINT", "land_name": "STRING"}),
    "buyers": (30, {"buyer": "BIGINT", "buyer_land": "BIGINT", "segment": "STRING", "balance": "DOUBLE"}),
    "makers": (10, {"maker": "BIGINT", "maker_land": "BIGINT", "remark": "STRING"}),
    "goods": (25, {"good": "BIGINT", "brand": "STRING", "size": "BIGINT"}),
    "deals": (90, {"deal": "BIGINT", "deal_buyer": "BIGINT", "placed": "STRING", "is_urgent": "BOOLEAN"}),
    "items": (240, {
        "item": "BIGINT", "item_deal": "BIGINT", "item_good": "BIGINT", "item_maker": "BIGINT", "amount": "BIGINT",
        "cost": "DOUBLE"}),
}
# A column, and the table whose key it holds.
LINKS = {
    "buyer_land": "lands", "maker_land": "lands", "deal_buyer": "buyers", "item_deal": "deals", "item_good": "goods",
    "item_maker": "makers"}
OWNERS = {column: table for table, (_, columns) in TABLES.items() for column in columns}
WORDS = ["red oak", "Red fir", "grey ash", "élan", "teak", ""]


def key_of(table: str) -> str:
    return next(iter(TABLES[table][1]))


def day(chance: random.Random) -> str:
    return str(date(2023, 1, 1) + timedelta(days=chance.randrange(700)))


def records(table: str, chance: random.Random) -> list[dict]:
    """Some links lead nowhere. Doubles are quarters, so that a sum does not depend on its order."""
    def value(column: str, kind: str) -> object:
        if chance.random() < 0.05:
            return None
        if column in LINKS:
            return chance.randrange(TABLES[LINKS[column]][0] + 2)
        return day(chance) if column == "placed" else {
            "BIGINT": chance.randint(0, 9), "DOUBLE": chance.randint(-20, 200) / 4, "STRING": chance.choice(WORDS),
            "BOOLEAN": chance.random() < 0.4}[kind]

    count, columns = TABLES[table]
    return [{name: value(name, kind) for name, kind in columns.items()} | {key_of(table): key} for key in range(count)]


class JoinQueries:
    may_fail = False

    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)

    def column(self, tables: list[str], *kinds: str) -> str:
        return self.chance.choice([
            name for table in tables for name, kind in TABLES[table][1].items() if not kinds or kind in kinds])

    def test(self, tables: list[str]) -> str:
        pick, number = self.chance.choice, self.chance.randint
        name = self.column(tables)
        kind = "DAY" if name == "placed" else TABLES[OWNERS[name]][1][name]
        return pick({
            "DAY": [
                f"placed::date >= DATE '{day(self.chance)}' - INTERVAL '3' MONTH", f"placed < '{day(self.chance)}'",
                "EXTRACT(YEAR FROM placed::date) = 2023"],
            "BIGINT": [
                f"{name} {pick(['<', '>', '<>'])} {number(1, 6)}", f"{name} {pick(['', 'NOT '])}IN (1, 2, 3, 5, 8)",
                f"{name} % 2 = 0", f"{name} IS NOT NULL", f"{name} <= {self.column(tables, 'BIGINT')}"],
            "DOUBLE": [f"{name} BETWEEN 2.5 - 1 AND {number(10, 40)}", f"NOT ({name} * 2 > 61)"],
            "STRING": [f"{name} {pick(['', 'NOT '])}LIKE '%e%'", f"LOWER({name}) > 'h'", f"{name} IS NULL"],
            "BOOLEAN": [name, f"NOT {name}"]}[kind])

    def neighbour(self, tables: list[str]) -> tuple[str, str, str] | None:
        """A further table, its column, and the column of one of these tables that equals it."""
        found = [(target, key_of(target), name) for name, target in LINKS.items() if OWNERS[name] in tables]
        found += [(OWNERS[name], name, key_of(target)) for name, target in LINKS.items() if target in tables]
        found = [each for each in found if each[0] not in tables]
        return self.chance.choice(found) if found else None

    def subquery(self, tables: list[str]) -> str:
        if not (found := self.neighbour(tables)):
            return self.test(tables)
        table, inner, outer = found
        test, number, no = self.test([table]), self.column([table], "BIGINT"), self.chance.choice(["", "NOT "])
        return self.chance.choice([
            f"{no}EXISTS (SELECT * FROM {table} WHERE {inner} = {outer} AND {test})",
            f"{no}EXISTS (SELECT 1 FROM {table} WHERE {outer} = {inner} AND {number} <> {self.column(tables, 'BIGINT')})",
            f"{outer} {no}IN (SELECT {inner} FROM {table} WHERE {test})",
            f"{outer} IN (SELECT {inner} FROM {table} GROUP BY {inner} HAVING SUM({number}) > 3)",
            f"{self.column(tables, 'BIGINT')} < (SELECT 0.5 * AVG({number}) FROM {table} WHERE {inner} = {outer})",
            f"{self.column(tables, 'BIGINT')} >= (SELECT COUNT(*) FROM {table} WHERE {inner} = {outer} AND {test})",
            f"{outer} <= (SELECT MAX({number}) FROM {table} WHERE {test})"])

    def sources(self) -> tuple[list[str], str, list[str]]:
        """The tables, what follows FROM, and the conditions for WHERE."""
        chance = self.chance
        tables, has_commas, conditions = [chance.choice(list(TABLES))], chance.random() < 0.5, []
        text = tables[0]
        for _ in range(chance.randint(1, 5)):
            table, inner, outer = self.neighbour(tables)
            tables.append(table)
            link = chance.choice([f"{inner} = {outer}", f"{outer} = {inner}"])
            if chance.random() < 0.15:
                link = f"({link} AND {self.test(tables)} OR {self.test(tables)} AND {link})"
            if has_commas:
                conditions.append(link)
                continue
            kind = chance.choice(["", "", "", "LEFT ", "LEFT ", "LEFT ", "RIGHT ", "FULL "])
            more = f" AND {self.test(chance.choice([tables, [table]]))}" if chance.random() < 0.3 else ""
            text += f" {kind}JOIN {table} ON {link}{more}"
        return tables, ", ".join(chance.sample(tables, len(tables))) if has_commas else text, conditions

    def query(self) -> tuple[tuple[str, str], bool]:
        chance = self.chance
        tables, sources, conditions = self.sources()
        conditions += [self.test(tables) for _ in range(chance.randint(0, 2))]
        conditions += [self.subquery(tables) for _ in range(chance.choice([0, 0, 1, 1, 2]))]
        chance.shuffle(conditions)
        items, tail = [self.column(tables) for _ in range(chance.randint(1, 2))], ""
        if chance.random() < 0.7:
            items = items[:chance.randint(0, 2)]
            tail = f" GROUP BY {', '.join(items)}" if items else ""
            number = self.column(tables, "BIGINT", "DOUBLE")
            items += chance.sample([
                "COUNT(*)", f"SUM({number} * (1 - {self.column(tables, 'BIGINT')}))", f"AVG({number})",
                f"SUM(CASE WHEN {self.test(tables)} THEN {number} ELSE 0 END)", f"COUNT(DISTINCT {self.column(tables)})",
                f"MIN({self.column(tables, 'BIGINT', 'STRING')})"], 2)
        columns = ", ".join(f"{item} AS c{number}" for number, item in enumerate(items))
        text = f"SELECT {columns} FROM {sources}{' WHERE ' * bool(conditions)}{' AND '.join(conditions)}{tail}"
        order = ", ".join(str(number + 1) + chance.choice(["", " DESC"]) for number in range(len(items)))
        text, is_ordered = chance.choice([
            (text, False), (text, False), (f"{text} ORDER BY {order} LIMIT 10", True),
            (f"SELECT c0, COUNT(*) AS n FROM ({text}) inside GROUP BY c0", False),
            (f"WITH w AS ({text}) SELECT c0 FROM w WHERE c0 IN (SELECT c0 FROM w GROUP BY c0 HAVING COUNT(*) < 4)", False)])
        return (text, text), is_ordered

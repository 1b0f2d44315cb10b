"""Makes up records, and queries in two dialects: that of Apus, and one that means the same to DuckDB."""

import random
from collections.abc import Callable
from typing import ClassVar

# The text for Apus, and the text for DuckDB.
Pair = tuple[str, str]

NAMES = ["ann", "Ann", "bob", "céline", "jürgen", "o'neil", "a_b", "50%", "", " pad ", "東京", 'q"uote']
CITIES = ["Oslo", "Lima", "Köln"]
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata"]
START = 1_700_000_000_000

ORDER_COLUMNS = (
    "{id: 'BIGINT', customer: 'VARCHAR', qty: 'BIGINT', price: 'DOUBLE', paid: 'BOOLEAN', tags: 'VARCHAR[]', "
    "address: 'STRUCT(city VARCHAR, zip BIGINT)', placed: 'BIGINT', rowtime: 'BIGINT', rowkey: 'VARCHAR'}")
CUSTOMER_COLUMNS = "{tier: 'BIGINT', city: 'VARCHAR', rowtime: 'BIGINT', rowkey: 'VARCHAR', deleted: 'BOOLEAN'}"


def orders(chance: random.Random) -> list[tuple[str | None, dict | None, int]]:
    """Keys, values and timestamps. Prices are quarters, so that a sum does not depend on its order."""
    records = []
    for number in range(90):
        members = {
            "customer": chance.choice(NAMES), "qty": chance.randint(-9, 30), "price": chance.randint(-40, 400) / 4,
            "paid": chance.random() < 0.5, "tags": chance.sample(NAMES, chance.randint(0, 3)),
            "address": {"city": chance.choice(CITIES), "zip": chance.randint(1, 5)},
            "placed": chance.randint(-10**12, 4 * 10**12)}
        value = {"id": number}
        for name in chance.sample(list(members), len(members)):
            if chance.random() < 0.93:
                value[name] = members[name] if chance.random() < 0.93 else None
        records.append((chance.choice(NAMES + [None]), value, START + number * 7000))
    return records


def customers(chance: random.Random) -> list[tuple[str | None, dict | None, int]]:
    return [
        (chance.choice(NAMES[:9]),
         None if chance.random() < 0.2 else {"tier": chance.randint(1, 3), "city": chance.choice(CITIES)},
         START + number * 20_000)
        for number in range(30)]


def same(text: str) -> Pair:
    return text, text


def fill(ours: str, theirs: str | None, *parts: Pair) -> Pair:
    return ours.format(*(part[0] for part in parts)), (theirs or ours).format(*(part[1] for part in parts))


def joined(separator: str, parts: list[Pair]) -> Pair:
    return separator.join(part[0] for part in parts), separator.join(part[1] for part in parts)


def quoted(text: str) -> Pair:
    return same("'" + text.replace("'", "''") + "'")


class Queries:
    """Each rule is the form for Apus, the form for DuckDB if it differs, and the types of its operands."""

    RULES: ClassVar = {
        "int": [
            ("({} + {})", None, "int", "int"), ("({} - {})", None, "int", "int"), ("({} * {})", None, "int", "small"),
            ("({} / {})", "({} // {})", "int", "small"), ("({} % {})", None, "int", "small"), ("(- {})", None, "int"),
            ("ABS({})", None, "int"), ("LEN({})", "length({})", "text"),
            ("CAST({} AS BIGINT)", "trunc({})::BIGINT", "double"), ("CAST({} AS BIGINT)", "trunc({})::BIGINT", "decimal"),
            ("ROUND({})", "floor({} + 0.5)::BIGINT", "double"),
            ("INSTR({}, {})", "coalesce(instr({}, {}), 0)", "text", "piece"),
            ("ARRAY_LENGTH({})", "len({})", "array"), ("CAST(CAST({} AS STRING) AS BIGINT)", None, "int"),
            ("GREATEST({}, {})", None, "int", "int")],
        "double": [
            ("({} + {})", None, "double", "double"), ("({} - {})", None, "int", "double"),
            ("({} * {})", None, "double", "small"), ("({} / 4)", None, "double"), ("({} * 1.5)", None, "double"),
            ("FLOOR({})", None, "double"), ("CEIL({})", None, "double"), ("ABS({})", None, "double"),
            ("CAST({} AS DOUBLE)", None, "int"), ("LEAST({}, {})", None, "double", "double")],
        "decimal": [
            ("CAST({} AS DECIMAL(18, 2))", None, "int"), ("CAST({} AS DECIMAL(18, 1))", None, "decimal"),
            ("({} + {})", "({}::DECIMAL(30, 6) + {})", "decimal", "decimal"), ("({} - {})", "({}::DECIMAL(30, 6) - {})", "decimal", "int"),
            ("({} * {})", "({}::DECIMAL(24, 6) * {})", "decimal", "small"), ("FLOOR({})", None, "decimal"),
            ("ROUND({}, 1)", "(floor({}::DECIMAL(24, 6) * 10 + 0.5) * 0.1)::DECIMAL(18, 1)", "decimal")],
        "text": [
            ("UCASE({})", "upper({})", "text"), ("LCASE({})", "lower({})", "text"), ("TRIM({})", None, "text"),
            ("({} || {})", "concat({}, {})", "text", "text"), ("({} + {})", "({} || {})", "text", "text"),
            ("CONCAT_WS('-', {}, {})", None, "text", "text"), ("SUBSTRING({}, {}, {})", None, "text", "count", "count"),
            ("SUBSTRING({}, {})", None, "text", "count"), ("REPLACE({}, {}, {})", None, "text", "piece", "piece"),
            ("CAST({} AS STRING)", None, "int"), ("{}[{}]", None, "array", "small"),
            ("FORMAT_TIMESTAMP(FROM_UNIXTIME(o.placed), 'EEE d MMM yyyy hh:mm:ss.SSS a', {})",
             "strftime(timezone({}, epoch_ms(o.placed) AT TIME ZONE 'UTC'), '%a %-d %b %Y %I:%M:%S.%g %p')", "zone")],
        "array": [("SPLIT({}, {})", "string_split({}, {})", "text", "piece"), ("ARRAY[{}, {}]", None, "text", "text")],
        "bool": [
            ("({} AND {})", "(coalesce({}, false) AND coalesce({}, false))", "bool", "bool"),
            ("({} OR {})", "(coalesce({}, false) OR coalesce({}, false))", "bool", "bool"), ("(NOT {})", None, "bool"),
            ("({} BETWEEN {} AND {})", "coalesce({} BETWEEN {} AND {}, false)", "int", "int", "int"),
            ("({} NOT IN ({}, {}))", "(NOT coalesce({} IN ({}, {}), false))", "text", "text", "text"),
            ("({} IN ({}, {}, {}))", "coalesce({} IN ({}, {}, {}), false)", "int", "small", "small", "int"),
            ("({} LIKE {})", None, "text", "pattern"), ("({} NOT LIKE {} ESCAPE '!')", None, "text", "pattern"),
            ("({} IS NULL)", None, "int"), ("({} IS NOT NULL)", None, "text"),
            ("({} IS DISTINCT FROM {})", None, "int", "int"),
            ("ARRAY_CONTAINS({}, {})", "coalesce(list_contains({}, {}), false)", "array", "name")]
        + [
            (f"({{}} {sign} {{}})", f"coalesce({{}} {sign} {{}}, false)", *types)
            for sign in ("=", "<>", "<", "<=", ">", ">=")
            for types in (("int", "int"), ("text", "text"), ("double", "int"), ("decimal", "int"))],
    }

    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)
        self.is_joined = False

    def leaf(self, kind: str) -> Pair:
        pick, number = self.chance.choice, self.chance.randint
        others = {"int": [same("c.tier")], "text": [same("c.city"), same("c.rowkey")]} if self.is_joined else {}
        choices: dict[str, Callable[[], Pair]] = {
            "int": lambda: pick([
                same("o.id"), same("qty"), same("o.QTY"), ("address->zip", "address.zip"),
                same(f"({number(-5, 20)})"), *others.get("int", [])]),
            "double": lambda: pick([same("price"), same("o.price"), same(f"({number(-9, 50) / 2}e0)")]),
            "decimal": lambda: pick([same(f"({number(-999, 999) / 100:.2f})"), same("(qty * 0.35)")]),
            "text": lambda: pick([
                same("customer"), same("o.ROWKEY"), ("address->city", "address.city"), quoted(pick(NAMES)),
                *others.get("text", [])]),
            "bool": lambda: pick([same("paid"), same("TRUE"), same("o.paid")]),
            "array": lambda: same("tags"),
            "small": lambda: same(f"({pick([-3, -2, -1, 1, 2, 3, 7])})"),
            "count": lambda: same(str(number(1, 4))),
            "piece": lambda: quoted(pick(["n", "a", "o", "é", "nn", "京"])),
            "name": lambda: quoted(pick(NAMES)),
            "zone": lambda: quoted(pick(ZONES)),
            "pattern": lambda: quoted("".join(pick(["%", "%", "_", "n", "a", "é", "!%", "!_"]) for _ in range(number(1, 4)))),
        }
        return choices[kind]()

    def expression(self, kind: str, depth: int = 3) -> Pair:
        if kind not in self.RULES or depth == 0 or self.chance.random() < 0.2:
            return self.leaf(kind)
        anywhere = [
            ("CASE WHEN {} THEN {} ELSE {} END", None, "bool", kind, kind), ("COALESCE({}, {})", None, kind, kind),
            ("CASE {} WHEN {} THEN {} END", None, "int", "small", kind)]
        ours, theirs, *types = self.chance.choice(self.RULES[kind] * 2 + ([] if kind == "array" else anywhere))
        return fill(ours, theirs, *(self.expression(each, depth - 1) for each in types))

    def scalar(self) -> Pair:
        return self.expression(self.chance.choice(["int", "int", "double", "decimal", "text", "text", "bool"]))

    def aggregate(self) -> Pair:
        rules = [
            ("COUNT(*)", None), ("COUNT({})", None, "text"), ("COUNT(DISTINCT {})", None, "int"),
            ("COUNT_DISTINCT({})", "count(DISTINCT {})", "text"), ("AVG({})", None, "int"), ("AVG({})", None, "double"),
            ("TOPK({}, 2)", "coalesce(max({}, 2), [])", "int")]
        rules += [("SUM({})", "coalesce(sum({}), 0)", kind) for kind in ("int", "double", "decimal")]
        rules += [(name + "({})", None, kind) for name in ("MIN", "MAX") for kind in ("int", "text", "decimal")]
        if not self.is_joined:
            rules += [("LATEST_BY_OFFSET({})", "arg_max({}, o.id)", "text"), ("EARLIEST_BY_OFFSET({})", "arg_min({}, o.id)", "int")]
        ours, theirs, *types = self.chance.choice(rules)
        return fill(ours, theirs, *(self.expression(each, 2) for each in types))

    def source(self) -> Pair:
        chance = self.chance
        self.is_joined = chance.random() < 0.3
        if not self.is_joined:
            return chance.choice([same("orders o")] * 4 + [("TABLE(orders) o", "newest_orders o")])
        kind = same(chance.choice(["JOIN", "LEFT JOIN"]))
        condition = same(chance.choice(["o.customer = c.ROWKEY", "c.ROWKEY = o.ROWKEY AND c.tier = o.qty % 3"]))
        if chance.random() < 0.3:
            condition = fill("{} AND o.id > c.tier * 10", None, condition)
        return fill(*chance.choice([
            ("orders o {} TABLE(customers) c ON {}", "orders o {} newest_customers c ON {}"),
            ("orders o {} customers c ON {}", None),
            ("orders o {} customers c WITHIN 2 MINUTES ON {}",
             "orders o {} customers c ON {} AND abs(o.rowtime - c.rowtime) <= 120000")]), kind, condition)

    def query(self) -> tuple[Pair, bool]:
        """Returns the query, and whether the order of its rows is defined."""
        chance = self.chance
        source, filters = self.source(), []
        if chance.random() < 0.6:
            filters.append(fill("{}", "coalesce({}, false)", self.expression("bool")))
        if chance.random() < 0.2:
            filters.append(same(f"o.ROWTIME {chance.choice(['>', '>=', '<', '='])} {START + chance.randint(0, 90) * 7000}"))
        tail: Pair = same("")
        if chance.random() < 0.5:
            items = [self.scalar() for _ in range(chance.randint(1, 3))]
            if chance.random() < 0.1:
                items.append(("EXPLODE(tags)", "unnest(tags)"))
        else:
            keys = [self.expression(chance.choice(["int", "text", "bool"]), 2) for _ in range(chance.randint(0, 2))]
            numbers = [same(str(number + 1)) for number in range(len(keys))]
            filters += [("TRUE", f"{key[1]} IS NOT NULL") for key in keys]
            items = keys + [self.aggregate() for _ in range(chance.randint(1, 3))]
            tail = fill(" GROUP BY {}", None, joined(", ", numbers)) if keys else tail
            if keys and chance.random() < 0.25:
                step = chance.choice([60, 20])
                window = "TUMBLING (SIZE 1 MINUTE)" if step == 60 else "HOPPING (SIZE 1 MINUTE, ADVANCE BY 20 SECONDS)"
                start = f"(o.rowtime // {step}000 - hop) * {step}000"
                source = (f"{source[0]} WINDOW {window}", f"{source[1]}, range({60 // step}) hops(hop)")
                items.append(("WINDOWEND", f"{start} + 60000"))
                tail = (tail[0], f"{tail[1]}, {len(items)}")
            if chance.random() < 0.3:
                tail = fill("{} HAVING COUNT(*) > {}", None, tail, self.leaf("count"))
        columns = joined(", ", [fill(f"{{}} AS c{number}", None, item) for number, item in enumerate(items)])
        distinct = same("DISTINCT " if chance.random() < 0.15 else "")
        where = fill(" WHERE {}", None, joined(" AND ", filters)) if filters else same("")
        text = fill("SELECT {}{} FROM {}{}{}", None, distinct, columns, source, where, tail)
        if chance.random() < 0.5:
            return text, False
        orderings = [
            same(chance.choice([str(number + 1), f"c{number}"]) + chance.choice(["", " DESC", " NULLS FIRST", " DESC NULLS FIRST"]))
            for number in chance.sample(range(len(items)), len(items))]
        limit = same(f" LIMIT {chance.randint(0, 12)}" if chance.random() < 0.6 else "")
        return fill("{} ORDER BY {}{}", None, text, joined(", ", orderings), limit), True

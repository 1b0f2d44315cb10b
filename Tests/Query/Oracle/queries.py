"""Makes up irregular records, and queries in two forms: one for Apus, and one that means the same to DuckDB."""

import random
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import ClassVar

# The text for Apus, and the text for DuckDB.
Pair = tuple[str, str]

NAMES = ["ann", "Ann", "bob", "céline", "jürgen", "o'neil", "a_b", "50%", "", " pad ", "東京", 'q"uote']
CITIES = ["Oslo", "Lima", "Köln"]
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata"]
START = 1_700_000_000_000
# None of these is a JSON object, so each member of such a record is null.
BROKEN = ['{"id": 5, "qty": 3', '{"id": 5, "customer": "ann}', '{"id" 5}', "[1, 2]", "7", "not JSON"]
# Each has one match at a place, so it does not matter whether the first or the longest is taken.
REGEXES = ["n+", "^[a-c]", "[^a-z]", "(an|ob)", "é.", "n$", "[0-9]{2}", "^.?.?$", "N", "É"]
INTERVALS = ["1 month", "13 months", "2 weeks", "1 day 02:30:00", "90 minutes", "1 year", "-36 hours", "250 milliseconds"]

ORDER_COLUMNS = (
    "{id: 'BIGINT', customer: 'VARCHAR', qty: 'BIGINT', price: 'DOUBLE', paid: 'BOOLEAN', tags: 'VARCHAR[]', "
    "address: 'STRUCT(city VARCHAR, zip BIGINT)', placed: 'BIGINT', rowtime: 'BIGINT', rowkey: 'VARCHAR', "
    "seen_ms: 'BIGINT', amount: 'DOUBLE', amount_int: 'BIGINT', misc_int: 'BIGINT', misc_text: 'VARCHAR', "
    "misc_shown: 'VARCHAR'}")
CUSTOMER_COLUMNS = "{tier: 'BIGINT', city: 'VARCHAR', rowtime: 'BIGINT', rowkey: 'VARCHAR', deleted: 'BOOLEAN'}"

# What the forms for DuckDB mean in PostgreSQL's dialect and in ksqlDB's.
MACROS = {
    "truth(x)": ("x", "coalesce(x, false)"),
    "total(x)": ("x", "coalesce(x, 0)"),
    "whole(x)": ("round(x)::BIGINT", "trunc(x)::BIGINT"),
    "rounded(x)": ("round(x)", "floor(x + 0.5)"),
    "glued(x, y)": ("x || y", "concat(x, y)"),
    "quarter(x, whole)": ("x / 4", "coalesce(whole // 4, x / 4)"),
}


def for_duckdb(value: dict) -> dict:
    """Adds a column for each type that a member of mixed types can have, and the instant of `seen`."""
    amount, misc, seen = value.get("amount"), value.get("misc"), value.get("seen")
    return value | {
        "amount_int": amount if type(amount) is int else None,
        "misc_int": misc if type(misc) is int else None, "misc_text": misc if type(misc) is str else None,
        "misc_shown": None if misc is None else str(misc).lower() if type(misc) is bool else str(misc),
        "seen_ms": seen and round(datetime.fromisoformat(seen).timestamp() * 1000)}


def milliseconds(chance: random.Random) -> int:
    """Never a number that looks like seconds, which a query would refuse."""
    number = chance.randint(-10**12, 4 * 10**12)
    return -number if 10**9 <= number < 4 * 10**9 else number


def iso_time(chance: random.Random) -> str:
    zone = timezone(timedelta(minutes=chance.choice([0, 0, 120, -330])))
    moment = datetime.fromtimestamp(START // 1000 + chance.randint(0, 10**7), zone)
    moment += timedelta(milliseconds=chance.choice([0, 250]))
    return moment.isoformat(chance.choice("T "), chance.choice(["seconds", "milliseconds"]))


def orders(chance: random.Random) -> list[tuple[str | None, dict | str | None, int]]:
    """Keys, values and timestamps. Prices are quarters, so that a sum does not depend on its order.

    A value that is text is written as it is.
    """
    records = []
    for number in range(90):
        members = {
            "customer": chance.choice(NAMES), "qty": chance.randint(-9, 30), "price": chance.randint(-40, 400) / 4,
            "paid": chance.random() < 0.5, "tags": chance.sample(NAMES, chance.randint(0, 3)),
            "address": {"city": chance.choice(CITIES), "zip": chance.randint(1, 5)},
            "placed": milliseconds(chance), "seen": iso_time(chance),
            "amount": chance.choice([chance.randint(-3, 12), chance.randint(-12, 48) / 4]),
            "misc": chance.choice([chance.randint(0, 9), chance.randint(0, 9), chance.choice(NAMES), "7", True])}
        value = {"id": number}
        for name in chance.sample(list(members), len(members)):
            if chance.random() < 0.93:
                value[name] = members[name] if chance.random() < 0.93 else None
        records.append((chance.choice(NAMES + [None]), chance.choice(BROKEN) if chance.random() < 0.04 else value, START + number * 7000))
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
            ("({} % {})", None, "int", "small"), ("(- {})", None, "int"),
            ("ABS({})", None, "int"), ("LEN({})", "length({})", "text"),
            ("CAST(price * {} AS BIGINT)", "whole(price * {})", "small"), ("CAST({} AS BIGINT)", "whole({})", "decimal"),
            ("ROUND({})", "rounded({})::BIGINT", "double"),
            ("INSTR({}, {})", "coalesce(instr({}, {}), 0)", "text", "piece"),
            ("ARRAY_LENGTH({})", "len({})", "array"), ("CAST(CAST({} AS STRING) AS BIGINT)", None, "int"),
            ("GREATEST({}, {})", None, "int", "int"), ("({})::float8::bigint", None, "double"), ("({})::int8", None, "decimal"),
            ("({})::text::bigint", None, "int"), ("({})::int", None, "bool"), ("MOD({}, {})", "({} % {})", "int", "small"),
            ("DIV({}, {})", "({} // {})", "int", "small"), ("STRPOS({}, {})", None, "text", "piece"),
            ("POSITION({} IN {})", None, "piece", "text"), ("EXTRACT({} FROM {})::bigint", None, "field", "time"),
            ("(({})::date - ({})::date)", None, "time", "time"), ("(address->>'zip')::bigint", "address.zip"),
            ("(SELECT MAX(i.qty) FROM orders i WHERE i.id < {})", None, "count")],
        "time": [
            ("({} + {})", None, "time", "interval"), ("({} - {} * {})", None, "time", "interval", "count"),
            ("DATE_TRUNC({}, {})", "date_trunc({}, {})::TIMESTAMP", "unit", "time"),
            ("({})::date::timestamp", None, "time"), ("GREATEST({}, {})", None, "time", "time")],
        "double": [
            ("({} + {})", None, "double", "double"), ("({} - {})", None, "int", "double"),
            ("({} * {})", None, "double", "small"), ("({} / 4)", None, "double"), ("({} * 1.5)", None, "double"),
            ("FLOOR({})", None, "double"), ("CEIL({})", None, "double"), ("ABS({})", None, "double"),
            ("CAST({} AS DOUBLE)", None, "int"), ("LEAST({}, {})", None, "double", "double"),
            ("({})::double precision", None, "int"), ("POWER({}, 2)", None, "small"), ("TRUNC({})", None, "double"),
            ("DATE_PART('hour', {})", "hour({})::DOUBLE", "time"), ("(amount * 1e0)", None),
            ("(amount / 4)::float8", "quarter(amount, amount_int)"),
            ("FLOOR(EXTRACT(EPOCH FROM {} - {}))::float8", "floor((epoch_ms({}) - epoch_ms({})) / 1000)", "time", "time")],
        "decimal": [
            ("CAST({} AS DECIMAL(18, 2))", None, "int"), ("CAST({} AS DECIMAL(18, 1))", None, "decimal"),
            ("({} + {})", "({}::DECIMAL(30, 6) + {})", "decimal", "decimal"), ("({} - {})", "({}::DECIMAL(30, 6) - {})", "decimal", "int"),
            ("({} * {})", "({}::DECIMAL(24, 6) * {})", "decimal", "small"), ("FLOOR({})", None, "decimal"),
            ("ROUND({}, 1)", "(rounded({}::DECIMAL(24, 6) * 10) * 0.1)::DECIMAL(18, 1)", "decimal")],
        "text": [
            ("UCASE({})", "upper({})", "text"), ("LCASE({})", "lower({})", "text"), ("TRIM({})", None, "text"),
            ("({} || {})", "glued({}, {})", "text", "text"), ("({} + {})", "({} || {})", "text", "text"),
            ("CONCAT_WS('-', {}, {})", None, "text", "text"), ("SUBSTRING({}, {}, {})", None, "text", "count", "count"),
            ("SUBSTRING({}, {})", None, "text", "count"), ("REPLACE({}, {}, {})", None, "text", "piece", "piece"),
            ("CAST({} AS STRING)", None, "int"), ("{}[{}]", None, "array", "small"),
            ("SPLIT_PART({}, {}, {})", None, "text", "piece", "small"), ("LEFT({}, {})", None, "text", "small"),
            ("RIGHT({}, {})", None, "text", "small"), ("SUBSTR({}, {}, {})", None, "text", "count", "count"),
            ("BTRIM({}, 'an ')", "trim({}, 'an ')", "text"), ("misc::text", "misc_shown"),
            ("REGEXP_REPLACE({}, {}, '<>')", None, "text", "regex"), ("REGEXP_REPLACE({}, {}, '', 'gi')", None, "text", "regex"),
            (r"REGEXP_REPLACE({}, '(.)(n+)', '\2\1')", None, "text"), ("(address->>'city')", "address.city"),
            ("(tags->>0)", "tags[1]"), ("(tags->-1)", "tags[-1]"),
            ("FORMAT_TIMESTAMP(FROM_UNIXTIME(o.placed), 'EEE d MMM yyyy hh:mm:ss.SSS a', {})",
             "strftime(timezone({}, epoch_ms(o.placed) AT TIME ZONE 'UTC'), '%a %-d %b %Y %I:%M:%S.%g %p')", "zone")],
        "array": [("SPLIT({}, {})", "string_split({}, {})", "text", "piece"), ("ARRAY[{}, {}]", None, "text", "text")],
        "bool": [
            ("({} AND {})", "(truth({}) AND truth({}))", "bool", "bool"),
            ("({} OR {})", "(truth({}) OR truth({}))", "bool", "bool"), ("(NOT {})", None, "bool"),
            ("({} BETWEEN {} AND {})", "truth({} BETWEEN {} AND {})", "int", "int", "int"),
            ("({} NOT IN ({}, {}))", "(NOT truth({} IN ({}, {})))", "text", "text", "text"),
            ("({} IN ({}, {}, {}))", "truth({} IN ({}, {}, {}))", "int", "small", "small", "int"),
            ("({} LIKE {})", None, "text", "pattern"), ("({} NOT LIKE {} ESCAPE '!')", None, "text", "pattern"),
            ("({} IS NULL)", None, "int"), ("({} IS NOT NULL)", None, "text"),
            ("({} ~ {})", "regexp_matches({}, {})", "text", "regex"),
            ("({} !~* {})", "(NOT regexp_matches({}, {}, 'i'))", "text", "regex"),
            ("({} ILIKE UPPER({}) ESCAPE '!')", None, "text", "pattern"), ("({} IS NOT TRUE)", None, "bool"),
            ("(amount >= {})", "truth(amount >= {})", "small"),
            ("({} - {} > {})", "truth(epoch_ms({}) - epoch_ms({}) > 1000 * epoch({}))", "time", "time", "span"),
            ("({} IN (SELECT i.qty FROM orders i WHERE i.id < 3 * {}))", None, "int", "count"),
            ("({} NOT IN (SELECT i.customer FROM orders i WHERE i.id < {}))", None, "text", "count"),
            ("({} IS DISTINCT FROM {})", None, "int", "int"),
            ("ARRAY_CONTAINS({}, {})", "coalesce(list_contains({}, {}), false)", "array", "name")]
        + [
            (f"({{}} {sign} {{}})", f"truth({{}} {sign} {{}})", *types)
            for sign in ("=", "<>", "<", "<=", ">", ">=")
            for types in (("int", "int"), ("text", "text"), ("double", "int"), ("decimal", "int"), ("time", "time"))],
    }

    def __init__(self, seed: int, is_ksqldb: bool) -> None:
        self.chance = random.Random(seed)
        self.is_ksqldb = is_ksqldb
        self.is_joined = False
        self.has_offsets = True
        # Whether an expression of the query is meant to fail for some records.
        self.may_fail = False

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
            "time": lambda: pick([
                ("seen::timestamptz", "epoch_ms(seen_ms)"), ("FROM_UNIXTIME(o.placed)", "epoch_ms(o.placed)"),
                same(f"TIMESTAMP '2024-0{number(1, 2)}-29 12:00:00'")]),
            "interval": lambda: same(f"INTERVAL '{pick(INTERVALS)}'"),
            "span": lambda: same(f"INTERVAL '{number(1, 900)} {pick(['hours', 'days'])}'"),
            "unit": lambda: quoted(pick(["second", "minute", "hour", "day", "week", "month", "quarter", "year"])),
            "field": lambda: same(pick(["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "DOW", "ISODOW", "DOY", "HOUR", "MINUTE"])),
            "regex": lambda: quoted(pick(REGEXES)),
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
        if kind == "int" and self.is_ksqldb:
            anywhere.append(("({} / {})", "({} // {})", "int", "small"))
        ours, theirs, *types = self.chance.choice(self.RULES[kind] * 2 + ([] if kind == "array" else anywhere))
        return fill(ours, theirs, *(self.expression(each, depth - 1) for each in types))

    def mixed(self, *choices: Pair) -> Pair:
        """An expression that fails for some types of `misc`. It must stand alone, because ksqlDB makes the whole null."""
        self.may_fail = True
        return self.chance.choice(choices)

    def scalar(self) -> Pair:
        if self.is_ksqldb and self.chance.random() < 0.05:
            return self.mixed(("misc * 2", "misc_int * 2"), ("UCASE(misc)", "upper(misc_text)"))
        return self.expression(self.chance.choice(["int", "int", "double", "decimal", "text", "text", "bool", "time"]))

    def statistic(self) -> Pair:
        # A deviation depends on the order of its terms in its last digits. The offset is far from any exact result.
        rules = [
            (f"FLOOR({name}({{}}) * 10 + 0.318309886e0)", None, "int")
            for name in ("STDDEV", "STDDEV_POP", "VARIANCE", "VAR_POP")]
        rules += [
            ("MEDIAN({})", None, "int"), ("PERCENTILE_CONT(0.75) WITHIN GROUP (ORDER BY {})", None, "double"),
            ("PERCENTILE_DISC(0.25) WITHIN GROUP (ORDER BY {})", None, "int"), ("SUM(DISTINCT {})", None, "int"),
            ("AVG(DISTINCT {})", None, "int"), ("BOOL_AND({})", None, "bool"), ("BOOL_OR({})", None, "bool"),
            ("COUNT(*) FILTER (WHERE {})", None, "bool"), ("MAX({}) FILTER (WHERE {})", None, "int", "bool"),
            ("STRING_AGG({0}, ', ' ORDER BY {0}) FILTER (WHERE {1})", None, "text", "bool"),
            ("STRING_AGG(DISTINCT customer, '' ORDER BY customer DESC)", None),
            ("ARRAY_AGG({0} ORDER BY {1} DESC, {0})", "array_agg({0} ORDER BY {1} DESC NULLS FIRST, {0})", "int", "text"),
            ("ARRAY_AGG(DISTINCT qty)", "array_agg(DISTINCT qty ORDER BY qty)"),
            ("SUM(amount)", "total(sum(amount))"), ("MIN(amount)", None), ("COUNT(DISTINCT amount)", None),
            ("MAX({})", None, "time")]
        ours, theirs, *types = self.chance.choice(rules)
        # DuckDB takes no constant as a key of ORDER BY.
        operands = [self.expression(each, 2) for each in types]
        return fill(ours, theirs, *((own, f"(CASE WHEN o.rowtime > 0 THEN {other} END)") for own, other in operands))

    def aggregate(self) -> Pair:
        if self.is_ksqldb and self.chance.random() < 0.04:
            return self.mixed(
                ("SUM(misc)", "total(sum(misc_int))"), ("MEDIAN(misc)", "median(misc_int)"),
                ("COUNT(DISTINCT misc)", "count(DISTINCT (misc_int IS NULL) || misc_shown)"))
        if self.chance.random() < 0.4:
            return self.statistic()
        rules = [
            ("COUNT(*)", None), ("COUNT({})", None, "text"), ("COUNT(DISTINCT {})", None, "int"),
            ("COUNT_DISTINCT({})", "count(DISTINCT {})", "text"), ("AVG({})", None, "int"), ("AVG({})", None, "double"),
            ("TOPK({}, 2)", "coalesce(max({}, 2), [])", "int")]
        rules += [("SUM({})", "total(sum({}))", kind) for kind in ("int", "double", "decimal")]
        rules += [(name + "({})", None, kind) for name in ("MIN", "MAX") for kind in ("int", "text", "decimal")]
        if self.has_offsets and not self.is_joined:
            rules += [
                ("LATEST_BY_OFFSET({})", "arg_max({}, o.rowtime)", "text"),
                ("EARLIEST_BY_OFFSET({})", "arg_min({}, o.rowtime)", "int")]
        ours, theirs, *types = self.chance.choice(rules)
        return fill(ours, theirs, *(self.expression(each, 2) for each in types))

    def source(self) -> Pair:
        chance = self.chance
        if chance.random() < 0.12:
            self.has_offsets = False
            return fill(
                "(SELECT *, ROWTIME FROM orders o WHERE {}) o", "(SELECT * FROM orders o WHERE {}) o",
                self.expression("bool", 2))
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
            filters.append(fill("{}", "truth({})", self.expression("bool")))
        if chance.random() < 0.2:
            filters.append(same(f"o.ROWTIME {chance.choice(['>', '>=', '<', '='])} {START + chance.randint(0, 90) * 7000}"))
        if self.is_ksqldb and chance.random() < 0.05:
            filters.append(self.mixed(("misc > 3", "misc_int > 3"), ("misc LIKE '%n%'", "misc_text LIKE '%n%'")))
        tail: Pair = same("")
        if chance.random() < 0.5:
            items = [self.scalar() for _ in range(chance.randint(1, 3))]
            if chance.random() < 0.1:
                items.append(("EXPLODE(tags)", "unnest(tags)"))
        else:
            keys = [self.expression(chance.choice(["int", "text", "bool", "time"]), 2) for _ in range(chance.randint(0, 2))]
            if chance.random() < 0.05:
                keys.append(same("amount"))
            numbers = [same(str(number + 1)) for number in range(len(keys))]
            filters += [("TRUE", f"{key[1]} IS NOT NULL") for key in keys if self.is_ksqldb]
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
        if chance.random() < 0.15:
            names = same(", ".join(f"c{number}" for number in range(len(items))))
            text = fill(chance.choice([
                "WITH t AS ({0}) SELECT {1} FROM t", "SELECT {1} FROM (SELECT * FROM ({0}) t) u WHERE c0 IS NOT NULL",
                "WITH t AS ({0}) SELECT {1} FROM t WHERE c0 IN (SELECT c0 FROM t GROUP BY c0 HAVING COUNT(*) < 3)",
            ]), None, text, names)
        if chance.random() < 0.5:
            return text, False
        orderings = [
            same(chance.choice([str(number + 1), f"c{number}"]) + chance.choice(["", " DESC", " NULLS FIRST", " DESC NULLS FIRST"]))
            for number in chance.sample(range(len(items)), len(items))]
        limit = same(f" LIMIT {chance.randint(0, 12)}" if chance.random() < 0.6 else "")
        offset = same(f" OFFSET {chance.randint(0, 4)}" if chance.random() < 0.2 else "")
        return fill("{} ORDER BY {}{}{}", None, text, joined(", ", orderings), limit, offset), True

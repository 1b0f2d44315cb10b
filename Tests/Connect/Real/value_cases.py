"""The tables of test_values.py: each of PostgreSQL's types with its extremes, times each change of a column."""

import itertools
from dataclasses import dataclass

SETUP = """
    CREATE TYPE mood AS ENUM ('sad', 'it''s, "odd"'); CREATE TYPE pair AS (a int, b text);
    CREATE DOMAIN price AS numeric(8,3); CREATE TYPE floatrange AS RANGE (subtype = float8);
"""
ODD = "'\"\\ ,{}\t\né😀"
FLOATS = ["1.5", "0.1", "-0", "NaN", "Infinity", "-Infinity"]
DAYS = ["2026-03-01", "1970-01-01", "1969-12-31", "1582-10-10", "0001-01-01", "0001-12-31 BC", "4713-01-01 BC", "10000-01-01",
        "infinity", "-infinity"]
MOMENTS = ["2026-03-01 17:45:10.123456", "1969-12-31 23:59:59.999999", "2026-03-01 00:00:00", "0044-03-15 12:00:00 BC",
           "4713-01-01 00:00:00 BC", "10000-01-01 00:00:00.5", "294276-12-31 23:59:59", "infinity", "-infinity"]
CLOCKS = ["17:45:10.123456", "00:00:00", "23:59:59.999", "24:00:00"]

# The first value of each type is an ordinary one, which nothing may refuse.
TYPES = {
    "boolean": ["true", "false"],
    "smallint": ["7", "0", "-32768", "32767"],
    "integer": ["7", "0", "16777217", "-2147483648", "2147483647"],
    "bigint": ["7", "0", "9007199254740993", "-9223372036854775808", "9223372036854775807"],
    "oid": ["7", "0", "4294967295"],
    "real": [*FLOATS, "1e-45", "3.4028235e38", "1234567.9"],
    "double precision": [*FLOATS, "5e-324", "1.7976931348623157e308", "0.30000000000000004"],
    "numeric": ["1.5", "0", "0.12345", "-1234567890123456789012.000000000000000001", "1e-300", "1e400", "NaN", "Infinity"],
    "numeric(10,2)": ["1.5", "0", "1234567.89", "-99999999.99", "NaN"],
    "numeric(38,18)": ["1.5", "0.000000000000000001", "-99999999999999999999.999999999999999999"],
    "numeric(5,-2)": ["1200", "0", "-9999900"],
    "money": ["1.5", "0", "-92233720368547758.08", "92233720368547758.07"],
    "text": ["plain", "", " ", "NULL", "007", ODD],
    "varchar(5)": ["plain", "", "a    ", "ééééé"],
    "varchar(40)": ["plain", "plain and more", "plain   "],
    "char(5)": ["plain", "", "a"],
    '"char"': ["a", "'"],
    "name": ["plain", "x" * 63],
    "citext": ["Plain", ODD],
    "bytea": ["\\x0102", "", "\\x00", "\\xff00ff"],
    "date": [*DAYS, "5874897-12-31"],
    "timestamp": MOMENTS,
    "timestamp(0)": MOMENTS,
    "timestamp(3)": MOMENTS,
    "timestamptz": [*MOMENTS, "2026-03-01 00:00:00+05:45"],
    "timestamptz(0)": MOMENTS[:3],
    "time": CLOCKS,
    "time(0)": CLOCKS,
    "timetz": ["17:45:10.123456+00", "00:00:00+15:59", "10:00:00-03:30", "24:00:00+00"],
    "interval": ["01:02:03.000004", "0", "-3 days 01:00:00", "1 mon", "1 year -1 day", "178000000 years", "2147483647 days"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000000"],
    "json": ['{"b": 1,  "a": [1.10, 1e400]}', "null", '""', '{"a": 1, "a": 2}', '"\\u0000"', "{}"],
    "jsonb": ['{"a": [1.10, 12345678901234567890123]}', "null", '"text"', "{}"],
    "xml": ['<a b="c">é</a>', "", "text"],
    "bit": ["1", "0"],
    "bit(10)": ["1000000001", "0000000000", "0000000101"],
    "bit(12)": ["100000000001", "000000000011"],
    "varbit": ["101", "", "0", "00101", "100000000"],
    "varbit(10)": ["1000000001", "101", "001", ""],
    "inet": ["192.0.2.1", "2001:db8::1/64"],
    "cidr": ["192.0.2.0/24", "::/0"],
    "macaddr": ["08:00:2b:01:02:03"],
    "macaddr8": ["08:00:2b:01:02:03:04:05"],
    "int4range": ["[1,5)", "empty", "(,)"],
    "int8range": ["[1,9223372036854775807)"],
    "numrange": ["(1.10,2.5]", "[0,Infinity]"],
    "daterange": ["[2026-03-01,2026-04-01)", "[-infinity,infinity]"],
    "tsrange": ['["2026-03-01 17:45:10.123456",)'],
    "tstzrange": ['["2026-03-01 17:45:10+02",)'],
    "int4multirange": ["{[1,3),[5,7)}", "{}"],
    "floatrange": ["[0.1,2)"],
    "point": ["(1.5,-2)", "(0,0)", "(1e308,5e-324)", "(NaN,Infinity)"],
    "line": ["{1,2,3}"],
    "lseg": ["[(0,0),(1,1)]"],
    "box": ["(1,1),(0,0)"],
    "path": ["[(0,0),(1,1)]"],
    "polygon": ["((0,0),(1,1),(1,0))"],
    "circle": ["<(0,0),1.5>"],
    "tsvector": ["'a':1 'it''s':2B", ""],
    "tsquery": ["'a' & !'b'"],
    "jsonpath": ['$."a"[*]'],
    "pg_lsn": ["16/B374D848"],
    "xid8": ["18446744073709551615"],
    "hstore": ['"a"=>"1"', "", '"a"=>NULL, "\\""=>"é"'],
    "ltree": ["a.b", ""],
    "mood": ["sad", "it's, \"odd\""],
    "price": ["1.5", "-99999.999"],
    "pair": ["(1,a)", "(,)"],
    "integer[]": ["{1,2}", "{}", "{NULL}", "{{1,2},{3,4}}", "[0:1]={1,2}"],
    "bigint[]": ["{1,2}", "{9223372036854775807,NULL}"],
    "boolean[]": ["{t,f}", "{NULL}"],
    "real[]": ["{1.5}", "{0.1,NaN,-Infinity}"],
    "double precision[]": ["{1.5}", "{0.30000000000000004,NaN}"],
    "numeric[]": ["{1.5}", "{0.12345,NULL,1e40}", "{NaN}"],
    "numeric(10,2)[]": ["{1.5}", "{-99999999.99,NULL}"],
    "text[]": ["{a,b}", '{"",NULL,"NULL","\\"\\\\,{}"}'],
    "bytea[]": ['{"\\\\x01"}', '{"",NULL}'],
    "date[]": ["{2026-03-01}", '{infinity,"0044-03-15 BC",NULL}'],
    "timestamp[]": ['{"2026-03-01 17:45:10.123456"}', "{-infinity,NULL}"],
    "timestamptz[]": ['{"2026-03-01 17:45:10.123456+02"}', "{infinity,NULL}"],
    "time[]": ["{17:45:10.123456}", "{24:00:00}"],
    "interval[]": ["{01:00:00}", '{"1 mon"}'],
    "uuid[]": ["{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}", "{NULL}"],
    "jsonb[]": ['{"{\\"a\\": 1}"}', '{"null",NULL}'],
    "mood[]": ["{sad}", "{NULL}"],
    "money[]": ["{1.5}"],
    "bit(3)[]": ["{101}", "{001}"],
    "point[]": ['{"(1,2)"}'],
    "box[]": ["{(1,1),(0,0);(2,2),(0,0)}"],
}

# Within a family each type becomes each other one. The value is that of the rows before the change.
FAMILIES = [
    ("1", ["smallint", "integer", "bigint", "real", "double precision", "numeric", "numeric(10,2)", "numeric(38,18)"]),
    ("2026-03-01", ["date", "timestamp", "timestamp(0)", "timestamp(3)", "timestamptz", "timestamptz(0)"]),
    ("10:00:00", ["time", "time(0)", "timetz"]),
    ("10:00:00", ["time", "interval"]),
    ("abc", ["varchar(5)", "varchar(40)", "char(5)", "name", "citext"]),
    ("{}", ["json", "jsonb"]),
    ("1000000001", ["bit(10)", "varbit", "varbit(10)"]),
    ("{1}", ["integer[]", "bigint[]", "real[]", "double precision[]", "numeric[]", "numeric(10,2)[]"]),
    ("{2026-03-01}", ["date[]", "timestamp[]", "timestamptz[]"]),
    ("1", ["boolean", "integer"]),
    ("1", ["money", "numeric"]),
]
# What the short form has of those.
SHORT = [("date", "timestamp"), ("real", "numeric(10,2)"), ("numeric(10,2)", "numeric"), ("integer", "bigint"),
         ("real", "double precision"), ("timestamp(0)", "timestamptz"), ("integer[]", "numeric[]")]

# Values that PostgreSQL stores apart from their rows.
LARGE = {"text": "x" * 4000, "bytea": "\\x" + "01" * 4000, "jsonb": f'"{"x" * 4000}"', "xml": "x" * 4000,
         "numeric": "1" * 6000, "varbit": "1" * 40000, "hstore": "a=>" + "x" * 4000, "pair": f"(1,{'x' * 4000})"}
LARGE |= {name: "{" + ",".join([values[0][1:-1]] * 2500) + "}" for name, values in TYPES.items()
          if name.endswith("[]") and name != "box[]"}

LATER = 200
"""Rows from this id on are written after the change."""


@dataclass
class Case:
    """A table, whose column `payload` is compared. Its statements have {t} for the table's name."""

    title: str
    first: str
    """It runs before change capture starts."""
    then: str
    column: str = "payload"
    is_rewritten: bool = False
    """Whether older rows change without a record, so that a copy may have them as they were written."""
    may_refuse: bool = False
    """Whether a sink may refuse rows that its source has written."""


def literal(text):
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


def rows(first, values, column="payload"):
    listed = ", ".join(f"({first + n}, {literal(value)})" for n, value in enumerate(values))
    return f"INSERT INTO {{t}} (id, {column}) VALUES {listed};"


def table(column=None):
    return f"CREATE TABLE {{t}} (id integer PRIMARY KEY, {f'payload {column}, ' if column else ''}other integer);"


def changes(name):
    """A case for each change that any type can have."""
    values = TYPES[name]
    usual, nullable = f"{literal(values[0])}::{name}", [*values, None]
    yield Case(f"{name} stays", table(f"{name} DEFAULT {usual}") + rows(0, nullable) + rows(50, values[:1] * 2),
               rows(LATER, nullable) + "UPDATE {t} SET payload = NULL WHERE id = 50; DELETE FROM {t} WHERE id = 51;")
    additions = {
        "no default": "", "a default": f"DEFAULT {usual}", "a required default": f"NOT NULL DEFAULT {usual}",
        "its second value as default": f"DEFAULT {literal(values[1 % len(values)])}",
        "a stable default": f"DEFAULT CASE WHEN now() > '2000-01-01' THEN {usual} END",
        "a volatile default": f"DEFAULT CASE WHEN random() >= 0 THEN {usual} END",
        "a later default": f"; ALTER TABLE {{t}} ALTER payload SET DEFAULT {usual}",
    }
    for title, clause in additions.items():
        yield Case(f"{name} is added with {title}", table() + rows(0, ["1"], "other"),
                   rows(100, ["1"], "other") + f"ALTER TABLE {{t}} ADD payload {name} {clause};" + rows(LATER, values[:1]))
    required = table(f"{name} NOT NULL DEFAULT {usual}") + rows(0, values)
    yield Case(f"{name} is dropped", required, "ALTER TABLE {t} DROP payload;" + rows(LATER, ["1"], "other"), column="other")
    yield Case(f"{name} loses NOT NULL", required, "ALTER TABLE {t} ALTER payload DROP NOT NULL;" + rows(LATER, [values[0], None]))
    yield Case(f"{name} is renamed", required, "ALTER TABLE {t} RENAME payload TO payload2;" + rows(LATER, values, "payload2"),
               column="payload2", is_rewritten=True)
    yield retyped(name, "text", values, ["007", "today", ODD])


def retyped(old, new, before, after):
    change = f"ALTER TABLE {{t}} ALTER payload TYPE {new} USING payload::{new};"
    # No type holds both the last date and a time of day.
    return Case(f"{old} becomes {new}", table(old) + rows(0, before), rows(100, before[:1]) + change + rows(LATER, after),
                is_rewritten=True, may_refuse=old.startswith("timestamp") and new == "date")


def unchanged(name):
    first = table(name) + "ALTER TABLE {t} ALTER payload SET STORAGE EXTERNAL;" + rows(1, [LARGE[name]] * 2)
    return Case(f"{name} is large and unchanged", first,
                "UPDATE {t} SET other = 1 WHERE id = 1; UPDATE {t} SET id = 3 WHERE id = 2;", may_refuse=True)


def cases(is_whole):
    """The short form has every fourth type, each with one change."""
    pairs = {(old, new): value for value, family in FAMILIES for old, new in itertools.permutations(family, 2)}
    found = [retyped(old, new, [value], TYPES[new]) for (old, new), value in pairs.items() if is_whole or (old, new) in SHORT]
    found += [unchanged(name) for name in (LARGE if is_whole else ["text", "numeric"])]
    for turn, name in enumerate(TYPES if is_whole else list(TYPES)[::4]):
        own = list(changes(name))
        found += own if is_whole else [own[turn % len(own)]]
    return found

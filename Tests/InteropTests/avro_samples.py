"""Seeded random Avro schemas, later versions of them, and their data.

A value is made in two forms: as fastavro takes it, with a tuple naming each union's branch, and as Avro's JSON.
"""

import copy
import random
import struct
from typing import Any

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
NAMED = ("record", "enum", "fixed")
# Some are also the names of branches, which makes a bare union ambiguous.
WORDS = ["a", "b", "c", "d", "e", "f", "string", "map", "int"]
TEXTS = ["", "a", "NaN", "map", "é\u0000\n\"\\", "\U0001f426 swift", "\u202e"]


def kind(schema: Any) -> str:
    if isinstance(schema, list):
        return "union"
    return str(schema["type"] if isinstance(schema, dict) else schema)


def label(schema: Any) -> str:
    """What names it as a branch."""
    return str(schema["name"]) if kind(schema) in NAMED else kind(schema)


class Samples:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.named: dict[str, Any] = {}
        self.finished: list[str] = []

    def schema(self, depth: int = 0, inside: tuple[str, ...] = ()) -> Any:
        """`inside` has the records that are being defined, to which only a nullable union may refer."""
        choice = self.random.randrange(4 if depth > 3 else 11) if depth else 10
        if choice < 3:
            return self.random.choice(PRIMITIVES)
        if choice == 3:
            return self.random.choice(self.finished or PRIMITIVES)
        if choice == 4:
            return {"type": "array", "items": self.schema(depth + 1, inside)}
        if choice == 5:
            return {"type": "map", "values": self.schema(depth + 1, inside)}
        if choice == 6:
            return ["null", self.random.choice(inside)]
        if choice == 7:
            return self.union(depth, inside)
        return self.define({8: "enum", 9: "fixed"}.get(choice, "record"), depth, inside)

    def union(self, depth: int, inside: tuple[str, ...]) -> list[Any]:
        branches: dict[str, Any] = {}
        for _ in range(self.random.randint(1, 5)):
            before = (dict(self.named), list(self.finished))
            branch = self.schema(depth + 1, inside)
            if kind(branch) == "union" or label(branch) in branches:
                self.named, self.finished = before
            else:
                branches[label(branch)] = branch
        return list(branches.values()) or ["null"]

    def define(self, what: str, depth: int, inside: tuple[str, ...]) -> dict[str, Any]:
        name = f"{self.random.choice(['x', 'x.y'])}.T{len(self.named)}"
        schema: dict[str, Any] = {"type": what, "name": name}
        self.named[name] = schema
        if what == "enum":
            schema["symbols"] = self.random.sample(WORDS, self.random.randint(1, 4))
        elif what == "fixed":
            schema["size"] = self.random.randrange(5)
        else:
            names = self.random.sample(WORDS, self.random.randint(0 if depth else 2, 5))
            schema["fields"] = [{"name": n, "type": self.schema(depth + 1, (*inside, name))} for n in names]
        self.finished.append(name)
        return schema

    def value(self, schema: Any, depth: int = 0) -> tuple[Any, Any]:
        if isinstance(schema, str):
            schema = self.named.get(schema, schema)
        what = kind(schema)
        count = self.random.randrange(4 if depth < 4 else 1)
        if what == "union":
            branch = "null" if depth > 4 and "null" in schema else self.random.choice(schema)
            native, text = self.value(branch, depth)
            return (None, None) if branch == "null" else ((label(branch), native), {label(branch): text})
        if what == "array":
            items = [self.value(schema["items"], depth + 1) for _ in range(count)]
            return [native for native, _ in items], [text for _, text in items]
        if what == "map":
            pairs = {key: self.value(schema["values"], depth + 1) for key in self.random.sample(TEXTS, count)}
        elif what == "record":
            pairs = {field["name"]: self.value(field["type"], depth + 1) for field in schema["fields"]}
        else:
            scalar = self.scalar(schema)
            return scalar, scalar.decode("latin-1") if isinstance(scalar, bytes) else scalar
        return {key: pair[0] for key, pair in pairs.items()}, {key: pair[1] for key, pair in pairs.items()}

    def scalar(self, schema: Any) -> Any:
        what = kind(schema)
        if what in ("int", "long"):
            limit = 1 << self.random.choice([6, 7, 31] + ([32, 53, 63] if what == "long" else []))
            return self.random.choice([-limit, limit - 1, self.random.randrange(-limit, limit)])
        if what in ("float", "double"):
            form = "<f" if what == "float" else "<d"
            number = struct.unpack(form, self.random.randbytes(struct.calcsize(form)))[0]
            return number if abs(number) < float("inf") else -0.0
        if what in ("bytes", "fixed"):
            return self.random.randbytes(schema["size"] if what == "fixed" else self.random.randrange(9))
        if what == "enum":
            return self.random.choice(schema["symbols"])
        return {"null": None, "boolean": self.random.random() < 0.5, "string": self.random.choice(TEXTS)}[what]

    def changed(self, schema: Any) -> Any:
        """A copy with one or two changes. It may be invalid, if a definition has gone."""
        schema = copy.deepcopy(schema)
        for _ in range(self.random.randint(1, 2)):
            self.change(self.random.choice(list(parts(schema))))
        return schema

    def change(self, part: Any) -> None:
        other = self.random.choice(PRIMITIVES)
        choice = self.random.randrange(6)
        what = kind(part)
        if what == "union":
            if other not in part:
                part.append(other)
            elif len(part) > 1:
                part.remove(other)
        elif what in ("array", "map"):
            part["items" if what == "array" else "values"] = other
        elif what == "fixed":
            part["size"] += choice % 2
        elif what == "enum":
            part["symbols"] = self.random.sample(WORDS, self.random.randint(1, len(WORDS)))
            part.pop("default", None)
            if choice < 2:
                part["default"] = part["symbols"][0]
        elif choice < 2 or not part["fields"]:
            field: dict[str, Any] = {"name": f"new{self.random.randrange(1 << 30)}", "type": other}
            if choice == 0:
                field["default"] = self.value(other)[1]
            part["fields"].append(field)
        else:
            self.change_field(part["fields"], choice, other)

    def change_field(self, fields: list[Any], choice: int, other: str) -> None:
        field = self.random.choice(fields)
        if choice == 2:
            fields.remove(field)
        elif choice == 3:
            field["aliases"], field["name"] = [field["name"]], field["name"] + "2"
        else:
            field.pop("default", None)
            is_union = kind(field["type"]) in ("union", "null")
            field["type"] = other if choice == 4 or is_union else ["null", field["type"]]


def parts(schema: Any) -> Any:
    """The unions and the objects of a schema."""
    if isinstance(schema, str):
        return
    yield schema
    if isinstance(schema, list):
        children = schema
    else:
        children = [field["type"] for field in schema.get("fields", [])]
        children += [schema[key] for key in ("items", "values") if key in schema]
    for child in children:
        yield from parts(child)

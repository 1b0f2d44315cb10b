"""Any request and its response as dictionaries, by WireProtocol's definitions (`*.wire`).

Tagged fields are not written, and are skipped when read.
"""

import json
import re
import struct
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import wire

FOLDER = Path(__file__).resolve().parents[2] / "Sources/Network/WireProtocol/Definitions"
#: Types of a fixed size, as `struct` names them.
FIXED = {
    "int8": "b",
    "int16": "h",
    "int32": "i",
    "int64": "q",
    "uint16": "H",
    "uint32": "I",
    "float64": "d",
    "bool": "?",
    "uuid": "16s",
}
EMPTY = {"string": "", "bytes": b"", "records": None, "uuid": bytes(16)}
FIELD = re.compile(r"(\w+): (\[?)(\w+)\]?(\??)(?: = (\S+))?(.*)")
ERRORS = {
    int(code): name
    for code, name in re.findall(r"^(-?\d+) (\w+)", (FOLDER / "ErrorCodes.wire").read_text(), re.M)
}


def _versions(text: str) -> range:
    """`3`, `3-7`, `3+` or `none`."""
    if text == "none":
        return range(0)
    low, _, high = text.replace("+", "-32767").partition("-")
    return range(int(low), int(high or low) + 1)


@dataclass
class Field:
    name: str
    kind: str
    is_list: bool
    is_nullable: bool
    initial: object
    versions: range
    #: Those of a structure; None for other types.
    fields: list


@cache
def _section(text: str) -> list:
    structures, open_at_depth = {}, {1: []}
    for line in text.splitlines():
        content = line.strip()
        depth = (len(line) - len(line.lstrip())) // 4
        if content.startswith("struct "):
            open_at_depth[depth + 1] = structures.setdefault(content.split()[1], [])
        elif content and not content.startswith("#"):
            name, bracket, kind, mark, given, rest = FIELD.fullmatch(content).groups()
            fields = structures.setdefault(kind, []) if kind[0].isupper() else None
            open_at_depth[depth + 1] = fields
            empty = [] if bracket else EMPTY.get(kind, 0) if fields is None else {}
            initial = json.loads(given) if given else empty
            if "tag" not in rest:
                versions = _versions(re.sub(r"null \S+", "", rest).strip() or "0+")
                field = Field(name, kind, bool(bracket), bool(mark), initial, versions, fields)
                open_at_depth[depth].append(field)
    return open_at_depth[1]


class API:
    """One version of one API. Give its name or its key."""

    def __init__(self, which, version: int):
        pattern = f"{which:02}_*.wire" if isinstance(which, int) else f"*_{which}.wire"
        [path] = FOLDER.glob(pattern)
        head, *sections = re.split(r"^(?:request|response)$", path.read_text(), flags=re.M)
        key, self.name = path.stem.split("_")
        self.key, self.version = int(key), version
        self.is_flexible = version in _versions(re.search(r"^flexible (\S+)", head, re.M)[1])
        self.request, self.response = map(_section, sections)

    def __str__(self):
        return f"{self.name} {self.version}"

    def present(self, fields) -> list:
        return [field for field in fields if self.version in field.versions]

    def encode(self, request: dict) -> bytes:
        """What follows the client id in a frame. A field that is left out has its initial value."""
        return self._no_tags() + self._write(self.request, request)

    def ask(self, connection: wire.Connection, request: dict) -> dict:
        reader = connection.ask(self.key, self.version, self.encode(request))
        if self.key != wire.API_VERSIONS:
            self._skip_tags(reader)
        response = self._read(self.response, reader)
        reader.require_end()
        return response

    def _no_tags(self) -> bytes:
        return b"\0" if self.is_flexible else b""

    def _write_length(self, value, form) -> bytes:
        length = -1 if value is None else len(value)
        return wire.uvarint(length + 1) if self.is_flexible else struct.pack(f">{form}", length)

    def _write(self, fields, values) -> bytes:
        parts = []
        for field in self.present(fields):
            value = values.get(field.name, field.initial)
            if field.is_list:
                parts.append(self._write_length(value, "i"))
                parts += [self._write_one(field, element) for element in value or ()]
            elif field.fields and field.is_nullable:
                parts.append(b"\xff" if value is None else b"\1" + self._write_one(field, value))
            else:
                parts.append(self._write_one(field, value))
        return b"".join(parts) + self._no_tags()

    def _write_one(self, field, value) -> bytes:
        if field.fields:
            return self._write(field.fields, value)
        if field.kind in FIXED:
            return struct.pack(f">{FIXED[field.kind]}", value)
        data = value.encode() if isinstance(value, str) else value
        return self._write_length(data, "h" if field.kind == "string" else "i") + (data or b"")

    def _skip_tags(self, reader):
        for _ in range(reader.uvarint() if self.is_flexible else 0):
            reader.uvarint()
            reader.take(reader.uvarint())

    def _read_length(self, reader, form) -> int:
        return reader.uvarint() - 1 if self.is_flexible else reader.number(form)

    def _read(self, fields, reader) -> dict:
        values = {}
        for field in self.present(fields):
            if field.is_list:
                count = self._read_length(reader, "i")
                values[field.name] = [self._read_one(field, reader) for _ in range(count)]
            elif field.fields and field.is_nullable and reader.int8() < 0:
                values[field.name] = None
            else:
                values[field.name] = self._read_one(field, reader)
        self._skip_tags(reader)
        return values

    def _read_one(self, field, reader):
        if field.fields:
            return self._read(field.fields, reader)
        if field.kind in FIXED:
            return reader.number(FIXED[field.kind])
        length = self._read_length(reader, "h" if field.kind == "string" else "i")
        if length < 0:
            return None
        return reader.take(length).decode() if field.kind == "string" else reader.take(length)


def own_error(part: dict):
    """The error code of this part of a response; None if it has no such field."""
    return next((code for name, code in part.items() if name.lower().endswith("errorcode")), None)


def inner_parts(part: dict) -> list:
    lists = [value for value in part.values() if isinstance(value, list)]
    return [element for elements in lists for element in elements if isinstance(element, dict)]


def errors(response: dict) -> set:
    """The names of all errors in it, at any depth."""
    own = {ERRORS[code]} if (code := own_error(response)) else set()
    return own.union(*map(errors, inner_parts(response)))


def log_in(connection: wire.Connection, mechanism: str, message: str) -> dict:
    """Sends the first message of a login, and returns the response."""
    refusals = errors(API("SaslHandshake", 1).ask(connection, {"mechanism": mechanism}))
    assert not refusals, f"SaslHandshake for {mechanism}: {refusals}"
    return API("SaslAuthenticate", 1).ask(connection, {"authBytes": message.encode()})

"""Seeded random .proto files, and random messages for any descriptor."""

import math
import random
import struct
from dataclasses import dataclass, field
from typing import Any

INTEGERS = {
    **dict.fromkeys(("int32", "sint32", "sfixed32"), (-(2**31), 2**31 - 1)),
    **dict.fromkeys(("int64", "sint64", "sfixed64"), (-(2**63), 2**63 - 1)),
    **dict.fromkeys(("uint32", "fixed32"), (0, 2**32 - 1)),
    **dict.fromkeys(("uint64", "fixed64"), (0, 2**64 - 1)),
}
KEYS = [*INTEGERS, "bool", "string"]
SCALARS = [*KEYS, "bytes", "float", "double"]
TEXTS = ["", "a", 'q"\\', "é😀", "\n\0\x7f"]
WELL_KNOWN = {
    "any": ["Any"],
    "duration": ["Duration"],
    "empty": ["Empty"],
    "field_mask": ["FieldMask"],
    "struct": ["Struct", "Value", "ListValue"],
    "timestamp": ["Timestamp"],
    "wrappers": ["Int64Value", "FloatValue", "BoolValue", "BytesValue", "StringValue"],
}
#: What each random file imports as "base.proto".
BASE = """
syntax = "proto2";
package base;
import "google/protobuf/descriptor.proto";
message Note { optional sint32 level = 1; repeated string tags = 2; optional Note inner = 3; }
extend google.protobuf.MessageOptions { optional Note note = 5001; }
extend google.protobuf.FieldOptions { repeated double weight = 5002; }
"""
MESSAGE_OPTIONS = [
    "option deprecated = true;",
    "option (base.note).level = -0x10;",
    "option (.base.note) = { tags: ['a', \"\\303\\251\"] inner < level: 017 > };",
]
DEFAULTS = {
    "bool": ["true", "false"],
    "string": ["'a' \"b\"", '"\\u00e9\\n\\""'],
    "bytes": ['"\\0\\xff\'"'],
    "float": ["1.5", "-inf", "3", "1e10"],
    "double": [".25", "nan", "-1e-300"],
}


@dataclass
class Type:
    """A message, or an enum if it has values."""

    path: list[str]
    values: list[str] = field(default_factory=list)
    nested: list["Type"] = field(default_factory=list)


class RandomFile:
    """`text` is a valid file that uses much of the language."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.names = 0
        self.is_proto3 = self.chance(0.6)
        self.package = self.random.choice([[], ["shop"], ["com", "shop", "v1"]])
        self.types: list[Type] = []
        top = [self.plan([], 3) for _ in range(self.random.randint(1, 3))]
        lines = [f'syntax = "proto{3 if self.is_proto3 else 2}";', 'import "base.proto";']
        # protoc warns of an unused import unless it is public.
        lines += [f'import public "google/protobuf/{name}.proto";' for name in WELL_KNOWN]
        if self.package:
            lines += [f"package {'.'.join(self.package)};", 'option java_package = "x.y";']
        lines += [self.declaration(each) for each in top]
        first = top[0].path[0]
        lines.append(f"service S {{ rpc Call (stream {first}) returns (base.Note); }}")
        self.text = "\n".join(lines) + "\n"

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def name(self, stem: str) -> str:
        self.names += 1
        return f"{stem}{self.names}"

    def plan(self, outer: list[str], depth: int) -> Type:
        made = Type([*outer, self.name("M")])
        self.types.append(made)
        for _ in range(self.random.randint(0, depth - 1)):
            made.nested.append(self.plan(made.path, depth - 1))
        if self.chance(0.5):
            values = [self.name("V") for _ in range(self.random.randint(1, 3))]
            made.nested.append(Type([*made.path, self.name("E")], values))
            self.types.append(made.nested[-1])
        return made

    def declaration(self, declared: Type) -> str:
        if declared.values:
            numbers = [0, -7, 2**31 - 1]
            values = " ".join(f"{v} = {n};" for v, n in zip(declared.values, numbers, strict=False))
            return f"enum {declared.path[-1]} {{ {values} reserved 5 to 9; }}"
        numbers = self.random.sample([*range(1, 40), 2047, 2048, 18999, 2**29 - 1], 30)
        parts = [self.declaration(inner) for inner in declared.nested]
        parts += [self.member(declared, numbers) for _ in range(self.random.randint(0, 7))]
        if self.chance(0.3):
            parts += [
                "reserved 50, 60 to 70;",
                'reserved "gone";',
                self.random.choice(MESSAGE_OPTIONS),
            ]
        if not self.is_proto3 and self.chance(0.3):
            extension = self.plain_field(declared, "optional", 100, is_extension=True)
            parts += ["extensions 100 to 199;", f"extend {declared.path[-1]} {{ {extension} }}"]
        self.random.shuffle(parts)
        return f"message {declared.path[-1]} {{ // {{\n" + "\n".join(parts) + "\n}"

    def member(self, owner: Type, numbers: list[int]) -> str:
        if self.chance(0.15):
            types = f"{self.random.choice(KEYS)}, {self.type_name(owner)[0]}"
            return f"map<{types}> {self.name('a_map')} = {numbers.pop()};"
        if self.chance(0.15):
            count = self.random.randint(1, 3)
            fields = " ".join(self.plain_field(owner, "", numbers.pop()) for _ in range(count))
            return f"oneof {self.name('choice')} {{ {fields} }}"
        label = self.random.choice(["optional", "repeated", "" if self.is_proto3 else "optional"])
        if not self.is_proto3 and self.chance(0.1):
            return (
                f"{label} group {self.name('Part')} = {numbers.pop()} {{ required int32 n = 1; }}"
            )
        return self.plain_field(owner, label, numbers.pop())

    def type_name(self, owner: Type) -> tuple[str, list[str]]:
        """As it may be written inside `owner`, with the defaults that it may have."""
        if self.chance(0.55):
            scalar = self.random.choice(SCALARS)
            return scalar, DEFAULTS.get(scalar) or [*map(str, INTEGERS[scalar]), "0x1F"]
        if self.chance(0.4):
            names = [name for group in WELL_KNOWN.values() for name in group]
            return f"google.protobuf.{self.random.choice(names)}", []
        chosen = self.random.choice(self.types)
        full = self.package + chosen.path
        visible = len(self.package)
        while (
            visible < len(full) - 1
            and full[: visible + 1] == (self.package + owner.path)[: visible + 1]
        ):
            visible += 1
        start = self.random.randint(-1, visible)
        return ("." if start < 0 else "") + ".".join(full[max(start, 0) :]), chosen.values

    def plain_field(self, owner: Type, label: str, number: int, is_extension: bool = False) -> str:
        kind, defaults = self.type_name(owner)
        options = []
        if label == "optional" and not self.is_proto3 and defaults and self.chance(0.5):
            options.append(f"default = {self.random.choice(defaults)}")
        if label == "repeated" and kind in INTEGERS and self.chance(0.5):
            options.append(f"packed = {self.random.choice(['true', 'false'])}")
        if not is_extension and self.chance(0.1):
            options.append(f'json_name = "{self.name("Other name ")}"')
        if self.chance(0.1):
            options += ["(base.weight) = 1e3", "(base.weight) = -2"]
        brackets = f" [{', '.join(options)}]" if options else ""
        return f"{label} {kind} {self.name('some_field_')} = {number}{brackets};"


def scalar(dice: random.Random, described: Any) -> Any:
    if described.enum_type:
        return dice.choice(described.enum_type.values).number
    kind = next(
        name for name in SCALARS if getattr(described, f"TYPE_{name.upper()}") == described.type
    )
    if kind in INTEGERS:
        return dice.choice([0, 1, *INTEGERS[kind], dice.randint(*INTEGERS[kind])])
    if kind in ("float", "double"):
        code = kind[0]
        (number,) = struct.unpack(code, dice.randbytes(struct.calcsize(code)))
        return dice.choice([0.0, 0.1, float("-inf"), 1.0 if math.isnan(number) else number])
    return {
        "bool": dice.random() < 0.5,
        "string": dice.choice(TEXTS),
        "bytes": dice.randbytes(dice.randint(0, 4)),
    }[kind]


def fill_well_known(dice: random.Random, message: Any) -> bool:
    """Only some values of these types have a JSON form."""
    name = message.DESCRIPTOR.full_name.removeprefix("google.protobuf.")
    nanos = dice.choice([0, 5_000_000, 7_000, 999_999_999])
    if name == "Timestamp":
        message.seconds, message.nanos = dice.randint(-62135596800, 253402300799), nanos
    elif name == "Duration":
        sign = dice.choice([-1, 1])
        message.seconds, message.nanos = sign * dice.choice([0, 315576000000]), sign * nanos
    elif name == "FieldMask":
        message.paths.extend(["a_b.c", "d"][: dice.randint(0, 2)])
    elif name == "Any":
        message.type_url, message.value = dice.choice(
            [("x/base.Note", b"\x08\x03"), ("x/google.protobuf.Duration", b"\x08\x03"), ("", b"")]
        )
    elif name == "Value":
        kind, value = dice.choice([("null", 0), ("number", 1.5), ("string", "a"), ("bool", False)])
        setattr(message, f"{kind}_value", value)
    else:
        return False
    return True


def fill(dice: random.Random, message: Any, depth: int = 3) -> None:
    message.SetInParent()
    if fill_well_known(dice, message):
        return
    described = message.DESCRIPTOR
    extensions = sorted(described.file.pool.FindAllExtensions(described), key=lambda e: e.number)
    for each in [*described.fields, *extensions]:
        if not each.is_required and (depth <= 0 or dice.random() < 0.3):
            continue
        place = message.Extensions[each] if each.is_extension else getattr(message, each.name)
        if each.message_type and each.message_type.GetOptions().map_entry:
            key, value = each.message_type.fields
            for _ in range(dice.randint(0, 2)):
                if value.message_type:
                    fill(dice, place[scalar(dice, key)], depth - 1)
                else:
                    place[scalar(dice, key)] = scalar(dice, value)
        elif each.is_repeated:
            for _ in range(dice.randint(0, 3)):
                if each.message_type:
                    fill(dice, place.add(), depth - 1)
                else:
                    place.append(scalar(dice, each))
        elif each.message_type:
            fill(dice, place, depth - 1)
        elif each.is_extension:
            message.Extensions[each] = scalar(dice, each)
        else:
            setattr(message, each.name, scalar(dice, each))

"""`protoc` and Google's runtime agree with us on random Protobuf schemas and data."""

import base64
import json
import random
import struct
import subprocess
import tempfile
from importlib.resources import files
from pathlib import Path
from typing import Any

from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
)
from grpc_tools import protoc
from harness import Context, case
from random_protobuf import BASE, RandomFile, fill

Field = descriptor_pb2.FieldDescriptorProto


class Workshop:
    """A folder in which `protoc` and `apus schema` read the same files."""

    def __init__(self, apus: str, folder: Path) -> None:
        self.executable, self.folder = apus, folder
        (folder / "base.proto").write_text(BASE)

    def compile(self, text: str) -> list[Any]:
        """The descriptors of the file's imports, and last its own."""
        (self.folder / "default").write_text(text)
        output = self.folder / "descriptors"
        includes = [f"-I{self.folder}", f"-I{files('grpc_tools') / '_proto'}"]
        arguments = ["protoc", *includes, "--include_imports", f"-o{output}", "default"]
        assert protoc.main(arguments) == 0, f"protoc refuses:\n{text}"
        return list(descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file)

    def apus(self, schema: str, *arguments: str, lines: list[str] | None = None) -> str:
        (self.folder / "ours.proto").write_text(schema)
        command = [
            self.executable,
            "schema",
            *arguments,
            "ours.proto",
            "--import=base.proto=base.proto",
        ]
        text = "".join(f"{line}\n" for line in lines or [])
        done = subprocess.run(
            command, check=False, input=text, capture_output=True, encoding="utf-8", cwd=self.folder
        )
        assert done.returncode == 0, (
            f"apus schema {arguments}: {done.stderr}{done.stdout}\n{schema}"
        )
        return done.stdout

    def show(self, schema: str, *form: str) -> str:
        return str(json.loads(self.apus(schema, "show", "--json", *form, "--file"))["schema"])


def messages_of(scope: Any) -> list[Any]:
    direct = scope.message_type if hasattr(scope, "message_type") else scope.nested_type
    return [inner for message in direct for inner in (message, *messages_of(message))]


def meaning(data: bytes, pool: Any) -> Any:
    """A descriptor without what printing may change: the order of fields, and spellings."""
    kind = pool.FindMessageTypeByName("google.protobuf.FileDescriptorProto")
    file = message_factory.GetMessageClass(kind).FromString(data)
    for message in messages_of(file):
        oneofs = [oneof.name for oneof in message.oneof_decl]
        message.oneof_decl.sort(key=lambda oneof: oneof.name)
        message.field.sort(key=lambda field: field.number)
        for field in [*message.field, *message.extension]:
            if field.HasField("oneof_index"):
                field.oneof_index = sorted(oneofs).index(oneofs[field.oneof_index])
            if field.type in (Field.TYPE_FLOAT, Field.TYPE_DOUBLE) and field.default_value:
                field.default_value = str(float(field.default_value))
            if " " not in field.json_name:
                field.ClearField("json_name")
    return file


def rounded(value: Any) -> Any:
    """Two shortest spellings of a float may differ in their last digit. Parsing checks them exactly."""
    if isinstance(value, dict):
        return {name: rounded(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [rounded(inner) for inner in value]
    if isinstance(value, int | float) and not isinstance(value, bool) and abs(value) < 3e38:
        return struct.pack("f", value)
    return value


def compare_schemas(shop: Workshop, text: str, theirs: Any, pool: Any) -> None:
    expected = meaning(theirs.SerializeToString(), pool)
    ours = meaning(base64.b64decode(shop.show(text, "--serialized")), pool)
    assert ours == expected, f"our descriptor differs:\n{ours}\nprotoc has:\n{expected}"
    encoded = base64.b64encode(theirs.SerializeToString()).decode()
    printed = shop.show(encoded)
    assert meaning(shop.compile(printed)[-1].SerializeToString(), pool) == expected, printed
    assert shop.show(encoded, "--normalize") == shop.show(text, "--normalize"), (
        "the normal forms differ"
    )


def compare_data(shop: Workshop, text: str, described: Any, dice: random.Random) -> None:
    pool, kind = described.file.pool, message_factory.GetMessageClass(described)
    messages = [kind() for _ in range(20)]
    for message in messages:
        fill(dice, message)
    documents = [json_format.MessageToDict(m, descriptor_pool=pool) for m in messages]
    name = f"--message={described.full_name}"
    encoded = [base64.b64encode(m.SerializeToString()).decode() for m in messages]
    decoded = shop.apus(text, "decode", name, lines=encoded).split("\n")[:-1]
    written = shop.apus(text, "encode", name, lines=[json.dumps(d) for d in documents]).split("\n")[
        :-1
    ]
    for message, document, line, data in zip(messages, documents, decoded, written, strict=True):
        assert rounded(json.loads(line)) == rounded(document), f"{line}\nis not\n{document}"
        assert json_format.Parse(line, kind(), descriptor_pool=pool) == message, line
        assert kind.FromString(base64.b64decode(data)) == message, f"{document} is not {data}"
        assert len(base64.b64decode(data)) == message.ByteSize(), (
            f"{document} is packed in another way"
        )


@case("protoc agrees on random schemas, descriptors and data", seconds=900)
def random_schemas(context: Context) -> None:
    with tempfile.TemporaryDirectory() as folder:
        shop = Workshop(context.apus, Path(folder))
        for seed in range(6 if context.short else 300):
            text = RandomFile(seed).text
            compiled = shop.compile(text)
            pool = descriptor_pool.DescriptorPool()
            for file in compiled:
                pool.Add(file)
            message_factory.GetMessageClassesForFiles([file.name for file in compiled], pool)
            try:
                compare_schemas(shop, text, compiled[-1], pool)
                dice = random.Random(seed)
                top = list(pool.FindFileByName("default").message_types_by_name.values())
                nested = [m for m in top[0].nested_types if not m.GetOptions().map_entry]
                compare_data(shop, text, dice.choice(top + nested), dice)
            except AssertionError as error:
                raise AssertionError(f"seed {seed}: {error}\n{text}") from error

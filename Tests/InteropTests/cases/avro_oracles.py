"""Apache's `avro` and `fastavro` agree with `apus` on random schemas, their data and their compatibility."""

import base64
import io
import json
import subprocess
import warnings
from decimal import Decimal
from pathlib import Path
from typing import Any

import avro.compatibility
import avro.errors
import avro.io
import avro.schema
import fastavro
from avro_samples import Samples
from harness import Context, case


def apus(context: Context, *words: str | Path, lines: list[str] | None = None) -> list[str]:
    """The lines that a command of `apus schema` prints. These commands contact nothing."""
    text = "".join(f"{line}\n" for line in lines or [])
    command = [context.apus, "schema", *map(str, words)]
    result = subprocess.run(command, input=text.encode(), capture_output=True, check=False, timeout=120)
    assert result.returncode in (0, 1), f"{command}: {result.returncode} {result.stderr!r}"
    return result.stdout.decode().split("\n")[:-1]


def saved(context: Context, name: str, schema: Any) -> Path:
    path = context.folder / f"{name}.avsc"
    path.write_text(json.dumps(schema, indent=1))
    return path


def written(schema: Any, value: Any) -> str:
    """fastavro's bytes, in base64."""
    output = io.BytesIO()
    fastavro.schemaless_writer(output, schema, value)
    return base64.b64encode(output.getvalue()).decode()


def check_data(context: Context, seed: int) -> None:
    samples = Samples(seed)
    schema = samples.schema()
    path, parsed = saved(context, "data", schema), fastavro.parse_schema(schema)
    values = [samples.value(schema) for _ in range(20)]
    theirs = [written(parsed, native) for native, _ in values]

    wrapped = [json.dumps(text) for _, text in values]
    assert apus(context, "encode", path, "--wrapped-unions", lines=wrapped) == theirs, "encoding differs"
    # A float's shortest text is not that of its double, so JSON is compared by what it encodes to.
    for style in ([], ["--wrapped-unions"]):
        decoded = apus(context, "decode", path, *style, lines=theirs)
        assert apus(context, "encode", path, *style, lines=decoded) == theirs, f"decoding differs {style}"

    printed = json.loads(apus(context, "show", "--file", path, "--json")[0])["schema"]
    reference = avro.schema.parse(printed)
    canonical = fastavro.schema.to_parsing_canonical_form
    assert canonical(json.loads(printed)) == canonical(schema), "printing has changed the schema"
    for text in theirs:
        data = base64.b64decode(text)
        read = avro.io.DatumReader(reference).read(avro.io.BinaryDecoder(io.BytesIO(data)))
        assert read == fastavro.schemaless_reader(io.BytesIO(data), parsed, None), "avro reads another value"


@case("avro: avro and fastavro agree on random schemas and data", seconds=1800)
def data_agrees(context: Context) -> None:
    for seed in range(8 if context.short else 1000):
        try:
            check_data(context, seed)
        except AssertionError as error:
            raise AssertionError(f"seed {seed}: {error}") from error


@case("avro: fastavro agrees on decimals")
def decimals_agree(context: Context) -> None:
    logical = {"logicalType": "decimal", "precision": 38, "scale": 4}
    types = {"a": {"type": "bytes", **logical}, "b": {"type": "fixed", "name": "B", "size": 17, **logical}}
    schema = {"type": "record", "name": "R", "fields": [{"name": n, "type": t} for n, t in types.items()]}
    edges = [sign * ((1 << bits) + step) for bits in range(0, 126, 7) for step in (-1, 0) for sign in (1, -1)]
    numbers = [Decimal(f"{edge}E-4") for edge in edges]
    path, parsed = saved(context, "decimals", schema), fastavro.parse_schema(schema)
    decoded = apus(context, "decode", path, lines=[written(parsed, {"a": n, "b": n}) for n in numbers])
    expected = [{"a": n, "b": n} for n in numbers]
    assert [json.loads(line, parse_float=Decimal) for line in decoded] == expected
    ours = [io.BytesIO(base64.b64decode(line)) for line in apus(context, "encode", path, lines=decoded)]
    assert [fastavro.schemaless_reader(data, parsed, None) for data in ours] == expected


def is_compatible(reader: Any, writer: Any) -> bool:
    checker = avro.compatibility.ReaderWriterCompatibilityChecker()
    result = checker.get_compatibility(*(avro.schema.parse(json.dumps(s)) for s in (reader, writer)))
    return bool(result.compatibility == avro.compatibility.SchemaCompatibilityType.compatible)


@case("avro: avro agrees on the compatibility of random changes", seconds=1800)
def verdicts_agree(context: Context) -> None:
    verdicts = []
    for seed in range(15 if context.short else 2000):
        samples = Samples(seed)
        old = samples.schema()
        new = samples.changed(old)
        files = ["--file", saved(context, "new", new), "--against", saved(context, "old", old)]
        for level, reader, writer in (("BACKWARD", new, old), ("FORWARD", old, new)):
            ours = [json.loads(line) for line in apus(context, "check", *files, "--level", level, "--json")]
            try:
                with warnings.catch_warnings(action="ignore"):
                    theirs = [is_compatible(reader, writer)]
            except avro.errors.AvroException:
                theirs = []
            assert [verdict["compatible"] for verdict in ours] == theirs, f"seed {seed}, {level}: {ours}"
            verdicts += theirs
    assert min(verdicts.count(True), verdicts.count(False)) > len(verdicts) // 10, verdicts

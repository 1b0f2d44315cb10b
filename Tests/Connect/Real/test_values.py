"""Each value that change capture reads reaches each sink as it was, or its record is refused by its column's name.

One source and one process for each sink serve many tables. They have default settings, apart from dead letters.
APUS_ALL_VALUES=1 runs all of value_cases.py, and any other value those whose titles match it as a regular expression.
"""

import base64
import json
import os
import re
import shutil
from decimal import Decimal

import value_cases
from lab import PASSWORD, Broker, Lab, Postgres, payload, until
from test_elasticsearch import Mock
from test_s3 import KEY, Minio
from value_cases import LATER, literal

CHOICE = os.environ.get("APUS_ALL_VALUES")
TABLES_AT_ONCE = 80
EXTENSIONS = "CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE EXTENSION citext;"
# Numbers and intervals have several spellings. The type has no length or scale, so the cast rounds nothing.
SAME = """
    CREATE FUNCTION same(given text, truth text, type text) RETURNS boolean LANGUAGE plpgsql AS $$
    DECLARE result boolean; wide text = regexp_replace(type, '^(smallint|integer|bigint|price)', 'numeric');
    BEGIN
        EXECUTE format(CASE WHEN wide ~ '^(numeric|real|double|interval)' THEN 'SELECT $1::%1$s = $2::%1$s'
                            WHEN wide = 'money' THEN 'SELECT $1::numeric = $2::money::numeric'
                            ELSE 'SELECT $1::%1$s::text = $2::%1$s::text' END, wide) INTO result USING given, truth;
        RETURN coalesce(result, false);
    EXCEPTION WHEN OTHERS THEN RETURN false;
    END $$;
"""
UNITS = {"Time": 10**3, "MicroTime": 10**6, "Timestamp": 10**3, "MicroTimestamp": 10**6}
JULIAN_EPOCH = 2440588
INFINITE_MILLISECONDS = {9223372036825200: "infinity", -9223372036832400: "-infinity"}
MISSING = object()


def exactly(text):
    return json.loads(text, parse_float=Decimal)


def quoted(text):
    return "NULL" if text is None else '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def clock(count, unit):
    seconds, rest = divmod(count, unit)
    return f"{seconds // 3600}:{seconds // 60 % 60:02}:{seconds % 60:02}.{rest * 10**6 // unit:06}"


def time_text(value, name):
    if isinstance(value, str):
        year = re.fullmatch(r"([+-]?\d{4,})(-\d\d-\d\d.*)", value)
        number = int(year[1]) if year else 1
        return value if not year else f"{number:04}{year[2]}" if number > 0 else f"{1 - number:04}{year[2]} BC"
    if name == "Date":
        return {2**31 - 1: "infinity", -2**31: "-infinity"}.get(value, f"J{JULIAN_EPOCH + value}")
    if name == "MicroDuration":
        return f"{value} microseconds"
    if name.endswith("Time"):
        return clock(value, UNITS[name])
    days, rest = divmod(value, 86400 * UNITS[name])
    return INFINITE_MILLISECONDS.get(value * 1000 // UNITS[name], f"J{JULIAN_EPOCH + days} {clock(rest, UNITS[name])}")


def decimal_text(unscaled, scale):
    return f"{Decimal(int.from_bytes(base64.b64decode(unscaled), 'big', signed=True))}e{-int(scale)}"


def text_of(value, schema, has_digits):
    """What a reader makes of a field's JSON by Debezium's manual, as text for PostgreSQL. A decimal may have digits for Base64."""
    family, _, name = schema.get("name", "").rpartition(".")
    if value is None:
        return None
    if schema["type"] == "array":
        return "{" + ",".join(quoted(text_of(each, schema["items"], has_digits)) for each in value) + "}"
    if family == "io.debezium.time":
        return time_text(value, name)
    if name.endswith("Decimal") and has_digits:
        return str(value)
    if name == "Decimal":
        return decimal_text(value, schema["parameters"]["scale"])
    if name == "VariableScaleDecimal":
        return decimal_text(value["value"], value["scale"])
    if name == "Point":
        return f"({value['x']},{value['y']})"
    if name == "Bits":
        length = int(schema["parameters"]["length"])
        return f"{int.from_bytes(base64.b64decode(value), 'little'):b}".zfill(length if length < 2**31 - 1 else 1)
    if schema["type"] == "bytes":
        return "\\x" + base64.b64decode(value).hex()
    return str(value).lower() if isinstance(value, bool) else str(value)


def is_placeholder(value):
    word = b"__debezium_unavailable_value"
    forms = [word.decode(), base64.b64encode(word).decode(), "b68a35a7-17ad-35b3-af2a-ae46edb4545a"]
    return value == list(word) or any(form in str(value) for form in forms)


def respelled(text, kind):
    """Debezium has JSON for an hstore, and a boolean for one bit."""
    if kind == "hstore" and text.startswith("{"):
        return ",".join(f"{quoted(key)}=>{quoted(value)}" for key, value in json.loads(text).items())
    return {"true": "1", "false": "0"}.get(text, text) if kind == '"bit"' else text


class ExactMock(Mock):
    """Also keeps the documents with all digits of their numbers."""

    def __init__(self, lab):
        super().__init__(lab)
        self.most_bytes, self.written = 1 << 30, []

    def respond(self, method, path, body):
        if path == "/_bulk":
            self.written += [line for line in map(exactly, body.splitlines()) if "op" in line]
        return super().respond(method, path, body)


class Trial:
    """Some tables, with a database, a broker and targets of their own. A row is named by its table and its id."""

    def __init__(self, lab, postgres, name, cases):
        self.lab, self.postgres, self.name, self.broker = lab, postgres, name, Broker(lab)
        self.cases = {f"t{n}": case for n, case in enumerate(cases)}
        self.search, self.file = ExactMock(lab), lab.folder() / "lines"
        self.minio = Minio(lab) if shutil.which("minio") else None
        for database in (name, name + "_debezium", name + "_confluent"):
            postgres.sql(f"CREATE DATABASE {database}")
            self.sql(EXTENSIONS, database)

    def sql(self, script, database=None):
        return self.postgres.sql("SET TimeZone = 'UTC';" + script, database or self.name)

    def start(self, name, settings, *words):
        letters = {"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "refused-" + name,
                   "errors.deadletterqueue.context.headers.enable": "true"}
        return self.broker.connect({**settings, **letters, "name": name}, *words)

    def capture(self):
        self.sql(value_cases.SETUP + SAME + "CREATE SCHEMA former;"
                 + "".join(case.first.replace("{t}", table) for table, case in self.cases.items()))
        source = self.start("source", self.postgres.capture(self.name) | {"slot.name": self.name, "schema.include.list": "public"})

        def settle(table):
            """A new table is copied after what the source has found so far."""
            self.sql(f"CREATE TABLE {table} (id integer PRIMARY KEY); INSERT INTO {table} VALUES (1)")
            reader = self.broker.reader(f"shop.public.{table}")
            until(lambda: reader.poll() or source.process.poll() is not None, source.tail, 300)
            self.lab.assertIsNone(source.process.poll(), source.tail())

        # A change during the first copy would only be copied, and not streamed.
        source.says("streams changes", 300)
        settle("copied")
        self.sql("".join(f"CREATE TABLE former.{table} AS TABLE {table};" + case.then.replace("{t}", table)
                         for table, case in self.cases.items()))
        settle("changed")
        settle("settled")
        source.stop()

    def sinks(self):
        def database(name):
            return {"connector.class": f"io.{name}.jdbc.JdbcSinkConnector", "connection.password": PASSWORD,
                    "connection.url": f"jdbc:postgresql://127.0.0.1:{self.postgres.port}/{self.name}_{name.split('.')[0]}",
                    "insert.mode": "upsert", "delete.enabled": "true"}

        transform = "org.apache.kafka.connect.transforms."
        found = {
            "file": {"connector.class": "FileStreamSink", "file": str(self.file), "value.converter": "StringConverter"},
            "debezium": {**database("debezium.connector"), "connection.username": "postgres", "primary.key.mode": "record_key",
                         "schema.evolution": "basic", "collection.name.format": "${source.table}"},
            "confluent": {**database("confluent.connect"), "connection.user": "postgres", "pk.mode": "record_key",
                          "auto.create": "true", "auto.evolve": "true", "transforms": "row,name",
                          "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
                          "transforms.name.type": transform + "RegexRouter", "transforms.name.regex": r".*\.(.*)",
                          "transforms.name.replacement": "$1"},
            "search": {"connector.class": "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
                       "connection.url": f"http://127.0.0.1:{self.search.server_port}", "behavior.on.null.values": "delete",
                       "transforms": "id", "transforms.id.type": transform + "ExtractField$Key", "transforms.id.field": "id"},
        }
        if self.minio:
            found["lake"] = {"connector.class": "io.confluent.connect.s3.S3SinkConnector", "s3.bucket.name": "bucket",
                             "format.class": "io.confluent.connect.s3.format.json.JsonFormat", "flush.size": "1000",
                             "store.url": f"http://{self.minio.host}", "aws.access.key.id": KEY,
                             "aws.secret.access.key": PASSWORD, "behavior.on.null.values": "ignore"}
        return found

    def tables(self, database=None, schema="public"):
        """Each row's columns, as pairs of a text and a type."""
        columns = self.postgres.rows(
            "SELECT relname, attname, format_type(atttypid, -1) AS kind FROM pg_attribute JOIN pg_class ON oid = attrelid "
            f"WHERE relnamespace = '{schema}'::regnamespace AND relname ~ '^t[0-9]+$' AND attnum > 0 AND NOT attisdropped",
            database or self.name)
        found = {}
        script = "".join(f"SELECT json_build_array({n}, id, {each['attname']}::text) FROM {schema}.{each['relname']};"
                         for n, each in enumerate(columns))
        for number, key, text in map(json.loads, self.sql(script, database).split("\n")):
            found.setdefault((columns[number]["relname"], key), {})[columns[number]["attname"]] = text, columns[number]["kind"]
        return found

    def copy(self, sink):
        """Each row's columns, as text."""
        if sink in ("debezium", "confluent"):
            found = self.tables(f"{self.name}_{sink}")
            return {row: {name: text for name, (text, _) in columns.items()} for row, columns in found.items()}

        def event_of(change):
            return change["source"]["table"], (change["after"] or change["before"])["id"], change["source"]["lsn"], change["op"]

        records = [each for each in map(exactly, self.file.read_bytes().splitlines()) if each]
        fields = {event_of(each["payload"]): each["schema"]["fields"][1]["fields"] for each in records}
        if sink == "lake":
            changes = [exactly(line) for _, data in sorted(self.minio.objects().items()) for line in data.splitlines()]
        else:
            changes = self.search.written if sink == "search" else [each["payload"] for each in records]
        found, large = {}, {}
        for change in changes:
            event, row = event_of(change), change["after"]
            found.pop(event[:2], None)
            if not row:
                continue
            texts = found[event[:2]] = {each["field"]: text_of(row[each["field"]], each, sink == "search") for each in fields[event]}
            # The file has the records as they are, in which the placeholder says that a value is unchanged.
            if sink == "file" and is_placeholder(row.get("payload")):
                texts["payload"] = large[event[0]]
            large[event[0]] = texts.get("payload")
        return found

    def refusals(self, name):
        reader, found = self.broker.reader("refused-" + name), {}
        for letter in reader.at_least(self.broker.apus("consume", "--committed", "--from-beginning", reader.topic).stdout.count("\n")):
            headers = {key.removeprefix("__connect.errors."): value.decode(errors="replace") for key, value in letter.headers() if value}
            found[headers["topic"].rpartition(".")[2], payload(letter.key())["id"]] = headers["exception.message"]
        return found

    def differences(self, sink, truth, former, lost):
        """`lost` has the rows that the source has refused."""
        copy, refused, problems, doubts = self.copy(sink), self.refusals(sink), [], []
        for row in sorted(truth.keys() | copy.keys() | refused.keys()):
            case = self.cases[row[0]]
            title = f"{sink}: {case.title}, row {row[1]}"
            if reason := lost.get(row) or refused.get(row):
                # Elasticsearch has no infinite numbers and dates, and a field's type cannot change.
                is_unusual = row[1] % 100 > 0 or row[1] < LATER and "second value" in case.title
                is_allowed = case.may_refuse or (is_unusual if row in lost else sink == "search" and (is_unusual or "becomes" in case.title))
                if "payload" not in reason or not is_allowed:
                    problems.append(f"{title} is refused: {reason}")
                continue
            if row not in truth or row not in copy:
                problems.append(f"{title} is {'missing' if row in truth else 'left over'}")
                continue
            given = copy[row].get(case.column, MISSING)
            is_older = row[1] < LATER
            # A record cannot have a column that was added after it.
            if is_older and given is MISSING and "is added" in case.title and sink not in ("debezium", "confluent"):
                continue
            choices = [(given, *truth[row][case.column])]
            if is_older and case.is_rewritten and (case.column == "payload" or given in (None, MISSING)):
                choices.append((copy[row].get("payload", MISSING), *former[row[0], row[1] % 100]["payload"]))
            if not any(given == text for given, text, _ in choices):
                calls = [f"same({literal(respelled(given, kind))}, {literal(text)}, {literal(kind)})"
                         for given, text, kind in choices if isinstance(given, str)]
                shown = "no such column" if given is MISSING else f"{given!r:.100}"
                doubts.append((" OR ".join(calls) or "false", f"{title} has {shown}, not {choices[0][1]!r:.100}"))
        verdicts = self.sql("".join(f"SELECT {query};" for query, _ in doubts)).split()
        return problems + [text for (_, text), verdict in zip(doubts, verdicts, strict=True) if verdict != "t"]

    def problems(self):
        self.capture()
        running = {name: self.start(name, {**settings, "topics.regex": r"shop\.public\.t\d+"}, "--until-end")
                   for name, settings in self.sinks().items()}
        for sink in running.values():
            until(lambda sink=sink: sink.process.poll() is not None, sink.tail, 300)
            self.lab.assertEqual(sink.wait(), 0, sink.tail())
        truth, former, lost = self.tables(), self.tables(schema="former"), self.refusals("source")
        return [problem for sink in running for problem in self.differences(sink, truth, former, lost)]


class Values(Lab):
    def test_each_value_arrives_as_it_was_or_is_refused_by_name(self):
        cases = [case for case in value_cases.cases(bool(CHOICE)) if CHOICE in (None, "", "1") or re.search(CHOICE, case.title)]
        self.assertTrue(cases)
        postgres = Postgres(self, "--max_replication_slots=100")
        for start in range(0, len(cases), TABLES_AT_ONCE):
            lab = Lab()
            try:
                with self.subTest(first=cases[start].title):
                    problems = Trial(lab, postgres, f"shop{start}", cases[start:start + TABLES_AT_ONCE]).problems()
                    self.assertEqual(len(problems), 0, "\n" + "\n".join(problems))
            finally:
                lab.doCleanups()

"""The PostgreSQL sink and the polling source, against a real server. Each test has a database and topics of its own."""

import base64
import json
import signal
import subprocess
import time

import confluent_kafka
from confluent_kafka.admin import AdminClient, NewTopic
from lab import PASSWORD, PLAIN_JSON, Broker, Lab, Postgres, payload, until

CONFLUENT = "io.confluent.connect.jdbc.JdbcSinkConnector"
DEBEZIUM = "io.debezium.connector.jdbc.JdbcSinkConnector"
SOURCE = "io.confluent.connect.jdbc.JdbcSourceConnector"
JSON = {f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter" for part in ("key", "value")}
UNAVAILABLE = "__debezium_unavailable_value"
MIRROR = {"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true"}
EVOLVING = {**MIRROR, "schema.evolution": "basic"}
TOLERANT = {"errors.tolerance": "all", "errors.deadletterqueue.context.headers.enable": "true"}


def b64(data):
    return base64.b64encode(data).decode()


def kind(type_, name=None, **more):
    return {"type": type_, "optional": True, **({"name": name} if name else {}), **more}


def struct(fields, name=None):
    return kind("struct", name, fields=[{**schema, "field": field} for field, schema in fields.items()])


def typed(fields, row):
    return {"schema": struct(fields), "payload": row}


def change(op, fields, row, **source):
    """The key and the value of a Debezium envelope."""
    parts = {"before": struct(fields), "after": struct(fields), "op": kind("string"), "source": struct({"lsn": INT})}
    value = {"before": None, "after": None, "op": op, "source": source or None, "before" if op == "d" else "after": row}
    return typed({"id": INT}, {"id": row["id"]}), {"schema": struct(parts, "t.Envelope"), "payload": value}


def required(schema, **more):
    return {**schema, "optional": False, **more}


INT, TEXT = kind("int32"), kind("string")


class Tables(Lab):
    @classmethod
    def setUpClass(cls):
        lab = Lab()
        cls.addClassCleanup(lab.doCleanups)
        cls.postgres, cls.broker = Postgres(lab), Broker(lab)
        cls.admin = AdminClient({"bootstrap.servers": cls.broker.address, "log_level": 0})

    def setUp(self):
        self.name = f"t{id(self):x}"
        self.broker.lab = self
        self.postgres.sql(f"CREATE DATABASE {self.name}")
        self.url = f"jdbc:postgresql://127.0.0.1:{self.postgres.port}/{self.name}"

    def sql(self, script):
        return self.postgres.sql(script, self.name)

    def settings(self, plugin, more):
        user = "connection.username" if plugin == DEBEZIUM else "connection.user"
        own = {"topics": self.name, "table.name.format": "t"} if plugin != SOURCE else {"poll.interval.ms": "50"}
        return {"name": self.name, "connector.class": plugin, "connection.url": self.url, user: "postgres",
                "connection.password": PASSWORD, **JSON, **own, **more}

    def start(self, plugin, more):
        return self.broker.connect(self.settings(plugin, more))

    def drain(self, plugin, more, code=0):
        """Runs a sink to its topic's end, and returns what it has said."""
        process = self.broker.connect(self.settings(plugin, more), "--until-end")
        self.assertEqual(process.wait(), code, process.tail())
        return process.output

    def produce(self, records):
        self.broker.produce(self.name, records)

    def stops(self, plugin, more, text):
        """Runs a sink to a record that its table or its settings are to blame for, and returns the message."""
        said = self.drain(plugin, more, code=1).split("has failed: ")[-1].split("\n")[0]
        self.assertIn(text, said)
        self.assertNotIn("errors.tolerance", said)
        return said

    def becomes(self, query, expected, process):
        def now():
            done = subprocess.run(self.postgres.psql(self.name), input=query, capture_output=True, text=True, check=False)
            return done.stdout.strip()

        until(lambda: now() == expected, lambda: f"{expected!r}, not {now()!r}; {process.tail()}", 25)

    def move(self, offset, partition=0):
        consumer = confluent_kafka.Consumer({"bootstrap.servers": self.broker.address, "group.id": f"connect-{self.name}"})
        consumer.commit(offsets=[confluent_kafka.TopicPartition(self.name, partition, offset)], asynchronous=False)
        consumer.close()

    # The sink

    def test_logical_types_reach_created_columns(self):
        times, data = "io.debezium.time.", "io.debezium.data."
        scaled = {"scale": "2", "connect.decimal.precision": "10"}
        variable = struct({"scale": INT, "value": kind("bytes")}, data + "VariableScaleDecimal")
        point = struct({"x": kind("double"), "y": kind("double")}, data + "geometry.Point")
        micro, zoned = kind("int64", times + "MicroTimestamp"), kind("string", times + "ZonedTimestamp")
        cases = [
            (kind("bytes", "org.apache.kafka.connect.data.Decimal", parameters=scaled), b64(b"\xfb\x2e"),
             "numeric(10,2)", "-12.34"),
            (variable, {"scale": 3, "value": b64(b"\x30\x39")}, "numeric", "12.345"),
            (kind("int32", times + "Date"), -735160, "date", "0044-03-15 BC"),
            (kind("int64", times + "MicroTime"), 86400000000, "time without time zone", "24:00:00"),
            (kind("int32", times + "Date"), -2147472692, "date", "infinity"),
            (kind("int64", times + "Timestamp"), -9223372036832400, "timestamp without time zone", "-infinity"),
            (micro, -1, "timestamp without time zone", "1969-12-31 23:59:59.999999"),
            (micro, 9223372036825200000, "timestamp without time zone", "infinity"),
            (micro, -9223372036832400000, "timestamp without time zone", "-infinity"),
            (kind("int64", "org.apache.kafka.connect.data.Timestamp"), 1500, "timestamp without time zone",
             "1970-01-01 00:00:01.5"),
            (zoned, "+12020-01-02T03:04:05.5Z", "timestamp with time zone", "12020-01-02 03:04:05.5+00"),
            (zoned, "-0043-03-15T12:00:00Z", "timestamp with time zone", "0044-03-15 12:00:00+00 BC"),
            (zoned, "-infinity", "timestamp with time zone", "-infinity"),
            (kind("string", times + "ZonedTime"), "10:00:00.25Z", "time with time zone", "10:00:00.25+00"),
            (kind("string", times + "IsoDate"), "2020-01-02Z", "date", "2020-01-02"),
            (kind("string", times + "Interval"), "P1Y2M3DT4H5M-6.5S", "interval", "1 year 2 mons 3 days 04:04:53.5"),
            (kind("int64", times + "MicroDuration"), 90000001, "interval", "00:01:30.000001"),
            (kind("string", data + "Json"), '{"a": 1}', "json", '{"a": 1}'),
            (kind("string", data + "Uuid"), "0" * 32, "uuid", "00000000-0000-0000-0000-000000000000"),
            (kind("string", data + "Enum"), "it's", "text", "it's"),
            (kind("bytes", data + "Bits", parameters={"length": "10"}), b64(b"\x05\x01"), "bit(10)", "0100000101"),
            (kind("bytes"), b64(b"\x00\xff"), "bytea", "\\x00ff"),
            (kind("float"), 0.1, "real", "0.1"),
            (kind("double"), "-Infinity", "double precision", "-Infinity"),
            (point, {"x": 1.5, "y": -2}, "point", "(1.5,-2)"),
            (kind("array", items=TEXT), ['a"\\', None, "NULL", ""], "text[]", '{"a\\"\\\\",NULL,"NULL",""}'),
            (kind("array", items=micro), [0], "timestamp without time zone[]", '{"1970-01-01 00:00:00"}'),
            (kind("array", items=kind("bytes")), [b64(b"a")], "bytea[]", '{"\\\\x61"}'),
            (struct({"a": INT}), {"a": 1}, "jsonb", '{"a": 1}'),
        ]
        fields = {"id": INT, **{f"c{n}": case[0] for n, case in enumerate(cases)}}
        self.produce([change("r", fields, {"id": 1, **{f"c{n}": case[1] for n, case in enumerate(cases)}})])
        self.drain(DEBEZIUM, EVOLVING)
        types = self.sql("SELECT format_type(atttypid, atttypmod) FROM pg_attribute "
                         "WHERE attrelid = 't'::regclass AND attnum > 1 ORDER BY attnum").split("\n")
        values = self.sql("SET TimeZone = 'UTC';" + "".join(f"SELECT c{n} FROM t;" for n in range(len(cases))))
        self.assertEqual(list(zip(types, values.split("\n"), strict=True)), [case[2:] for case in cases])

    def test_changes_keep_their_order_and_unchanged_values(self):
        self.sql("CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN moods AS mood[];"
                 "CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int, big text NOT NULL, raw bytea,"
                 "list moods, numbers int[], twice int GENERATED ALWAYS AS (2 * n) STORED)")
        fields = {"id": INT, "n": INT, "big": TEXT, "raw": kind("bytes"), "list": kind("array", items=TEXT),
                  "numbers": kind("array", items=INT), "twice": INT}
        row = {"n": 1, "big": "kept", "raw": b64(b"a"), "list": ["glad"], "numbers": [7], "twice": 0}
        gaps = {"n": 2, "big": UNAVAILABLE, "raw": b64(UNAVAILABLE.encode()), "list": [UNAVAILABLE],
                "numbers": list(UNAVAILABLE.encode())}
        steps = [("c", 1, row), ("u", 1, gaps), ("c", 2, row), ("d", 2, {}), ("c", 3, row), ("d", 3, {}),
                 ("c", 3, {**gaps, "big": "new"})]
        records = [change(op, fields, {"id": key, **values}) for op, key, values in steps]
        self.produce([*records, (records[3][0], None)])
        self.stops(DEBEZIUM, MIRROR, "large value of the field raw")
        self.assertEqual(self.sql("TABLE t"), "1|2|kept|\\x61|{glad}|{7}|4")
        self.sql("INSERT INTO t (id, big, raw) OVERRIDING SYSTEM VALUE VALUES (3, '', 'b')")
        self.drain(DEBEZIUM, MIRROR)
        self.assertEqual(self.sql("SELECT * FROM t WHERE id > 1"), "3|2|new|\\x62|||4")

    def test_each_record_is_inserted_once_through_a_crash_and_a_takeover(self):
        self.sql("CREATE TABLE t (n int)")
        self.admin.create_topics([NewTopic(self.name, 3)])[self.name].result()
        settings = self.settings(CONFLUENT, PLAIN_JSON)
        self.produce((n, {"n": n}) for n in range(3000))
        first = self.broker.connect(settings)
        self.becomes("SELECT count(*) > 0 FROM t", "t", first)
        self.produce((n, {"n": n}) for n in range(3000, 6000))
        self.postgres.stop()
        self.postgres.start()
        self.becomes("SELECT count(*), count(DISTINCT n) FROM t", "6000|6000", first)
        # Another owner writes a record, and the database alone knows.
        self.sql("INSERT INTO t VALUES (6000);"
                 "UPDATE apus_connect_offsets SET epoch = epoch + 1, next_offset = next_offset + 1 WHERE partition = 0")
        self.broker.produce(self.name, [(None, {"n": 6000}), (None, {"n": 6001})], partition=0)
        self.becomes("SELECT count(*), count(DISTINCT n) FROM t", "6002|6002", first)
        self.assertIn("another instance has taken over", first.output)

    def test_a_restored_database_is_caught_up_and_a_move_is_followed(self):
        self.produce((None, typed({"N": INT}, {"N": n})) for n in range(10))
        more = {"auto.create": "true", "pk.mode": "kafka", "insert.mode": "upsert"}
        sink = self.start(CONFLUENT, more)
        self.becomes("SELECT count(*) FROM t", "10", sink)
        self.sql("BEGIN; DELETE FROM t WHERE __connect_offset >= 4; UPDATE apus_connect_offsets SET next_offset = 4; END")
        self.becomes('SELECT count(*), sum("N") FROM t', "10|45", sink)
        sink.stop(signal.SIGTERM)
        self.sql("TRUNCATE t")
        self.move(7)
        self.drain(CONFLUENT, more)
        self.assertEqual(self.sql('SELECT sum("N") FROM t; SELECT next_offset FROM apus_connect_offsets'), "24\n10")
        self.admin.delete_topics([self.name])[self.name].result()
        self.produce([(None, typed({"N": INT}, {"N": 100}))])
        self.assertIn("records may repeat", self.drain(CONFLUENT, more))
        self.assertEqual(self.sql('SELECT sum("N") FROM t'), "124")

    def test_a_refused_record_is_named_and_its_neighbours_are_written_once(self):
        self.sql("CREATE TABLE t (n int UNIQUE DEFERRABLE INITIALLY DEFERRED CHECK (n >= 0), s varchar(3), at date)")
        bad = [{"n": -1}, {"n": 0}, {"s": "long"}, {"s": "\0"}, {"n": "x"}, {"other": 1}, {"at": 5}, [1], None]
        rows = [{"n": n} for n in range(200)]
        for index, row in enumerate(bad * 4):
            rows.insert(50 + index * (1 + index // 18), row)
        self.produce((None, row) for row in rows)
        self.assertIn(f"offset 50 of {self.name}-0: the table t refuses it", self.drain(CONFLUENT, PLAIN_JSON, code=1))
        self.assertEqual(self.sql("SELECT count(*) FROM t"), "50")
        self.drain(CONFLUENT, {**PLAIN_JSON, **TOLERANT, "errors.deadletterqueue.topic.name": self.name + "-bad"})
        self.assertEqual(self.sql("SELECT count(*), count(DISTINCT n) FROM t"), "200|200")
        letters = self.broker.reader(self.name + "-bad").at_least(len(bad) * 4)
        self.assertEqual([payload(letter.value()) for letter in letters], bad * 4)

    def test_a_table_may_be_altered_and_dropped(self):
        long = "é" * 40
        fields = {"id": INT, "x": kind("double")}
        self.sql("CREATE TABLE t (id int PRIMARY KEY, x real)")
        self.produce([change("c", fields, {"id": 1, "x": 0.5})])
        sink = self.start(DEBEZIUM, EVOLVING)
        self.becomes("SELECT x FROM t", "0.5", sink)
        self.sql("ALTER TABLE t ALTER x TYPE float8")
        self.produce([change("u", fields, {"id": 1, "x": 0.123456789012})])
        self.becomes("SELECT x FROM t", "0.123456789012", sink)
        wider = {**fields, 'A"; --': {"type": "string", "optional": False, "default": "it's\\"}, long: INT}
        self.produce([change("c", wider, {"id": 2, 'A"; --': "b", long: 3})])
        self.becomes(f'SELECT "a""; --", {long} FROM t ORDER BY id', "it's\\|\nb|3", sink)
        self.sql("DROP TABLE t")
        self.produce([change("c", fields, {"id": 3, "x": 1})])
        self.becomes("SELECT * FROM t", "3|1", sink)
        sink.says("was dropped or renamed")

    def test_a_user_without_rights_is_told_what_to_run(self):
        self.sql(f"CREATE USER {self.name} PASSWORD 'a&b c'; CREATE SCHEMA app; GRANT USAGE ON SCHEMA app TO PUBLIC;"
                 "CREATE TABLE app.t (id int, at timestamp); INSERT INTO app.t VALUES (1); GRANT ALL ON app.t TO PUBLIC")
        fields = {"ID": INT, "at": kind("int64", "org.apache.kafka.connect.data.Timestamp")}
        self.produce((None, typed(fields, {"ID": n, "at": 0})) for n in (1, 2))
        more = {"connection.url": f"{self.url}?user={self.name}&password=a%26b+c&currentSchema=app", "pk.fields": "ID",
                "insert.mode": "UPDATE", "pk.mode": "record_value", "db.timezone": "Asia/Tokyo"}
        advice = self.drain(CONFLUENT, more, code=1).split("owner run: ")[1].split("\n")[0]
        self.sql("SET search_path = app;" + advice)
        self.drain(CONFLUENT, more)
        self.assertEqual(self.sql("SELECT * FROM app.t"), "1|1970-01-01 09:00:00")

    def test_a_deletion_is_applied_or_stops_the_sink_unless_it_is_to_be_skipped(self):
        steps = [("c", 1), ("t", 0), ("c", 2), ("c", 3), ("d", 2)]
        self.produce(change(op, {"id": INT}, {"id": key}) for op, key in steps)
        plain = {name: value for name, value in EVOLVING.items() if name != "delete.enabled"}
        self.stops(DEBEZIUM, plain, "truncate.enabled=true")
        self.stops(DEBEZIUM, {**EVOLVING, "topics": self.name + ",other"}, "rows of other tables")
        self.stops(DEBEZIUM, {**plain, "truncate.enabled": "false"}, "delete.enabled=true")
        self.drain(DEBEZIUM, {**plain, "delete.enabled": "false"})
        self.drain(DEBEZIUM, {**EVOLVING, "name": self.name + "u", "table.name.format": "u"})
        self.assertEqual(self.sql("TABLE t; TABLE u").split(), ["1", "2", "3", "3"])

    def test_a_column_is_widened_or_named_before_it_changes_a_value(self):
        self.sql("CREATE TABLE t (id int PRIMARY KEY, price numeric(8, 2), n smallint, code varchar(2))")
        price = kind("bytes", "org.apache.kafka.connect.data.Decimal", parameters={"scale": "4"})
        fields = {"id": INT, "price": price, "n": INT, "code": TEXT}
        rows = [{"price": b64(b"\x64")}, {"price": b64(b"\x30\x39")}, {"n": 70000}, {"code": "ab "}]
        self.produce(change("c", fields, {"id": n, **row}) for n, row in enumerate(rows))
        self.sql(self.stops(DEBEZIUM, MIRROR, "the column price of t").split("; run ")[1].split(", or set")[0])
        self.stops(DEBEZIUM, MIRROR, "the column n of t")
        self.drain(DEBEZIUM, EVOLVING)
        self.assertEqual(self.sql("SELECT concat(price, n, code, '.') FROM t ORDER BY id"), "0.01.\n1.2345.\n70000.\nab .")

    def test_older_rows_get_no_made_up_value_and_a_column_may_go(self):
        # The user's own constraint goes only with its column.
        self.sql("CREATE TABLE t (id int PRIMARY KEY, fax text NOT NULL, city text NOT NULL)")
        first = {"id": INT, "fax": required(TEXT), "city": TEXT}
        added = {"at": required(kind("int64", "io.debezium.time.MicroTimestamp"), default=0), "serial": required(INT, default=0),
                 "late": kind("string", default="set later"), "state": required(TEXT, default="new"),
                 "known": kind("int32", parameters={"__apus.existing.value": "0"})}
        values = {"city": "b", "at": 10**15, "serial": 2, "state": "old"}
        renamed = {"id": INT, "city": TEXT, "telefax": required(TEXT, default="none"), **added}
        self.produce([change("c", first, {"id": 1, "fax": "1", "city": "a"}),
                      change("c", first | added, {"id": 2, "fax": "2", **values}),
                      change("c", renamed, {"id": 3, "telefax": "3", **values}),
                      change("c", renamed, {"id": 4, "telefax": "4", **values, "city": None})])
        self.sql(self.stops(DEBEZIUM, EVOLVING, "NULL in the column city").split("; run ")[1])
        self.drain(DEBEZIUM, EVOLVING)
        self.assertEqual(self.sql("SELECT * FROM t WHERE id = 1; SELECT count(*) FROM t"), "1|1|a||||new|0|\n4")

    def test_a_rewritten_deletion_keeps_its_rows_values(self):
        fields = {"id": INT, "city": required(TEXT), "n": required(INT), "__deleted": TEXT}
        rows = [{"city": "Oslo", "n": 5, "__deleted": "false"}, {"city": "", "n": 0, "__deleted": "true"}]
        self.produce((typed({"id": INT}, {"id": 1}), typed(fields, {"id": 1, **row})) for row in rows)
        self.drain(DEBEZIUM, EVOLVING)
        self.assertEqual(self.sql("TABLE t"), "1|Oslo|5|true")

    def test_a_key_that_has_moved_to_another_partition_ends_with_its_last_change(self):
        self.admin.create_topics([NewTopic(self.name, 2)])[self.name].result()
        fields, now = {"id": INT, "n": INT, "big": TEXT}, int(time.time() * 1000)

        def write(partition, age, *changes):
            records = [change(op, fields, {"id": key, "n": age, "big": big}) for op, key, big in changes]
            self.broker.produce(self.name, records, partition=partition, timestamp=now - age)

        # Each run is a new process, and the older changes come last.
        write(0, 3, ("c", 3, "first"))
        self.drain(DEBEZIUM, EVOLVING)
        write(1, 1, ("u", 1, "new"), ("d", 2, None), ("u", 3, UNAVAILABLE))
        self.drain(DEBEZIUM, EVOLVING)
        write(0, 2, ("c", 1, "old"), ("c", 2, "old"), ("u", 3, "second"), ("c", 4, "only"))
        self.drain(DEBEZIUM, EVOLVING)
        self.assertEqual(self.sql("SELECT * FROM t ORDER BY id").split(), ["1|1|new", "3|1|second", "4|2|only"])

    def test_a_truncation_in_each_partition_is_applied_once(self):
        self.admin.create_topics([NewTopic(self.name, 3)])[self.name].result()
        rows = [change("c", {"id": INT}, {"id": n}) for n in range(600)]
        for partition in range(3):
            self.broker.produce(self.name, rows[partition:300:3], partition=partition)
            self.broker.produce(self.name, [change("t", {"id": INT}, {"id": 0}, lsn=7)], partition=partition,
                                headers={"__apus.truncation.partitions": "3"})
            self.broker.produce(self.name, rows[300 + partition::3], partition=partition)
        self.drain(DEBEZIUM, EVOLVING)
        self.broker.produce(self.name, [change("t", {"id": INT}, {"id": 0}, lsn=8)], partition=0)
        self.stops(DEBEZIUM, EVOLVING, "several partitions")
        self.assertEqual(self.sql("SELECT count(*), min(id) FROM t"), "300|300")

    def test_a_partition_whose_truncation_has_expired_loses_no_row(self):
        self.admin.create_topics([NewTopic(self.name, 3)])[self.name].result()

        def write(partition, *changes):
            records = [change(op, {"id": INT}, {"id": lsn}, lsn=lsn) for op, lsn in changes]
            self.broker.produce(self.name, records, partition=partition, headers={"__apus.truncation.partitions": "3"})

        write(1, ("c", 12))
        self.drain(DEBEZIUM, EVOLVING)
        write(0, ("c", 1), ("t", 10), ("c", 11))
        self.stops(DEBEZIUM, EVOLVING, f"{self.name}-1 lacks a truncation")
        self.move(0, partition=1)
        write(2, ("c", 13))
        self.drain(DEBEZIUM, EVOLVING)
        self.assertEqual(self.sql("TABLE t ORDER BY id").split(), ["11", "12", "13"])

    def test_the_polling_sources_times_are_moved_into_the_sinks_zone(self):
        fields = {"id": INT, "at": kind("string", "io.debezium.time.IsoTimestamp")}
        times = ["2024-03-01T09:30:00.123456+01:00", "2024-07-01T09:30:00Z"]
        self.produce((None, typed(fields, {"id": n, "at": at})) for n, at in enumerate(times))
        self.drain(CONFLUENT, {"auto.create": "true", "db.timezone": "Europe/Berlin"})
        self.assertEqual(self.sql("SELECT at FROM t ORDER BY id"), "2024-03-01 09:30:00.123456\n2024-07-01 11:30:00")

    def test_a_truncation_follows_deferred_checks_and_lost_offsets_are_noticed(self):
        self.sql("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2);"
                 "CREATE TABLE t (id int PRIMARY KEY REFERENCES p DEFERRABLE INITIALLY DEFERRED)")
        self.admin.create_topics([NewTopic(self.name, 2)])[self.name].result()
        steps = [("c", 1), ("c", 1), ("t", 0)] * 10 + [("c", 2), ("c", 3)]
        self.broker.produce(self.name, [change(op, {"id": INT}, {"id": key}) for op, key in steps], partition=0)
        more = {**MIRROR, "truncate.enabled": "true"}
        sink = self.start(DEBEZIUM, more)
        sink.says("drop that constraint", 10)
        sink.wait()
        self.assertIn("a truncation and several partitions", sink.output)
        self.sql("ALTER TABLE t DROP CONSTRAINT t_id_fkey")
        self.drain(DEBEZIUM, more)
        self.assertEqual(self.sql("TABLE t; DROP TABLE apus_connect_offsets"), "2\n3")
        self.assertIn("the target has no offset", self.drain(DEBEZIUM, more))

    def test_records_that_change_no_row_are_reported(self):
        self.sql("CREATE TABLE t (id int PRIMARY KEY, n int)")
        self.produce([({"id": 1}, {"id": 1, "n": 1}), ({"other": 1}, None)])
        more = {**PLAIN_JSON, **MIRROR, "insert.mode": "update", "primary.key.mode": "record_value", "primary.key.fields": "id"}
        said = self.drain(DEBEZIUM, more, code=1)
        self.assertIn("an update has found no row", said)
        self.assertIn("a tombstone whose key lacks", said)
        own = {**more, "name": "own", "table.name.format": "public.apus_connect_offsets"}
        self.assertIn("keeps its own offsets", self.drain(DEBEZIUM, own, code=1))

    # The polling source

    def test_polling_maps_columns_and_names_a_table_that_it_cannot_read(self):
        self.sql("""CREATE TABLE a ("order" int NOT NULL, "x""y" timestamptz NOT NULL, flag bit);
                    INSERT INTO a VALUES (1, '2020-01-01', '1');
                    CREATE FUNCTION f() RETURNS SETOF a LANGUAGE plpgsql AS 'BEGIN RETURN QUERY TABLE gone; END';
                    CREATE VIEW v AS SELECT * FROM f()""")
        source = self.start(SOURCE, {
            **PLAIN_JSON, "mode": "timestamp+incrementing", "topic.prefix": self.name, "table.types": "TABLE,VIEW",
            "table.include.list": "public.[av]", "timestamp.columns.mapping": '.*:[x"y]',
            "incrementing.column.mapping": "other:id,.*:order", "poll.linger.ms": "0",
            "timestamp.granularity": "connect_logical"})
        source.says("cannot read the table public.v", 10)
        row = payload(self.broker.reader(self.name + "a").at_least(1, source)[0].value())
        self.assertEqual(row, {"order": 1, 'x"y': 1577836800000, "flag": True})

    def test_polling_has_confluents_schemas_and_notices_new_tables_and_columns(self):
        self.sql("CREATE TABLE a (id serial PRIMARY KEY, s int2, d numeric(6,2), w numeric(3), b bytea, day date,"
                 "at timestamp, t time, ok bool, j jsonb, list int[]);"
                 "INSERT INTO a VALUES (DEFAULT, 1, -12.34, 5, '\\x00af', '1969-12-31', '1970-01-01 09:00:01.5',"
                 "'00:00:02', true, '{}', '{1}')")
        more = {"mode": "incrementing", "topic.prefix": self.name + "-", "numeric.mapping": "precision_only",
                "db.timezone": "Asia/Tokyo", "timestamp.granularity": "connect_logical"}
        source = self.start(SOURCE, more)
        reader = self.broker.reader(self.name + "-a")
        first = json.loads(reader.at_least(1, source)[0].value())
        self.assertEqual(first["payload"], {"id": 1, "s": 1, "d": b64(b"\xfb\x2e"), "w": 5, "b": b64(b"\x00\xaf"),
                                            "day": -1, "at": 1500, "t": 2000, "ok": True, "j": "{}", "list": "{1}"})
        self.assertEqual(first["schema"]["name"], "a")
        self.assertEqual([(field["type"], field["optional"]) for field in first["schema"]["fields"][:4]],
                         [("int32", False), ("int16", True), ("bytes", True), ("int16", True)])
        self.sql("BEGIN; ALTER TABLE a ADD more text; INSERT INTO a (more) VALUES ('x');"
                 "CREATE TABLE b (n int GENERATED ALWAYS AS IDENTITY); INSERT INTO b DEFAULT VALUES; END")
        self.assertEqual(payload(self.broker.reader(self.name + "-b").at_least(1, source)[0].value()), {"n": 1})
        source.stop(signal.SIGTERM)
        self.sql("INSERT INTO a (more) VALUES ('y')")
        source.start()
        self.assertEqual([payload(each.value()).get("more") for each in reader.at_least(3, source)], [None, "x", "y"])

    def test_polling_loses_no_row_of_one_timestamp(self):
        self.sql("CREATE TABLE t (id int, at timestamptz NOT NULL, pad text);"
                 "INSERT INTO t SELECT n, timestamptz '2020-01-01' + n / 700 * interval '1 microsecond', repeat('x', 500)"
                 "FROM generate_series(0, 4999) n")
        # The connector stops in the middle of a timestamp, at a record that its topic does not take.
        self.sql("UPDATE t SET pad = repeat('x', 2000000) WHERE id = 3000")
        more = {**PLAIN_JSON, "mode": "timestamp", "timestamp.column.name": "at", "topic.prefix": self.name}
        source = self.start(SOURCE, more)
        self.assertEqual(source.wait(), 1, source.tail())
        self.sql("UPDATE t SET pad = '' WHERE id = 3000; INSERT INTO t VALUES (5000, '2021-01-01')")
        source.start()
        records = self.broker.reader(self.name + "t").at_least(5001, source)
        self.assertEqual(sorted(payload(record.value())["id"] for record in records), list(range(5001)))

    def test_polling_a_query_by_timestamp_and_number(self):
        self.sql("CREATE TABLE t (id int, made timestamp, changed timestamp);"
                 "INSERT INTO t VALUES (2, '2020-01-01'), (1, '2020-01-01'), (0, '2019-01-01'), (9, now())")
        source = self.start(SOURCE, {
            **PLAIN_JSON, "mode": "timestamp+incrementing", "timestamp.column.name": "changed, made",
            "incrementing.column.name": "o.ID", "query": "SELECT * FROM t o WHERE id > 0 -- some;",
            "topic.prefix": self.name, "timestamp.delay.interval.ms": "600000"})
        reader = self.broker.reader(self.name)
        reader.at_least(2, source)
        self.sql("BEGIN; INSERT INTO t VALUES (3, '2020-01-01'); UPDATE t SET changed = '2020-01-02' WHERE id = 1; END")
        self.assertEqual([payload(each.value())["id"] for each in reader.at_least(4, source)], [1, 2, 3, 1])

    def test_bulk_repeats_and_a_nullable_column_is_refused(self):
        self.sql("CREATE TABLE t (id int, d numeric(4,1)); CREATE TABLE other (n int); INSERT INTO t VALUES (1, 'NaN'), (2, 1)")
        more = {**PLAIN_JSON, "table.whitelist": "public.t", "topic.prefix": self.name}
        refused = self.start(SOURCE, {**more, "mode": "incrementing", "incrementing.column.name": "id"})
        self.assertEqual(refused.wait(), 1)
        self.assertIn("validate.non.null=false", refused.output)
        source = self.start(SOURCE, {**more, "mode": "bulk", "errors.tolerance": "all"})
        records = self.broker.reader(self.name + "t").at_least(2, source)
        self.assertEqual([payload(each.value())["id"] for each in records[:2]], [2, 2])
        source.says("the column d has a value that")

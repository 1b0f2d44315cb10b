"""Change capture on a real PostgreSQL. debezium_agrees.py compares all types with Debezium itself."""

import json
import signal
import subprocess
import unittest

import lab

ORDERS = "CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (1, 'a');"

# Each has a type, a value, and what Debezium 3.6 writes for it: the schema's name or type, and the field.
SAMPLE = [
    ("bigint", "-9223372036854775808", "int64", -9223372036854775808),
    ("numeric(10,2)", "-1.28", "org.apache.kafka.connect.data.Decimal", "gA=="),
    ("numeric", "12.50", "io.debezium.data.VariableScaleDecimal", {"scale": 1, "value": "fQ=="}),
    ("money", "-1234567.89", "org.apache.kafka.connect.data.Decimal", "+KQy6w=="),
    ("text", "a\tb\n\\N é", "string", "a\tb\n\\N é"),
    ("bytea", "\\x00fffe3e", "bytes", "AP/+Pg=="),
    ("bit(10)", "1000000011", "io.debezium.data.Bits", "AwI="),
    ("date", "0044-03-15 BC", "io.debezium.time.Date", -735160),
    ("time(3)", "24:00", "io.debezium.time.Time", 86400000),
    ("timestamp", "infinity", "io.debezium.time.MicroTimestamp", 9223372036825200000),
    ("timestamptz", "2024-02-29 12:34:56.789+02", "io.debezium.time.ZonedTimestamp", "2024-02-29T10:34:56.789000Z"),
    ("interval", "3 days 04:05:06.78", "io.debezium.time.MicroDuration", 273906780000),
    ("jsonb", '{"a":1}', "io.debezium.data.Json", '{"a": 1}'),
    ("mood", "ok", "io.debezium.data.Enum", "ok"),
    ("price", "1.5", "org.apache.kafka.connect.data.Decimal", "Bdw="),
    ("text[]", '{"a,b",NULL,"NULL"}', "array", ["a,b", None, "NULL"]),
]


class Capturing(lab.Lab):
    """The tests share a server and a broker. Each has a database, a slot and topics of its own."""

    count = 0

    @classmethod
    def setUpClass(cls):
        if hasattr(cls, "server"):
            return
        shared = lab.Lab()
        unittest.addModuleCleanup(shared.doCleanups)
        Capturing.server = lab.Postgres(shared, "--max_replication_slots=40", "--max_wal_senders=40")
        shared.addCleanup(delattr, Capturing, "server")
        Capturing.broker = lab.Broker(shared)

    def setUp(self):
        Capturing.count += 1
        self.name, self.readers = f"shop{self.count}", {}
        self.broker.lab = self
        self.server.sql(f"CREATE DATABASE {self.name}")

    def sql(self, script):
        return self.server.sql(script, self.name)

    def start(self, more=None, *words, server=None):
        names = dict.fromkeys(["name", "topic.prefix", "slot.name"], self.name) | {"heartbeat.interval.ms": "100"}
        return self.broker.connect((server or self.server).capture(self.name) | lab.PLAIN_JSON | names | (more or {}), *words)

    def streaming(self, more=None, *words, **options):
        connector = self.start(more, *words, **options)
        connector.says("streams changes", 30)
        return connector

    def stop(self, connector):
        self.assertEqual(connector.stop(signal.SIGTERM), 0, connector.tail())
        lab.until(lambda: self.slot("active") == "f", "a free slot")

    def fails(self, text, more=None, **options):
        connector = self.start(more, **options)
        connector.says(text, 30)
        self.assertEqual(connector.wait(), 1)

    def slot(self, expression):
        return self.sql(f"SELECT {expression} FROM pg_replication_slots WHERE slot_name = '{self.name}'")

    def records(self, count, connector, table="orders"):
        if table not in self.readers:
            self.readers[table] = self.broker.reader(f"{self.name}.public.{table}")
        return self.readers[table].at_least(count, connector)

    def changes(self, count, connector, table="orders"):
        """The operation and the new row of each record, or None for a tombstone."""
        values = [lab.payload(each.value()) for each in self.records(count, connector, table)]
        return [each and (each["op"], each["after"]) for each in values]

    def transaction(self, script):
        """Leaves a transaction open, and returns the function that commits it."""
        session = subprocess.Popen(self.server.psql(self.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.addCleanup(session.kill)
        print(f"BEGIN; {script}; SELECT 1;", file=session.stdin, flush=True)
        session.stdout.readline()
        return lambda: session.communicate("COMMIT;")


class Records(Capturing):
    def test_a_copy_and_the_stream_give_debeziums_values_whatever_the_database_sets(self):
        columns = ", ".join(f"c{n} {each[0]}" for n, each in enumerate(SAMPLE))
        insert = "INSERT INTO orders VALUES (%d, " + ", ".join(f"'{each[1]}'" for each in SAMPLE) + ");"
        self.sql(f"""CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN price AS numeric(8,3);
            CREATE TABLE orders (id serial PRIMARY KEY, {columns}, twice int GENERATED ALWAYS AS (id * 2) STORED);
            {insert % 1} ALTER DATABASE {self.name} SET DateStyle = German;
            ALTER DATABASE {self.name} SET TimeZone = 'Asia/Tokyo'; ALTER DATABASE {self.name} SET bytea_output = escape""")
        connector = self.streaming({"value.converter.schemas.enable": "true"})
        self.sql(insert % 2)
        for record, operation, number in zip(self.records(2, connector), "rc", (1, 2)):
            value = json.loads(record.value())
            fields = value["schema"]["fields"][1]["fields"]
            self.assertEqual(fields[0], {"type": "int32", "optional": False, "default": 0, "field": "id"})
            self.assertEqual([each.get("name", each["type"]) for each in fields[1:]], [each[2] for each in SAMPLE])
            self.assertEqual(list(value["payload"]["after"].values()), [number, *(each[3] for each in SAMPLE)])
            self.assertEqual((value["payload"]["op"], lab.payload(record.key())), (operation, {"id": number}))

    def test_changed_keys_deletions_and_large_values(self):
        self.sql("""CREATE TABLE orders (id int PRIMARY KEY, note text NOT NULL);
            ALTER TABLE orders ALTER note SET STORAGE EXTERNAL; INSERT INTO orders VALUES (1, repeat('x', 3000))""")
        connector = self.streaming()
        self.sql("""UPDATE orders SET id = 2; ALTER TABLE orders REPLICA IDENTITY FULL; UPDATE orders SET id = id;
            TRUNCATE orders; INSERT INTO orders VALUES (3, '')""")
        self.assertEqual(self.changes(7, connector)[1:], [
            ("d", None), None, ("c", {"id": 2, "note": "__debezium_unavailable_value"}),
            ("u", {"id": 2, "note": "x" * 3000}), ("t", None), ("c", {"id": 3, "note": ""})])
        deletion = self.records(6, connector)[1]
        self.assertEqual(lab.payload(deletion.value())["before"], {"id": 1, "note": None})
        self.assertEqual(deletion.headers()[0][0], "__debezium.newkey")

    def test_excluded_columns_stay_out_of_partitions_and_masked_ones_out_of_dead_letters(self):
        self.sql("""CREATE TABLE sales (id int PRIMARY KEY, card12 text, pin text, ssn text, flags bool[]) PARTITION BY LIST (id);
            CREATE TABLE orders PARTITION OF sales DEFAULT; INSERT INTO sales VALUES (1, 'a', 'b', 'c')""")
        connector = self.streaming({"column.exclude.list": r"public.orders.card\d{1\,3},public.sales.pin[^(]*,public.sales.ssn"})
        self.assertEqual(self.changes(1, connector), [("r", {"id": 1, "flags": None})])
        self.stop(connector)
        self.sql("""ALTER TABLE orders ALTER pin SET STORAGE EXTERNAL; UPDATE sales SET pin = repeat('x', 3000);
            UPDATE sales SET ssn = 'secret'""")
        connector = self.start({
            "message.key.columns": "public.orders:pin", "errors.tolerance": "all", "transforms": "unwrap,mask",
            "errors.deadletterqueue.topic.name": self.name + ".public.bad", "transforms.unwrap.type": "ExtractNewRecordState",
            "transforms.mask.type": "MaskField$Value", "transforms.mask.fields": "ssn"})
        self.assertEqual(lab.payload(self.records(1, connector, "bad")[0].value())["ssn"], "")

    def test_a_key_that_changes_only_its_spelling_is_filtered_as_a_deletion_and_a_creation(self):
        self.sql("CREATE TABLE orders (id text PRIMARY KEY); INSERT INTO orders VALUES (U&'\\00e9')")
        connector = self.streaming({"skipped.operations": "d"})
        self.sql("UPDATE orders SET id = normalize(id, NFD); INSERT INTO orders VALUES ('z')")
        self.assertEqual(self.changes(2, connector)[1], ("c", {"id": "e\u0301"}))

    def test_old_rows_keep_their_shape_after_their_table_is_altered_or_dropped(self):
        self.sql(ORDERS + "CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE brief (id int PRIMARY KEY, m mood)")
        connector = self.streaming()
        self.changes(1, connector)
        self.stop(connector)
        self.sql("""INSERT INTO orders VALUES (2, NULL); INSERT INTO brief VALUES (1, 'ok'); DROP TABLE brief; DROP TYPE mood;
            ALTER TABLE orders ALTER note TYPE int USING 7, ALTER note SET NOT NULL, ALTER note SET DEFAULT 5;
            ALTER TABLE orders RENAME id TO number; INSERT INTO orders VALUES (3, 8)""")
        connector.start()
        self.assertEqual(self.changes(3, connector)[1:], [("c", {"id": 2, "note": None}), ("c", {"number": 3, "note": 8})])
        self.assertEqual([lab.payload(each.key()) for each in self.records(3, connector)[1:]], [{"id": 2}, {"number": 3}])
        self.assertEqual(self.changes(1, connector, "brief"), [("c", {"id": 1, "m": "ok"})])

    def test_a_stop_within_a_copy_or_a_transaction_loses_nothing_and_repeats_no_change(self):
        # A row that is too large for its topic stops the connector at a known place.
        rows = "SELECT n, repeat('x', CASE WHEN n % 1000 = 900 THEN 1100000 ELSE 1 END) FROM generate_series"
        self.sql(f"CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders {rows}(1, 1000) n")
        more = {"provide.transaction.metadata": "true"}
        self.fails("max.message.bytes", more)
        self.sql("DELETE FROM orders WHERE id IN (1, 900)")
        connector = self.streaming(more)
        lab.until(lambda: self.changes(1, connector).count(None) == 2, "both tombstones")
        lab.until(lambda: ("r", {"id": 1000, "note": "x"}) in self.changes(1, connector), "the rest of the copy")
        lab.until(lambda: "has copied" in connector.output, connector.tail)
        self.stop(connector)
        # The rows of a COPY share their positions, and those of the first transaction lie before the second's.
        commit = self.transaction(f"COPY orders FROM PROGRAM 'seq -f %g,x 1001 1500' CSV; INSERT INTO orders {rows}(1501, 2000) n")
        self.sql("INSERT INTO orders VALUES (0, '')")
        commit()
        self.fails("max.message.bytes", more)
        lab.until(lambda: ("c", {"id": 1001, "note": "x"}) in self.changes(1, None), "a part of the transaction")
        connector = self.streaming(more | {"errors.tolerance": "all"})
        lab.until(lambda: self.changes(1, connector)[-1] == ("c", {"id": 2000, "note": "x"}), "the last row")
        values = [value for each in self.records(1, connector) if (value := lab.payload(each.value()))]
        streamed = [each for each in values if each["op"] != "r"]
        self.assertEqual({each["after"]["id"] for each in values if each["op"] == "r"}, set(range(1, 1001)) - {900})
        self.assertEqual([(each["after"] or each["before"])["id"] for each in streamed],
                         [1, 900, 0, *range(1001, 1900), *range(1901, 2001)])
        self.assertEqual(streamed[-1]["transaction"]["total_order"], 1000)

    def test_a_quiet_table_lets_the_log_go(self):
        self.sql(ORDERS + "CREATE TABLE busy (n int)")
        self.streaming({"table.whitelist": "PUBLIC.Orders"})
        end = self.sql("INSERT INTO busy VALUES (1); UPDATE busy SET n = 2; SELECT pg_current_wal_lsn()")
        lab.until(lambda: self.slot(f"confirmed_flush_lsn >= '{end}'") == "t", "a confirmed position")

    def test_tables_that_are_chosen_or_created_later_are_published_and_copied(self):
        self.sql(ORDERS + "CREATE TABLE more (id int PRIMARY KEY); INSERT INTO more VALUES (1)")
        connector = self.streaming({"table.include.list": "public.orders"})
        self.changes(1, connector)
        self.stop(connector)
        commit = self.transaction("INSERT INTO more VALUES (2)")
        connector = self.streaming()
        connector.says("once no long transaction uses it")
        commit()
        self.sql("CREATE TABLE late (id int); INSERT INTO late VALUES (1)")
        connector.says("public.late has no replica identity")
        self.sql("ALTER TABLE late ADD PRIMARY KEY (id)")
        self.assertEqual(self.changes(2, connector, "more"), [("r", {"id": 1}), ("r", {"id": 2})])
        self.changes(1, connector, "late")
        self.sql("INSERT INTO late VALUES (2); INSERT INTO orders VALUES (2)")
        self.assertEqual(self.changes(2, connector, "late"), [("r", {"id": 1}), ("c", {"id": 2})])
        self.assertEqual([each[0] for each in self.changes(2, connector)], ["r", "c"])

    def test_partitions_come_under_their_parents_name_if_that_is_asked_for(self):
        self.sql("""CREATE TABLE orders (id int PRIMARY KEY) PARTITION BY LIST (id);
            CREATE TABLE low PARTITION OF orders FOR VALUES IN (1, 2); INSERT INTO orders VALUES (1)""")
        self.fails("set publish.via.partition.root=true", {"table.include.list": "public.orders"})
        connector = self.streaming({"table.include.list": "public.orders", "publish.via.partition.root": "true"})
        self.sql("""INSERT INTO orders VALUES (2); CREATE TABLE high (id int PRIMARY KEY); INSERT INTO high VALUES (3);
            ALTER TABLE orders ATTACH PARTITION high DEFAULT""")
        self.assertCountEqual(self.changes(3, connector), [("r", {"id": 1}), ("c", {"id": 2}), ("r", {"id": 3})])
        self.sql("""BEGIN; ALTER TABLE orders DETACH PARTITION high; UPDATE high SET id = 4;
            ALTER TABLE orders ATTACH PARTITION high DEFAULT; COMMIT""")
        connector.says("may lack deletions", 10)
        self.assertEqual(self.changes(4, connector)[3], ("r", {"id": 4}))

    def test_a_table_that_was_out_of_the_list_or_the_publication_for_a_while_is_copied_again(self):
        self.sql(ORDERS + "CREATE PUBLICATION dbz_publication FOR TABLES IN SCHEMA public")
        connector = self.streaming({"table.include.list": "public.orders"})
        self.changes(1, connector)
        self.sql("""BEGIN; ALTER TABLE orders RENAME TO aside; UPDATE aside SET note = 'b';
            ALTER TABLE aside RENAME TO orders; COMMIT""")
        connector.says("while it is named public.aside", 20)
        self.assertEqual(self.changes(2, connector)[1], ("r", {"id": 1, "note": "b"}))
        self.sql("""BEGIN; ALTER PUBLICATION dbz_publication DROP TABLES IN SCHEMA public; UPDATE orders SET note = 'c';
            ALTER PUBLICATION dbz_publication ADD TABLES IN SCHEMA public; COMMIT""")
        connector.says("has been out of the publication", 20)
        self.assertEqual(self.changes(3, connector)[2], ("r", {"id": 1, "note": "c"}))

    def test_changes_from_before_a_table_left_the_publication_do_not_follow_its_new_copy(self):
        self.sql(ORDERS)
        connector = self.streaming()
        self.changes(1, connector)
        self.stop(connector)
        self.sql("""UPDATE orders SET note = 'b'; ALTER PUBLICATION dbz_publication DROP TABLE orders;
            UPDATE orders SET note = 'c'; ALTER PUBLICATION dbz_publication ADD TABLE orders""")
        connector.start()
        self.assertEqual([(op, row["note"]) for op, row in self.changes(3, connector)], [("r", "a"), ("u", "b"), ("r", "c")])

    def test_a_transaction_that_spans_a_tables_absence_does_not_follow_its_new_copy(self):
        self.sql(ORDERS + "CREATE PUBLICATION dbz_publication FOR TABLE orders")
        connector = self.streaming()
        self.changes(1, connector)
        self.stop(connector)
        session = subprocess.Popen(self.server.psql(self.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.addCleanup(session.kill)
        for note, action in [("b", "DROP"), ("c", "ADD")]:
            print("BEGIN;" * (note == "b") + f"UPDATE orders SET note = '{note}'; SELECT 1;", file=session.stdin, flush=True)
            session.stdout.readline()
            self.sql(f"ALTER PUBLICATION dbz_publication {action} TABLE orders")
        connector.start()
        connector.says("waits for open transactions before", 30)
        session.communicate("COMMIT;")
        lab.until(lambda: ("r", {"id": 1, "note": "c"}) in self.changes(1, connector), connector.tail)
        self.sql("INSERT INTO orders VALUES (2, 'end')")
        lab.until(lambda: self.changes(1, connector)[-1][1]["id"] == 2, connector.tail)
        self.assertEqual(self.changes(1, connector)[-2], ("r", {"id": 1, "note": "c"}))

    def test_a_table_that_waits_for_its_writers_holds_up_neither_the_stream_nor_other_copies(self):
        self.sql(ORDERS + """CREATE TABLE held (id int PRIMARY KEY); CREATE TABLE free (id int PRIMARY KEY);
            INSERT INTO free VALUES (1); CREATE PUBLICATION dbz_publication FOR TABLE orders""")
        connector = self.streaming({"publication.autocreate.mode": "disabled"})
        self.changes(1, connector)
        commit = self.transaction("INSERT INTO held VALUES (1)")
        self.sql("ALTER PUBLICATION dbz_publication ADD TABLE held, free")
        connector.says("waits for open transactions before", 30)
        self.sql("INSERT INTO orders VALUES (2)")
        try:
            self.assertEqual(self.changes(1, connector, "free"), [("r", {"id": 1})])
            self.changes(2, connector)
        finally:
            commit()
        self.assertEqual(self.changes(1, connector, "held"), [("r", {"id": 1})])

    def test_row_filters_and_column_lists_hold_and_what_a_topic_lacks_or_repeats_is_said(self):
        self.sql(ORDERS + """INSERT INTO orders VALUES (2); CREATE TABLE keyless (n int);
            CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE UNLOGGED TABLE fleeting PARTITION OF parts DEFAULT;
            CREATE PUBLICATION dbz_publication FOR TABLE orders (id) WHERE (id % 2 = 0), parts WITH (publish_via_partition_root)""")
        connector = self.streaming()
        self.sql("INSERT INTO orders VALUES (3), (4); TRUNCATE orders; ALTER PUBLICATION dbz_publication ADD TABLE keyless")
        self.assertEqual(self.changes(3, connector), [("r", {"id": 2}), ("c", {"id": 4}), ("t", None)])
        for text in ["some rows twice", "fleeting is not captured"]:
            connector.says(text, 20)


class Refusals(Capturing):
    def test_a_stop_while_the_slot_is_created_leaves_none(self):
        self.sql(ORDERS)
        commit = self.transaction("SELECT txid_current()")
        connector = self.start()
        lab.until(lambda: self.slot("1"), connector.tail)
        self.assertEqual(connector.stop(signal.SIGTERM), 0)
        try:
            lab.until(lambda: not self.slot("1"), "no slot", 10)
        finally:
            commit()

    def test_a_kill_while_the_default_slot_is_created_leaves_it_to_its_connector(self):
        self.sql(ORDERS + "CREATE TABLE more (id int PRIMARY KEY)")
        self.streaming({"name": self.name + "b", "table.include.list": "public.more"})
        commit = self.transaction("SELECT txid_current()")
        connector = self.start({"slot.name": "debezium", "table.include.list": "public.orders"})
        slot = "FROM pg_replication_slots WHERE slot_name = 'debezium'"
        lab.until(lambda: self.sql(f"SELECT 1 {slot}"), connector.tail)
        # A frozen process keeps its connection, so the server finishes the slot.
        connector.process.send_signal(signal.SIGSTOP)
        commit()
        lab.until(lambda: self.sql(f"SELECT confirmed_flush_lsn {slot}"), connector.tail)
        connector.stop()
        connector.start()
        lab.until(lambda: "streams changes" in connector.output or "has failed" in connector.output, connector.tail)
        connector.stop()
        lab.until(lambda: self.sql(f"SELECT pg_drop_replication_slot(slot_name) IS NULL {slot} AND NOT active"), "a free slot")
        self.assertNotIn("has failed", connector.output)

    def test_the_default_slot_is_not_taken_from_a_connector_that_is_stopped(self):
        self.sql(ORDERS + "CREATE TABLE more (id int PRIMARY KEY)")
        first = self.streaming({"slot.name": "debezium", "table.include.list": "public.orders"})
        self.changes(1, first)
        first.stop(signal.SIGTERM)
        self.sql("INSERT INTO orders VALUES (2)")
        self.fails("for another connector", {"name": "other", "slot.name": "debezium", "table.include.list": "public.more"})
        first.start()
        self.assertEqual(self.changes(2, first)[1], ("c", {"id": 2, "note": None}))

    def test_a_connector_that_could_not_create_the_default_slot_has_no_claim_to_it(self):
        server = lab.Postgres(self, "--max_replication_slots=1")
        server.sql(f"CREATE DATABASE {self.name}")
        server.sql(ORDERS + "CREATE TABLE more (id int PRIMARY KEY); SELECT pg_create_physical_replication_slot('full')", self.name)
        settings = {"name": self.name + "b", "slot.name": "debezium", "table.include.list": "public.more"}
        refused = self.start(settings, server=server)
        refused.says("cannot create the replication slot", 30)
        refused.stop()
        server.sql("SELECT pg_drop_replication_slot('full')")
        self.streaming({"slot.name": "debezium", "table.include.list": "public.orders"}, server=server).stop(signal.SIGTERM)
        lab.until(lambda: server.sql("SELECT active FROM pg_replication_slots") == "f", "a free slot")
        self.fails("for another connector", settings, server=server)

    def test_what_would_be_missed_or_broken_is_refused_before_there_is_a_slot(self):
        self.sql(ORDERS + f"""CREATE TABLE keyless (n int); CREATE ROLE reader LOGIN PASSWORD '{lab.PASSWORD}';
            CREATE PUBLICATION inserts FOR TABLE orders WITH (publish = 'insert'); CREATE PUBLICATION empty""")
        self.fails('ALTER TABLE "public"."keyless" REPLICA IDENTITY FULL', {"table.include.list": r"public\.keyless"})
        self.sql("DROP PUBLICATION dbz_publication")
        orders = {"table.include.list": "public.orders"}
        self.fails("does not publish update and delete", orders | {"publication.name": "inserts"})
        self.fails('ALTER PUBLICATION "empty" ADD TABLE', orders | {"publication.name": "empty"})
        reader = orders | {"database.user": "reader"}
        for text, remedy in [
            ('ALTER ROLE "reader" REPLICATION', "ALTER ROLE reader REPLICATION"),
            ("as the tables' owner", "CREATE PUBLICATION dbz_publication FOR TABLE orders"),
            ("GRANT SELECT", "GRANT SELECT ON orders TO reader; ALTER TABLE orders ENABLE ROW LEVEL SECURITY"),
            ("BYPASSRLS", "ALTER ROLE reader BYPASSRLS"),
        ]:
            self.fails(text, reader)
            self.assertEqual(self.slot("1"), "")
            self.sql(remedy)
        self.assertEqual(self.changes(1, self.start(reader)), [("r", {"id": 1, "note": "a"})])

    def test_an_instance_that_stands_by_does_not_advise_dropping_the_slot(self):
        self.sql(ORDERS)
        instances = [self.streaming(), self.start()]
        lab.until(lambda: any("stands by" in instance.output for instance in instances), "a standby")
        standby = next(instance for instance in instances if "stands by" in instance.output)
        self.assertEqual(standby.stop(signal.SIGTERM), 0, standby.tail())
        self.assertIn("has stopped", standby.output)
        self.assertNotIn("pg_drop_replication_slot", standby.output)

    def test_a_second_connector_is_refused_the_slot_and_a_slot_with_a_gap_stops_the_first(self):
        self.sql(ORDERS)
        connector = self.streaming()
        self.changes(1, connector)
        self.fails("a slot.name of its own", {"name": "second"})
        self.stop(connector)
        self.assertIn("pg_drop_replication_slot", connector.output)
        self.sql("DROP PUBLICATION dbz_publication; CREATE PUBLICATION dbz_publication FOR TABLE orders")
        self.fails("is not the one that the slot")
        self.sql(f"SELECT pg_drop_replication_slot('{self.name}')")
        self.fails("is gone")
        self.sql(f"SELECT pg_create_logical_replication_slot('{self.name}', 'pgoutput')")
        self.fails("ahead of the connector's")

    def test_a_standby_that_lagged_another_system_and_an_invalidated_slot_stop_it(self):
        other = lab.Postgres(self, "--max_slot_wal_keep_size=1MB")
        other.sql(f"CREATE DATABASE {self.name}")
        other.sql(ORDERS, self.name)
        standby = lab.Postgres(self, "--primary_conninfo=", primary=other)
        standby.sql("SELECT pg_promote()")
        connector = self.streaming(server=other)
        other.sql("SELECT pg_switch_wal(); INSERT INTO orders VALUES (2)", self.name)
        self.changes(2, connector)
        connector.stop()
        self.fails("promoted while it lagged", server=standby)
        self.fails("another database system")
        other.sql("CHECKPOINT; SELECT pg_switch_wal();" * 3 + "CHECKPOINT")
        self.fails("has invalidated", server=other)

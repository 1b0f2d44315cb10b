"""Change capture misses no row and makes up no value, harms no application, and obeys signals.

APUS_LONG_WAITS=1 adds the slow cases.
"""

import json
import os
import signal
import time
import unittest

import lab
import test_capture
from test_capture import ORDERS

SIGNALS = "CREATE TABLE signals (id serial PRIMARY KEY, type text, data text);"
slow = unittest.skipUnless(os.environ.get("APUS_LONG_WAITS"), "it is slow")


def order(kind, **data):
    text = json.dumps({name.replace("_", "-"): value for name, value in data.items()})
    return f"INSERT INTO signals (type, data) VALUES ('{kind}', $${text}$$);"


class Values(test_capture.Capturing):
    def test_a_truncation_reaches_each_partition_of_a_compacted_topic(self):
        self.sql(ORDERS)
        connector = self.streaming({"topic.creation.default.partitions": "3", "topic.creation.default.cleanup.policy": "compact"})
        self.sql("TRUNCATE orders")
        truncations = [each for each in self.records(4, connector) if lab.payload(each.value())["op"] == "t"]
        self.assertCountEqual([(each.partition(), each.key()) for each in truncations], [(0, b""), (1, b""), (2, b"")])

    def test_old_rows_get_the_true_value_of_a_new_column_and_nan_is_refused(self):
        self.sql(ORDERS)
        connector = self.streaming({"value.converter.schemas.enable": "true"})
        self.sql("ALTER TABLE orders ADD at timestamp DEFAULT now(), ADD span tsquery; INSERT INTO orders VALUES (2, '', NULL, 'a')")
        value = json.loads(self.records(2, connector)[1].value())
        field = value["schema"]["fields"][1]["fields"][2]
        micros = self.sql("SELECT (extract(epoch FROM at) * 1000000)::bigint FROM orders WHERE id = 1")
        self.assertEqual((field["default"], field["parameters"]), (int(micros), {"__apus.existing.value": micros}))
        self.assertEqual(value["payload"]["after"], {"id": 2, "note": "", "at": None, "span": "'a'"})
        self.sql("ALTER TABLE orders ADD number serial, ADD price numeric(5,2)")
        self.assertEqual([(op, row["number"]) for op, row in self.changes(4, connector)[2:]], [("r", 1), ("r", 2)])
        self.sql("UPDATE orders SET price = 'NaN'")
        connector.says("the column price has a value that its field cannot hold", 30)
        self.assertEqual(connector.wait(), 1)

    def test_a_registry_takes_new_required_columns_of_an_unknown_type_or_with_a_default_for_each_row(self):
        self.sql(ORDERS)
        connector = self.streaming({"value.converter": "io.confluent.connect.avro.AvroConverter",
                                    "value.converter.schema.registry.url": lab.Gateway(self, self.broker).registry})
        self.sql("ALTER TABLE orders ADD span tsquery NOT NULL DEFAULT 'a'; INSERT INTO orders VALUES (2)")
        self.records(2, connector)
        self.sql("ALTER TABLE orders ADD code uuid NOT NULL DEFAULT gen_random_uuid()")
        connector.says("has read the snapshot", 30)
        for record, row in zip(self.records(4, connector)[2:], self.server.rows("SELECT * FROM orders ORDER BY id", self.name)):
            self.assertIn(row["code"].encode(), record.value())

    @slow
    def test_a_new_generated_column_brings_no_snapshot(self):
        self.sql(ORDERS + "CREATE TABLE other (id int PRIMARY KEY)")
        connector = self.streaming()
        # Snapshots are read in the order of the tables' names.
        self.sql("""BEGIN; ALTER TABLE orders ADD twice int GENERATED ALWAYS AS (id * 2) STORED;
            ALTER TABLE other ADD number serial; COMMIT""")
        connector.says("has read the snapshot of public.other", 30)
        self.assertNotIn("snapshot of public.orders", connector.output)


class Tables(test_capture.Capturing):
    def test_a_new_partition_gives_each_change_once_and_a_replaced_table_is_named(self):
        self.sql(ORDERS + """CREATE TABLE outbox (id int PRIMARY KEY, at date DEFAULT now()) PARTITION BY RANGE (id);
            CREATE TABLE outbox_1 PARTITION OF outbox FOR VALUES FROM (0) TO (10)""")
        connector = self.streaming({"table.include.list": "public.outbox_.*,public.orders"})
        self.changes(1, connector)
        self.stop(connector)
        self.sql("""CREATE TABLE outbox_2 PARTITION OF outbox FOR VALUES FROM (10) TO (20);
            INSERT INTO outbox VALUES (10), (11); DELETE FROM outbox WHERE id = 10;
            BEGIN; CREATE TABLE outbox_3 (LIKE outbox); INSERT INTO outbox_3 VALUES (20);
            ALTER TABLE outbox ATTACH PARTITION outbox_3 DEFAULT; COMMIT;
            DROP TABLE orders; CREATE TABLE orders (id int PRIMARY KEY)""")
        connector.start()
        self.assertEqual(self.changes(1, connector, "outbox_3"), [("r", {"id": 20, "at": None})])
        self.sql("ALTER TABLE outbox DETACH PARTITION outbox_2; INSERT INTO outbox_2 VALUES (12)")
        self.assertEqual([each and each[0] for each in self.changes(5, connector, "outbox_2")], ["c", "c", "d", None, "c"])
        connector.says("are copied: public.orders, public.outbox_3\n", 10)

    def test_inheriting_tables_are_captured_and_keyless_ones_are_listed(self):
        self.sql(ORDERS + """CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (orders); INSERT INTO heir VALUES (2, 'secret');
            CREATE TABLE log_a (n int); CREATE TABLE log_b (n int)""")
        connector = self.streaming({"table.include.list": "public.orders,public.log_.*", "column.exclude.list": "public.orders.note"})
        self.sql("INSERT INTO heir VALUES (3, 'secret'); UPDATE log_a SET n = 1")
        self.assertEqual(self.changes(2, connector, "heir"), [("r", {"id": 2}), ("c", {"id": 3})])
        self.assertIn("public.log_a, public.log_b", connector.output)

    def test_generated_columns_neither_merge_keys_nor_break_updates(self):
        self.sql("""CREATE TABLE orders (id int, twice int GENERATED ALWAYS AS (id * 2) STORED);
            ALTER TABLE orders REPLICA IDENTITY FULL; INSERT INTO orders VALUES (1);
            CREATE TABLE logins (tenant int, mail text, folded text GENERATED ALWAYS AS (lower(mail)) STORED,
                PRIMARY KEY (tenant, folded)); INSERT INTO logins VALUES (1, 'A')""")
        connector = self.streaming()
        self.sql("UPDATE orders SET id = 2; DELETE FROM logins")
        self.assertEqual(self.changes(2, connector), [("r", {"id": 1}), ("u", {"id": 2})])
        if int(self.sql("SHOW server_version_num")) < 180000:
            self.assertIn("public.logins has the generated column folded", connector.output)
            self.sql("ALTER TABLE orders REPLICA IDENTITY NOTHING")
        else:
            keys = [lab.payload(each.key()) for each in self.records(3, connector, "logins")]
            self.assertEqual(keys, [{"tenant": 1, "folded": "a"}] * 3)
            self.sql("ALTER TABLE orders ADD thrice int GENERATED ALWAYS AS (id * 3) VIRTUAL")
        connector.says("public.orders has been removed from the publication", 30)
        self.sql("UPDATE orders SET id = 3")

    @slow
    def test_a_keyless_table_stays_in_a_publication_of_insertions(self):
        self.sql(ORDERS)
        settings = {"skipped.operations": "u,d,t"}
        self.stop(self.streaming(settings))
        self.sql("ALTER PUBLICATION dbz_publication SET (publish = 'insert'); ALTER TABLE orders DROP CONSTRAINT orders_pkey")
        connector = self.streaming(settings)
        self.assertNotIn("removed", connector.output)
        self.sql("UPDATE orders SET note = 'b'; INSERT INTO orders VALUES (2)")
        self.assertEqual(self.changes(2, connector)[1], ("c", {"id": 2, "note": None}))

    def test_after_a_restore_of_the_cluster_the_advice_keeps_the_slots_changes(self):
        self.sql(ORDERS)
        connector = self.streaming()
        self.changes(1, connector)
        self.stop(connector)
        self.sql(f"""INSERT INTO orders VALUES (2); SELECT pg_replication_slot_advance('{self.name}', pg_current_wal_lsn());
            DELETE FROM orders WHERE id = 1""")
        connector.start()
        connector.says("Keep the slot", 30)
        self.assertEqual(connector.wait(), 1)
        self.assertEqual(self.start(None, "--reset").wait(), 0)
        self.assertEqual(self.changes(4, self.start())[1:], [("d", None), None, ("r", {"id": 2, "note": None})])


class Waits(test_capture.Capturing):
    def test_locked_tables_hold_up_neither_the_stream_nor_other_tables(self):
        self.sql(ORDERS + """CREATE TABLE held (id serial PRIMARY KEY); CREATE TABLE late (id int PRIMARY KEY);
            INSERT INTO late VALUES (1); CREATE TABLE other (LIKE late INCLUDING ALL); INSERT INTO other VALUES (1)""")
        connector = self.streaming({"table.include.list": "public.orders,public.held"})
        self.stop(connector)
        self.sql("INSERT INTO held VALUES (1); INSERT INTO orders VALUES (2)")
        commit = self.transaction("LOCK held, late")
        try:
            connector = self.streaming()
            self.changes(2, connector)
            self.changes(1, connector, "other")
        finally:
            commit()
        self.changes(1, connector, "late")

    def test_a_locked_table_holds_up_no_start_that_has_a_slot_but_no_position(self):
        self.sql(ORDERS + "CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (1)")
        settings = {"table.include.list": "public.orders"}
        self.stop(self.streaming(settings))
        self.assertEqual(self.start(settings, "--reset").wait(), 0)
        commit = self.transaction("LOCK late")
        try:
            connector = self.streaming()
            self.changes(2, connector)
        finally:
            commit()
        self.assertEqual(self.changes(1, connector, "late"), [("r", {"id": 1})])

    @slow
    def test_a_brokers_outage_does_not_hold_up_the_servers_shutdown(self):
        server = lab.Postgres(self)
        server.sql(f"CREATE DATABASE {self.name}")
        server.sql("CREATE TABLE orders (id int PRIMARY KEY)", self.name)
        connector = self.streaming(server=server)
        self.broker.process.send_signal(signal.SIGSTOP)
        try:
            # The first record waits for its topic.
            end = server.sql("INSERT INTO orders VALUES (1); SELECT pg_current_wal_lsn()", self.name)
            lab.until(lambda: server.sql(f"SELECT sent_lsn >= '{end}' FROM pg_stat_replication") == "t", "a sent change")
            start = time.monotonic()
            server.stop(signal.SIGINT)
            self.assertLess(time.monotonic() - start, 15)
        finally:
            self.broker.process.send_signal(signal.SIGCONT)
        server.start()
        self.assertEqual(self.changes(1, connector), [("c", {"id": 1})])


class Signals(test_capture.Capturing):
    def test_a_snapshot_is_read_in_chunks_with_its_filter_and_outlasts_a_stop(self):
        self.sql(SIGNALS + """CREATE TABLE orders (a text, b int, PRIMARY KEY (a, b));
            INSERT INTO orders SELECT 'it''s \\' || n % 2, n FROM generate_series(1, 9) n""")
        connector = self.streaming({"signal.data.collection": "public.signals", "table.include.list": "public.orders",
                                    "snapshot.mode": "no_data", "incremental.snapshot.chunk.size": "2"})
        tables = ["public.ord.*"]
        self.sql(order("pause-snapshot") + order("execute-snapshot", data_collections=tables, additional_condition="b <>")
                 + order("execute-snapshot", data_collections=tables,
                         additional_conditions=[{"data-collection": "public.orders", "filter": "b <> 5"}])
                 + order("unheard-of") + "INSERT INTO orders VALUES ('z', 5)")
        self.changes(1, connector)
        self.stop(connector)
        self.sql(order("resume-snapshot"))
        connector.start()
        connector.says("has read the snapshot", 30)
        values = [lab.payload(each.value()) for each in self.records(9, connector)[1:]]
        self.assertEqual([each["after"]["b"] for each in values], [2, 4, 6, 8, 1, 3, 7, 9])
        self.assertEqual({(each["op"], each["source"]["snapshot"]) for each in values}, {("r", "incremental")})
        for text in ["the snapshot of public.orders has failed", "unheard-of is not supported"]:
            self.assertIn(text, connector.output)

    @slow
    def test_a_snapshot_among_writes_ends_with_each_rows_last_state(self):
        self.sql(SIGNALS + "CREATE TABLE orders (id int PRIMARY KEY, n int); INSERT INTO orders SELECT generate_series(1, 500), 0")
        connector = self.streaming({"signal.data.collection": "public.signals", "snapshot.mode": "no_data",
                                    "incremental.snapshot.chunk.size": "10"})
        writes = "".join(f"UPDATE orders SET n = {n} WHERE id = {n * 7 % 500}; DELETE FROM orders WHERE id = {n * 13 % 500} AND id % 5 = 0;"
                         for n in range(300))
        self.sql(order("execute-snapshot", data_collections=["public.orders"]) + writes)
        connector.says("has read the snapshot", 60)
        self.sql("INSERT INTO orders VALUES (0, -1)")
        lab.until(lambda: self.changes(1, connector)[-1] == ("c", {"id": 0, "n": -1}), connector.tail)
        last = {each.key(): (lab.payload(each.value()) or {}).get("after") for each in self.records(1, connector)}
        self.assertCountEqual(filter(None, last.values()), self.server.rows("SELECT * FROM orders", self.name))

    @slow
    def test_a_late_table_of_signals_is_announced_and_a_parent_stands_for_its_partitions(self):
        self.sql("""CREATE TABLE sales (id int PRIMARY KEY) PARTITION BY RANGE (id);
            CREATE TABLE orders PARTITION OF sales DEFAULT; INSERT INTO sales VALUES (1), (2)""")
        connector = self.streaming({"signal.data.collection": "public.signals", "snapshot.mode": "no_data"})
        self.sql(SIGNALS)
        connector.says("insert again the signals", 30)
        self.sql(order("execute-snapshot", data_collections=["public.sales"],
                       additional_conditions=[{"data-collection": "public.sales", "filter": "id > 1"}]))
        self.assertEqual(self.changes(1, connector), [("r", {"id": 2})])

    def test_heartbeats_are_written_and_run_their_statement(self):
        self.sql(ORDERS)
        connector = self.streaming({"heartbeat.action.query": "UPDATE orders SET note = 'beat';"})
        beat = self.broker.reader(f"__debezium-heartbeat.{self.name}").at_least(2, connector)[0]
        self.assertEqual((lab.payload(beat.key()), list(lab.payload(beat.value()))), ({"serverName": self.name}, ["ts_ms"]))
        self.assertEqual(self.changes(2, connector)[1], ("u", {"id": 1, "note": "beat"}))

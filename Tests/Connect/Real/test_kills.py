"""pgbench runs through the source and the sink while gateway, broker and database are killed in turn.

A second run cuts the broker's power instead.

APUS_KILL_ROUNDS sets how often each is killed, and APUS_KILL_SEED the moments.
"""

import collections
import os
import random
import subprocess

from lab import PASSWORD, Broker, Disk, Gateway, Lab, Postgres, payload, until

TABLES = {"pgbench_accounts": "aid", "pgbench_tellers": "tid", "pgbench_branches": "bid", "pgbench_history": "id"}
ACCOUNTS = 2000
# Each change gives its row a new stamp, so a stamp names one change. A transaction updates three rows and adds one.
SETUP = f"""
    DELETE FROM pgbench_accounts WHERE aid > {ACCOUNTS};
    ALTER TABLE pgbench_history ADD id bigserial PRIMARY KEY;
    CREATE SEQUENCE stamps;
    CREATE TABLE made (name text, op text, stamp bigint);
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF TG_OP = 'DELETE' THEN INSERT INTO made VALUES (TG_TABLE_NAME, 'd', OLD.id); RETURN OLD; END IF;
        NEW.stamp = nextval('stamps');
        INSERT INTO made VALUES (TG_TABLE_NAME, CASE TG_OP WHEN 'INSERT' THEN 'c' ELSE 'u' END, NEW.stamp);
        RETURN NEW;
    END $$;
""" + "".join(
    f"ALTER TABLE {name} ADD stamp bigint; CREATE TRIGGER stamp BEFORE INSERT OR UPDATE OR DELETE ON {name} "
    "FOR EACH ROW EXECUTE FUNCTION stamp();"
    for name in TABLES
)
SCRIPT = f"""
\\set aid random(1, {ACCOUNTS})
\\set tid random(1, 10)
\\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (:tid, 1, :aid, :delta, CURRENT_TIMESTAMP);
DELETE FROM pgbench_history WHERE id = currval('pgbench_history_id_seq') - 20 AND :delta > 3000;
END;
"""


class Kills(Lab):
    def test_the_tables_end_equal_and_each_change_is_in_its_topic_once(self):
        self.run_rounds(None)

    def test_a_power_cut_of_the_broker_loses_and_repeats_no_change(self):
        self.run_rounds(Disk(self))

    def run_rounds(self, disk):
        chance = random.Random(int(os.environ.get("APUS_KILL_SEED", "1")))
        self.database = database = Postgres(self)
        database.tool("pgbench", "-iq", "-I", "dtGp", database.login())
        database.sql(SETUP + "CREATE DATABASE copy;")
        broker = Broker(self, "num.partitions=3", disk=disk)
        self.gateway = gateway = Gateway(self, broker)
        source = database.capture() | {"table.include.list": "public.pgbench_.*"}
        sink = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics.regex": r"shop\.public\..*",
                "connection.url": f"jdbc:postgresql://127.0.0.1:{database.port}/copy", "connection.username": "postgres",
                "connection.password": PASSWORD, "insert.mode": "upsert", "delete.enabled": "true",
                "primary.key.mode": "record_key", "schema.evolution": "basic"}
        for name, settings in (("shop", source), ("copy", sink)):
            status, body = gateway.call("PUT", f"/connectors/{name}/config", settings)
            self.assertEqual(status, 201, body)
        self.readers = {name: broker.reader(f"shop.public.{name}") for name in TABLES}
        self.readers["pgbench_accounts"].at_least(ACCOUNTS, gateway)
        self.script, self.bench = self.file(SCRIPT), None
        self.addCleanup(self.stop_pgbench)

        for _ in range(int(os.environ.get("APUS_KILL_ROUNDS", "1"))):
            for victim in (broker,) if disk else (gateway, broker, database):
                self.advance(chance.randrange(20, 200))
                if victim is not database:
                    # One transaction that spans several commits of the source.
                    database.sql("UPDATE pgbench_accounts SET abalance = abalance + 1")
                    self.advance(chance.randrange(0, 2))
                if disk:
                    broker.cut_power()
                victim.stop()
                victim.start()
        self.advance(20)
        self.stop_pgbench()

        until(self.are_equal, gateway.tail, 180)
        made = collections.Counter((row["name"], row["op"], row["stamp"]) for row in database.rows("TABLE made"))
        until(lambda: self.streamed().total() >= made.total(), gateway.tail)
        streamed = self.streamed()
        self.assertEqual((list(made - streamed)[:5], list(streamed - made)[:5]), ([], []), "missing and repeated")
        self.assertNotIn(PASSWORD, gateway.output)
        print(f"{made.total()} changes, each in its topic once")

    def advance(self, count):
        """Keeps pgbench running until so many more of its transactions have reached the log."""
        reader = self.readers["pgbench_branches"]
        wanted = len(reader.poll()) + count

        def has_arrived():
            if self.bench is None or self.bench.poll() is not None:
                command = [self.database.bin / "pgbench", "-n", "-c2", "-R200", "-T3600", "-f", self.script]
                quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
                self.bench = subprocess.Popen([*command, self.database.login()], **quiet)
            return len(reader.poll()) >= wanted

        until(has_arrived, self.gateway.tail, 180)

    def stop_pgbench(self):
        if self.bench:
            self.bench.kill()
            self.bench.wait()

    def are_equal(self):
        if self.database.sql("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'shop%'", "copy") != "4":
            return False
        return all(
            self.database.rows(f"SELECT * FROM {name} ORDER BY {key}")
            == self.database.rows(f"SELECT * FROM shop_public_{name} ORDER BY {key}", "copy")
            for name, key in TABLES.items()
        )

    def streamed(self):
        changes = collections.Counter()
        for name, reader in self.readers.items():
            for value in (payload(record.value()) for record in reader.poll()):
                if value and value["op"] != "r":
                    changes[name, value["op"], value["after"]["stamp"] if value["after"] else value["before"]["id"]] += 1
        return changes

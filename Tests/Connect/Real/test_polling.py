"""The polling source beside open transactions, and its values in a copy. `test_tables.py` has its settings and schemas."""

from lab import (
    PASSWORD,
    PLAIN_JSON,
    Broker,
    Gateway,
    Lab,
    Postgres,
    Session,
    payload,
    until,
)

SOURCE = "io.confluent.connect.jdbc.JdbcSourceConnector"
MODES = ["incrementing", "timestamp", "timestamp+incrementing"]


class Polling(Lab):
    @classmethod
    def setUpClass(cls):
        lab = Lab()
        cls.addClassCleanup(lab.doCleanups)
        cls.postgres, cls.broker = Postgres(lab, "--max_prepared_transactions=2"), Broker(lab)
        cls.gateway = Gateway(lab, cls.broker)
        cls.postgres.sql(f"CREATE ROLE reader LOGIN PASSWORD '{PASSWORD}'; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader")

    def setUp(self):
        self.broker.lab = self

    def put(self, name, settings, port=None):
        url = f"jdbc:postgresql://127.0.0.1:{port or self.postgres.port}/postgres"
        common = {"connection.url": url, "connection.user": "postgres", "connection.password": PASSWORD}
        status, body = self.gateway.call("PUT", f"/connectors/{name}/config", common | settings)
        self.assertEqual(status, 201, body)
        self.addCleanup(self.gateway.call, "DELETE", f"/connectors/{name}")

    def poll(self, name, table, mode, more=None, port=None):
        chosen = {"table.whitelist": table, "topic.prefix": name + "."}
        self.put(name, {"connector.class": SOURCE, "mode": mode, "poll.interval.ms": "100", "timestamp.column.name": "at",
                        "incrementing.column.name": "id", **PLAIN_JSON, **chosen, **(more or {})}, port)
        return self.broker.reader(f"{name}.{table}")

    def arrive(self, readers, ids):
        for reader in readers:
            found = [payload(record.value())["id"] for record in reader.at_least(len(ids), self.gateway)]
            self.assertEqual(sorted(found), ids, reader.topic)

    def polls_pass(self, server, count):
        """Returns once each of so many sources has ended a poll that began after its newest row was two seconds old."""
        since = server.sql("SELECT now() + interval '2 s'")
        query = f"SELECT pid FROM pg_stat_activity WHERE application_name = 'Apus' AND query = 'COMMIT' AND query_start > '{since}'"
        seen = set()
        until(lambda: seen.update(server.sql(query).split()) or len(seen) >= count, self.gateway.tail)

    def test_a_row_that_commits_late_is_read_in_each_mode_and_by_each_role(self):
        self.postgres.sql("CREATE TABLE t (id serial PRIMARY KEY, at timestamptz(0) NOT NULL DEFAULT now()); INSERT INTO t DEFAULT VALUES")
        readers = [self.poll(f"{user}{number}", "t", mode, {"connection.user": user})
                   for user in ("postgres", "reader") for number, mode in enumerate(MODES)]
        query = {"table.whitelist": "", "query": "SELECT * FROM t", "topic.prefix": "query.t", "connection.user": "reader"}
        readers.append(self.poll("query", "t", "incrementing", query))
        self.arrive(readers, [1])
        # One has written its row, one has only its time and its number, and one is prepared.
        written, drawn, prepared = (Session(self, self.postgres) for _ in range(3))
        prepared.run("BEGIN; INSERT INTO t DEFAULT VALUES; PREPARE TRANSACTION 'p'")
        drawn.run("BEGIN; SELECT nextval('t_id_seq')")
        written.run("BEGIN; INSERT INTO t DEFAULT VALUES")
        self.postgres.sql("INSERT INTO t DEFAULT VALUES")
        for session, end in ((written, "COMMIT"), (drawn, "INSERT INTO t VALUES (3); COMMIT"), (prepared, "COMMIT PREPARED 'p'")):
            self.polls_pass(self.postgres, len(readers))
            session.run(end)
        self.arrive(readers, [1, 2, 3, 4, 5])

    def test_a_standby_waits_for_a_transaction_that_has_written(self):
        self.postgres.sql("CREATE TABLE s (id serial PRIMARY KEY); INSERT INTO s DEFAULT VALUES")
        standby = Postgres(self, "--max_prepared_transactions=2", primary=self.postgres)
        readers = [self.poll("standby", "s", "incrementing", port=standby.port)]
        self.arrive(readers, [1])
        late = Session(self, self.postgres)
        late.run("BEGIN; INSERT INTO s DEFAULT VALUES")
        self.postgres.sql("INSERT INTO s DEFAULT VALUES")
        self.polls_pass(standby, 1)
        late.run("COMMIT")
        self.arrive(readers, [1, 2, 3])

    def test_a_copy_has_the_same_times_and_an_amount_that_a_double_would_change_is_refused(self):
        self.postgres.sql("""
            CREATE TABLE a (id serial PRIMARY KEY, at timestamp, zoned timestamptz, t time, tz timetz, ms timestamp(3), m money);
            INSERT INTO a VALUES
                (1, '2020-01-02 03:04:05.123456', '2020-01-02 03:04:05.000001+05:30', '23:59:59.999999', '01:02:03.5+03', '1970-01-01 00:00:01.5', 12.34),
                (2, '4713-01-01 BC', '0001-12-31 BC', '24:00', '01:02:03-03:30', NULL, NULL),
                (3, '294276-12-31 23:59:59.999999', '-infinity', NULL, '00:00+00', NULL, NULL),
                (4, NULL, NULL, NULL, NULL, NULL, 92233720368547758.07), (5, NULL, NULL, NULL, NULL, 'infinity', NULL)""")
        schemas = {"value.converter": PLAIN_JSON["value.converter"], "value.converter.schemas.enable": "true"}
        reader = self.poll("times", "a", "incrementing", {**schemas, "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "bad"})
        cut = self.poll("cut", "a", "incrementing", {"timestamp.granularity": "connect_logical", "errors.tolerance": "all"})
        self.put("copy", {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": "times.a",
                          "table.name.format": "b", "auto.create": "true", **schemas})
        self.assertEqual(payload(reader.at_least(3, self.gateway)[0].value()), {
            "id": 1, "at": "2020-01-02T03:04:05.123456Z", "zoned": "2020-01-01T21:34:05.000001Z", "t": "23:59:59.999999Z",
            "tz": "01:02:03.5+03:00", "ms": 1500, "m": 12.34})
        self.assertEqual(payload(cut.at_least(1, self.gateway)[0].value())["at"], 1577934245123)
        reasons = [dict(letter.headers())["__connect.errors.exception.message"] for letter in self.broker.reader("bad").at_least(2)]
        self.assertEqual([reason.split()[2] for reason in reasons], [b"m", b"ms"])
        until(lambda: self.postgres.sql("SELECT to_regclass('b')") and self.postgres.sql("SELECT count(*) FROM b") == "3", self.gateway.tail)
        source, copy = (self.postgres.rows(f"SELECT id, at, zoned, t, tz, ms FROM {name} WHERE id < 4 ORDER BY id") for name in "ab")
        self.assertEqual(copy, source)

"""Kafka Connect's routes in gatewayd, with the file connectors."""

import base64
import http.client
import json
import os
import signal
import subprocess

from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)
from lab import (
    BIN,
    DEBEZIUM,
    PASSWORD,
    Broker,
    Gateway,
    Lab,
    Postgres,
    Process,
    call,
    free_port,
    until,
)

STRING = "org.apache.kafka.connect.storage.StringConverter"
SOURCE = "org.apache.kafka.connect.file.FileStreamSourceConnector"
QUICK = "group.initial.rebalance.delay.ms=0"


class Routes(Lab):
    def start(self, *settings, **options):
        self.files = self.folder()
        self.broker = Broker(self, QUICK)
        self.gateway = self.another(*settings, **options)

    def another(self, *settings, **options):
        own = [f"connect.file.dirs={self.files}", f"connect.value.converter={STRING}"]
        return Gateway(self, self.broker, *own, *settings, **options)

    def source(self, **more):
        return {"connector.class": SOURCE, "file": str(self.files / "in"), "topic": "lines", **more}

    def sink(self, **more):
        return {"connector.class": "FileStreamSink", "file": str(self.files / "out"), "topics": "lines", **more}

    def append(self, *lines):
        with (self.files / "in").open("a") as file:
            file.writelines(f"{line}\n" for line in lines)

    def written(self, *lines):
        path = self.files / "out"
        until(lambda: path.exists() and path.read_text().split() == list(lines), self.gateway.tail)

    def ask(self, status, request, body=None, **options):
        found, answer = self.gateway.call(*request.split(), body, **options)
        self.assertEqual(found, status, f"{request}: {answer}")
        if status >= 400:
            self.assertEqual(answer["error_code"], status)
        return answer

    def status(self, name):
        return self.ask(200, f"GET /connectors/{name}/status")

    def reaches(self, name, state):
        until(lambda: self.status(name)["connector"]["state"] == state, lambda: self.status(name))
        return self.status(name)

    def offsets(self, name):
        return self.ask(200, f"GET /connectors/{name}/offsets")["offsets"]

    def test_a_connector_is_created_paused_changed_and_deleted(self):
        self.start()
        self.assertEqual(self.ask(200, "GET /")["version"], "4.3.1")
        self.assertEqual(self.ask(200, "GET /health")["status"], "healthy")
        self.append("a", "b")
        info = self.ask(201, "POST /connectors/", {"name": "in", "config": self.source()})
        self.assertEqual((info["type"], info["config"]), ("source", self.source(name="in")))
        self.assertEqual(self.status("in")["tasks"][0]["id"], 0)
        self.ask(201, "PUT /connectors/my%20sink/config", self.sink())
        self.written("a", "b")
        self.reaches("my%20sink", "RUNNING")
        self.assertEqual(self.ask(200, "GET /connectors"), ["in", "my sink"])
        both = self.ask(200, "GET /connectors?expand=status&expand=info")["in"]
        self.assertEqual(both["info"], self.ask(200, "GET /connectors/in"))
        self.assertTrue(both["status"]["connector"]["worker_id"].endswith(f":{self.gateway.port}"))
        self.assertEqual(self.ask(200, "GET /connectors/in/tasks")[0]["id"], {"connector": "in", "task": 0})
        self.assertEqual(self.ask(200, "GET /connectors/in/topics"), {"in": {"topics": ["lines"]}})
        self.assertIn("apus_connect_connectors{state=\"running\"} 2", self.ask(200, "GET /metrics"))

        self.ask(202, "PUT /connectors/in/pause")
        self.assertEqual(self.reaches("in", "PAUSED")["tasks"][0]["state"], "PAUSED")
        self.ask(202, "PUT /connectors/in/topics/reset")
        self.assertEqual(self.ask(200, "GET /connectors/in/topics")["in"]["topics"], [])
        self.append("c")
        patched = self.ask(200, "PATCH /connectors/in/config", {"batch.size": 5, "absent": None})
        self.assertEqual(patched["config"], self.source(name="in") | {"batch.size": "5"})
        self.assertEqual(self.status("in")["connector"]["state"], "PAUSED")
        self.assertEqual(self.offsets("in")[0]["offset"]["position"], 4)
        self.ask(202, "PUT /connectors/in/resume")
        self.written("a", "b", "c")
        self.assertEqual(self.ask(200, "GET /connectors/in/topics")["in"]["topics"], ["lines"])
        self.ask(204, "DELETE /connectors/in")
        self.assertEqual(self.ask(200, "GET /connectors"), ["my sink"])
        until(lambda: "apus_connect_records_total 6" in self.ask(200, "GET /metrics"), "the records of both")
        self.assertEqual(self.gateway.stop(signal.SIGTERM), 0)

    def test_wrong_requests_change_nothing(self):
        self.start("connect.max.connectors=1")
        self.ask(201, "POST /connectors", {"name": "in", "config": self.source(), "initial_state": "STOPPED"})
        (self.files / "link").symlink_to(self.file("outside"))
        for status, request, body, words in [
            (409, "POST /connectors", {"name": "in", "config": self.source()}, "already exists"),
            (400, "POST /connectors", {"name": "more", "config": self.source()}, "connect.max.connectors"),
            (400, "POST /connectors", {"name": "x", "config": {}, "initial_state": "ON"}, "initial_state"),
            (400, "POST /connectors", self.source(), "config"),
            (400, "POST /connectors", b"{", "body"),
            (413, "POST /connectors", b" " * (2 << 20), "1048576"),
            (400, "PUT /connectors/in/config", self.source(name="other"), "name"),
            (400, "PUT /connectors/in/config", self.source(topc="x"), "did you mean topic"),
            (400, "PUT /connectors/in/config", self.source(file=str(self.files / "link")), "connect.file.dirs"),
            (400, "PUT /connectors/in/config", self.source(topic="${env:HOME}"), "connect.variables"),
            (400, "PUT /connectors/in/config", self.sink(topics="_schemas"), "Apus's own"),
            (400, "PUT /connectors/in/config", self.sink(topics="_apus-sql-catalog"), "Apus's own"),
            (400, "PUT /connectors/in/config", self.sink(topics="_apus-connect-secrets"), "Apus's own"),
            (400, "PATCH /connectors/in/offsets", {"offsets": []}, "offsets"),
            (400, "PATCH /connectors/in/offsets", {"offsets": [{"partition": {}, "offset": {}}]}, "filename"),
            (404, "PATCH /connectors/none/config", {}, "not found"),
            (404, "PUT /connectors/none/pause", None, "not found"),
            (404, "DELETE /connectors/none", None, "not found"),
            (404, "GET /connectors/in/tasks/0/status", None, "no task"),
            (404, "GET /connector-plugins/None/config", None, "no plugin"),
            (405, "GET /connectors/in/pause", None, "405"),
        ]:
            with self.subTest(request=request, words=words):
                self.assertIn(words, self.ask(status, request, body)["message"])
        for status, header in [(403, {"Origin": "http://example.com"}), (403, {"Host": "example.com"}),
                               (415, {"Content-Type": "text/plain"})]:
            self.ask(status, "PUT /connectors/in/config", self.source(topic="other"), headers=header)
        self.assertEqual(self.ask(200, "GET /connectors/in/config"), self.source(name="in"))
        # Transforms can change a source's topic, so each record is checked.
        self.append("a")
        self.ask(200, "PATCH /connectors/in/config", {"topic": "_schemas"})
        self.ask(202, "PUT /connectors/in/resume")
        self.assertIn("Apus's own", self.reaches("in", "FAILED")["tasks"][0]["trace"])

        plugins = self.ask(200, "GET /connector-plugins?connectorsOnly=false")
        self.assertIn((SOURCE, "source"), [(each["class"], each["type"]) for each in plugins])
        for each in plugins:
            self.ask(200, f"GET /connector-plugins/{each['class']}/config")
        for each in self.ask(200, "GET /connector-plugins"):
            path = f"PUT /connector-plugins/{each['class']}/config/validate"
            result = self.ask(200, path, {"connector.class": each["class"], "unheard.of": "1"})
            wrong = {one["definition"]["name"] for one in result["configs"] if one["value"]["errors"]}
            self.assertIn("name", wrong)
            # Debezium ignores it, so for change capture it is a warning.
            self.assertEqual("unheard.of" in wrong, each["class"] != DEBEZIUM)
        for body in (self.source(name="x"), json.dumps(self.source(name="x"))):
            result = self.ask(200, "PUT /connector-plugins/FileStreamSource/config/validate", body)
            self.assertEqual(result["error_count"], 0)

    def test_a_failed_sink_goes_on_from_offsets_that_are_set(self):
        self.start()
        self.broker.produce("lines", [(None, 1), (None, b"{"), (None, 3)])
        converter = {"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
        self.ask(201, "PUT /connectors/out/config", self.sink(**converter))
        self.assertIn("offset 1", self.reaches("out", "FAILED")["tasks"][0]["trace"])
        restarted = self.ask(202, "POST /connectors/out/restart?includeTasks=true&onlyFailed=true")
        self.assertEqual(restarted["tasks"][0]["state"], "RESTARTING")
        self.ask(400, "DELETE /connectors/out/offsets")
        self.ask(204, "PUT /connectors/out/stop")

        def at(offset):
            return [{"partition": {"kafka_topic": "lines", "kafka_partition": 0}, "offset": {"kafka_offset": offset}}]

        self.assertIn("from 0 to 3", self.ask(400, "PATCH /connectors/out/offsets", {"offsets": at(4)})["message"])
        self.assertEqual(self.offsets("out"), at(1))
        self.ask(200, "PATCH /connectors/out/offsets", {"offsets": at(2)})
        self.assertEqual(self.status("out")["tasks"], [])
        self.ask(202, "PUT /connectors/out/resume")
        self.written("1", "3")
        self.ask(204, "PUT /connectors/out/stop")
        self.ask(200, "DELETE /connectors/out/offsets")
        self.assertEqual(self.offsets("out"), [])
        self.ask(202, "PUT /connectors/out/resume")
        self.written("1", "3", "1")

    def test_two_gateways_share_connectors_and_one_takes_over(self):
        self.start()
        second = self.another()
        self.append("a")
        self.ask(201, "PUT /connectors/in/config", self.source())
        self.assertEqual(second.call("GET", "/connectors"), (200, ["in"]))
        lines = self.broker.reader("lines")
        lines.at_least(1, self.gateway)
        until(lambda: "stands by" in self.gateway.output + second.output, second.tail)
        owner = self.reaches("in", "RUNNING")["connector"]["worker_id"]
        if owner.endswith(f":{self.gateway.port}"):
            self.gateway, second = second, self.gateway
        self.assertEqual(second.stop(signal.SIGTERM), 0)
        self.append("b")
        lines.at_least(2, self.gateway)
        self.assertTrue(self.reaches("in", "RUNNING")["connector"]["worker_id"].endswith(f":{self.gateway.port}"))
        self.ask(204, "PUT /connectors/in/stop")
        self.ask(200, "DELETE /connectors/in/offsets")
        self.assertEqual(self.offsets("in"), [])
        self.ask(202, "PUT /connectors/in/resume")
        self.assertEqual([record.value() for record in lines.at_least(4)], [b"a", b"b", b"a", b"b"])

    def test_secrets_are_in_no_response_no_log_and_not_in_the_catalog(self):
        records = free_port()
        self.start(f"records.listeners=http://127.0.0.1:{records}", "connect.variables=TOPIC",
                   env=os.environ | {"TOPIC": "lines"})
        name = "confluent.topic.sasl.jaas.config"
        settings = self.source(**{name: PASSWORD, "topic": "${env:TOPIC}", "name": "in",
                                  "confluent.topic.url": f"http://ada:{PASSWORD}@localhost"})
        self.append("a")
        seen = [self.ask(201, "PUT /connectors/in/config", settings)]
        self.broker.reader("lines").at_least(1, self.gateway)
        shown = self.ask(200, "GET /connectors/in/config")
        self.assertEqual((shown[name], shown["topic"]), ("******", "${env:TOPIC}"))
        validate = "PUT /connector-plugins/FileStreamSource/config/validate"
        self.assertEqual(self.ask(200, validate, shown)["error_count"], 0)
        moved = shown | {"confluent.topic.host": "localhost"}
        self.assertEqual(self.ask(200, validate, moved)["error_count"], 1)
        seen += [self.ask(400, "PUT /connectors/in/config", moved), self.ask(200, "PUT /connectors/in/config", shown),
                 self.ask(200, validate, settings | {"my.password": PASSWORD}),
                 self.ask(400, "PUT /connectors/in/config", f'{{"{name}": {PASSWORD}}}'.encode())]
        # Only the last of these adds an entry to the catalog, which restarts the connector.
        self.ask(200, "PUT /connectors/in/config", dict(reversed(settings.items())))
        self.ask(200, "PATCH /connectors/in/config", {name: PASSWORD, "absent": None})
        self.ask(200, "PUT /connectors/in/config", shown | {"batch.size": 5})
        entries = [json.loads(record.value()) for record in self.broker.reader("_apus-connect-catalog").at_least(2)]
        self.assertEqual([entry["connector"]["config"].get("batch.size") for entry in entries], [None, "5"])
        seen += [self.ask(200, f"GET /connectors{rest}") for rest in ("/in", "/in/tasks", "?expand=info&expand=status")]
        self.assertNotIn(PASSWORD, json.dumps(seen + entries) + self.gateway.output)
        kept = [record.value() for record in self.broker.reader("_apus-connect-secrets").at_least(3)]
        self.assertEqual([value and json.loads(value)[name] for value in kept], [PASSWORD, PASSWORD, None])
        for path in ("records", "partitions/0/records?offset=0"):
            self.assertEqual(call(records, "GET", f"/topics/_apus-connect-secrets/{path}")[0], 403)
        self.assertEqual(call(records, "POST", "/topics/_apus-connect-catalog", {"records": []})[0], 403)

    def test_a_name_that_is_given_twice_is_refused(self):
        records, sql = free_port(), free_port()
        self.start(f"records.listeners=http://127.0.0.1:{records}", f"sql.listeners=http://127.0.0.1:{sql}")
        twice = json.dumps(self.source())[:-1] + ', "topic": "other"}'
        validate = "PUT /connector-plugins/FileStreamSource/config/validate"
        cluster = self.ask(200, "GET /")["kafka_cluster_id"]
        v2 = {"Content-Type": "application/vnd.kafka.json.v2+json"}
        for port, request, body, headers in [
            (self.gateway.port, "POST /connectors", f'{{"name": "in", "config": {twice}}}', {}),
            (self.gateway.port, "PUT /connectors/in/config", twice, {}),
            (self.gateway.port, validate, json.dumps(twice), {}),
            (records, "POST /topics/keys", '{"records": [{"key": "a", "key": "b", "value": 1}]}', v2),
            (records, f"POST /v3/clusters/{cluster}/topics/keys/records", '{"value": null, "value": null}', {}),
            (sql, "POST /ksql", '{"ksql": "SHOW STREAMS;", "ksql": "SHOW TABLES;"}', {}),
            (int(self.gateway.registry.rpartition(":")[2]), "PUT /config",
             '{"compatibility": "FULL", "compatibility": "NONE"}', {}),
        ]:
            with self.subTest(request):
                status, answer = call(port, *request.split(), body.encode(), headers)
                self.assertTrue(status == 400 and "same name" in answer["message"], answer)

    def test_sql_neither_reads_the_secrets_nor_changes_the_connectors_topics(self):
        port = free_port()
        self.start(f"sql.listeners=http://127.0.0.1:{port}", "connect.catalog=own")
        self.ask(201, "PUT /connectors/in/config", self.source(**{"confluent.topic.password": PASSWORD}))

        def stream(name, topic, more=""):
            return f"CREATE STREAM {name} (v STRING) WITH (kafka_topic='{topic}', value_format='KAFKA'{more});"

        # `apus sql` acts with its user's own login, so it may declare this.
        self.assertEqual(self.broker.apus("sql", stream("declared", "own-secrets")).returncode, 0)
        for status, path, text in [
            (403, "query", "PRINT 'own-secrets' FROM BEGINNING LIMIT 1;"),
            (403, "query", "SELECT * FROM declared;"),
            (403, "ksql", "CREATE STREAM copied AS SELECT * FROM declared;"),
            (403, "ksql", stream("secrets", "own-secrets")),
            (403, "ksql", stream("planted", "_apus-connect-x-position", ", partitions=1")),
            (200, "ksql", stream("entries", "own-catalog")),
            (403, "ksql", "INSERT INTO entries VALUES ('x');"),
            (403, "ksql", "CREATE STREAM copied WITH (kafka_topic='own-status') AS SELECT * FROM entries;"),
            (403, "ksql", "DROP STREAM entries DELETE TOPIC;"),
            (200, "ksql", "DROP STREAM entries; DROP STREAM declared;"),
        ]:
            with self.subTest(text):
                found, answer = call(port, "POST", f"/{path}", {"ksql": text})
                self.assertEqual(found, status, answer)

    def test_deleted_topics_and_a_shared_name_are_told(self):
        self.start("connect.worker.id=same")
        self.append("a")
        self.ask(201, "PUT /connectors/in/config", self.source())
        stopped = {"config": self.sink(**{"confluent.topic.password": PASSWORD}), "initial_state": "STOPPED"}
        self.ask(201, "POST /connectors", {"name": "out", **stopped})
        until(lambda: self.status("in")["tasks"][0].get("records"), self.gateway.tail)
        self.broker.apus("topics", "delete", "_apus-connect-secrets", "_apus-connect-in-position")
        self.ask(204, "DELETE /connectors/out")
        self.assertNotIn("-secrets", self.broker.apus("topics", "list").stdout)
        self.append("b")
        until(lambda: "begins again" in str(self.status("in")), self.gateway.tail, 20)
        second = self.another("connect.worker.id=same")
        until(lambda: self.status("in") and "also runs connectors as same" in self.gateway.output, second.tail, 20)
        self.broker.apus("topics", "delete", "_apus-connect-catalog")
        until(lambda: "apus_connect_up 0" in self.ask(200, "GET /metrics"), self.gateway.tail, 20)
        self.ask(201, "PUT /connectors/in/config", self.source())
        until(lambda: "apus_connect_up 1" in self.ask(200, "GET /metrics"), self.gateway.tail)

    def test_a_capture_borrows_no_password_and_tells_of_the_slot_that_it_leaves(self):
        database = Postgres(self)
        database.sql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)")
        self.start(env=os.environ | {"PGPASSWORD": PASSWORD})
        settings = {name: value for name, value in database.capture().items() if name != "database.password"}
        self.ask(201, "PUT /connectors/shop/config", settings)
        self.assertIn("password", until(lambda: self.status("shop")["tasks"][0].get("trace"), self.gateway.tail))
        self.ask(200, "PATCH /connectors/shop/config", {"database.password": PASSWORD})
        self.broker.reader("shop.public.orders").at_least(1, self.gateway)
        moved = self.ask(400, "PATCH /connectors/shop/config", {"database.hostname": "localhost"})
        self.assertIn("database.hostname has changed", moved["message"])
        connection = http.client.HTTPConnection("127.0.0.1", self.gateway.port, timeout=60)
        self.addCleanup(connection.close)
        connection.request("DELETE", "/connectors/shop")
        self.assertRegex(connection.getresponse().headers["Warning"], '^299 - ".*slot.*"$')
        self.gateway.says("the connector shop is deleted; ")
        self.assertNotIn(PASSWORD, self.gateway.output)

    def test_looking_needs_describe_and_changing_needs_alter(self):
        users = " ".join(f'user_{name}="{name}"' for name in ("gateway", "ada", "bob", "eve"))
        self.files, self.broker = self.folder(), Broker(
            self, "sasl.enabled.mechanisms=PLAIN", "security.inter.broker.protocol=SASL_PLAINTEXT",
            "sasl.mechanism.inter.broker.protocol=PLAIN", "super.users=User:gateway",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            f"listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required {users};",
            protocol="SASL_PLAINTEXT")
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "gateway",
                 "sasl.password": "gateway"}
        admin = AdminClient({"bootstrap.servers": self.broker.address, **login})
        rules = [AclBinding(ResourceType.BROKER, "kafka-cluster", ResourcePatternType.LITERAL, f"User:{name}", "*",
                            operation, AclPermissionType.ALLOW)
                 for name, operation in (("ada", AclOperation.ALTER), ("bob", AclOperation.DESCRIBE))]
        for result in admin.create_acls(rules).values():
            result.result()
        own = [f"kafkastore.{key}={value}" for key, value in login.items()]
        with self.assertRaisesRegex(AssertionError, "connectors run as the gateway"):
            self.another(*own)
        self.gateway = self.another(*own, "authentication.method=BASIC")

        def user(name):
            return {"Authorization": "Basic " + base64.b64encode(f"{name}:{name}".encode()).decode()}

        registry = int(self.gateway.registry.rpartition(":")[2])
        token = {"Authorization": "Bearer " + call(registry, "POST", "/apus/token", headers=user("ada"))[1]["token"]}
        for headers, looking, changing in [({}, 401, 401), (user("nobody"), 401, 401), (user("eve"), 403, 403),
                                           (user("bob"), 200, 403), (token, 403, 403), (user("ada"), 200, 201)]:
            self.ask(looking, "GET /connectors?expand=status&expand=info", headers=headers)
            self.ask(changing, "PUT /connectors/in/config", self.source(), headers=headers)
            self.ask(200 if changing == 201 else changing, "PUT /connector-plugins/FileStreamSource/config/validate",
                     self.source(), headers=headers)
        self.ask(200, "GET /health")

    def test_a_container_takes_the_variables_of_confluent_and_debezium(self):
        self.files, self.broker, port = self.folder(), Broker(self, QUICK), free_port()
        shared = {"CONNECT_FILE_DIRS": str(self.files), "CONNECT_LISTENERS": f"http://127.0.0.1:{port}",
                  "CONNECT_PLUGIN_PATH": "/usr/share/java", "CONNECT_KEY_CONVERTER_SCHEMAS_ENABLE": "false",
                  "CONNECT_VALUE_CONVERTER_SCHEMAS_ENABLE": "false", "CONNECT_OFFSET_FLUSH_INTERVAL_MS": "10000",
                  "CONNECT_PRODUCER_INTERCEPTOR_CLASSES": "a.B", "CONNECT_LOG4J_LOGGERS": "org.reflections=ERROR"}
        worker = {"BOOTSTRAP_SERVERS": self.broker.address, "GROUP_ID": "one", "CONFIG_STORAGE_TOPIC": "configs",
                  "OFFSET_STORAGE_TOPIC": "offsets", "KEY_CONVERTER": STRING, "VALUE_CONVERTER": STRING}
        confluent = {f"CONNECT_{name}": value for name, value in worker.items()}
        command = [BIN / "gatewayd", "--container"]
        for variables, status in [(confluent, 201), (worker, 200)]:
            self.gateway = Process(self, command, ready="ready connect=", env=shared | variables)
            self.assertEqual(call(port, "PUT", "/connectors/in/config", self.source(topic=f"t{status}"))[0], status)
            self.assertNotRegex(self.gateway.output, "ignored|converter of their own")
            self.gateway.stop(signal.SIGTERM)
        self.broker.reader("_apus-connect_one-catalog").at_least(2)
        lines = [f"{name.lower().replace('_', '.')}={value}" for name, value in worker.items()]
        embedded = {f"KSQL_{name}": value for name, value in (shared | confluent).items()}
        embedded |= {"KSQL_BOOTSTRAP_SERVERS": self.broker.address, "KSQL_LISTENERS": "http://127.0.0.1:0"}
        embedded["APUS_GATEWAY_CONNECT_LISTENERS"] = shared["CONNECT_LISTENERS"]
        for words, variables in [([self.file("\n".join(lines))], shared), ([], embedded)]:
            self.gateway = Process(self, command + words, ready="ready ", env=variables)
            self.assertEqual(call(port, "GET", "/connectors"), (200, ["in"]))
            self.gateway.stop()
        for name, value in [("REST_EXTENSION_CLASSES", "a.Login"), ("PRODUCER_SASL_JAAS_CONFIG", PASSWORD)]:
            refused = Process(self, command, env=shared | confluent | {f"CONNECT_{name}": value})
            self.assertEqual(refused.wait(), 1)
            self.assertIn(f"CONNECT_{name}", refused.output)
            self.assertNotIn(PASSWORD, refused.output)

    def test_apus_dev_names_the_routes_and_encrypts_secrets(self):
        folder = self.folder()
        script = 'echo "at $CONNECT_URL." && read -r _ && "$0" consume _apus-connect-secrets'
        dev = Process(self, [BIN / "apus", "dev", "--connect", "sh", "-c", script, BIN / "apus"],
                      ready="at http://127.0.0.1:", stdin=subprocess.PIPE,
                      env=os.environ | {"APUS_GATEWAY_CONNECT_FILE_DIRS": str(folder)})
        connection = http.client.HTTPConnection(dev.output.split("//")[1].split(".\n")[0], timeout=60)
        self.addCleanup(connection.close)
        settings = {"connector.class": SOURCE, "file": str(folder / "in"), "topic": "lines"}
        connection.request("PUT", "/connectors/a%2Fb/config", json.dumps(settings | {"confluent.topic.password": PASSWORD}))
        response = connection.getresponse()
        self.assertEqual((response.status, response.headers["Location"]), (201, "/connectors/a%2Fb"))
        dev.process.communicate(b"\n")
        self.assertEqual(dev.wait(), 0)
        self.assertIn("aes-256-gcm:", dev.output)

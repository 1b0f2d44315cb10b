"""ksqlDB's statements about connectors, through the gateway and through `apus sql`."""

import base64
import json
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from lab import PASSWORD, Broker, Gateway, Lab, call, free_port, until

SOURCE = "org.apache.kafka.connect.file.FileStreamSourceConnector"
SINK = "org.apache.kafka.connect.file.FileStreamSinkConnector"
CREATE = f"CREATE SINK CONNECTOR `a/b c` WITH ('connector.class'='x.Y', 'db.password'='{PASSWORD}');"


def basic(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{user}-word".encode()).decode()}


class SQLGateway(Gateway):
    def __init__(self, lab, broker, *settings):
        self.sql = free_port()
        super().__init__(lab, broker, f"sql.listeners=http://127.0.0.1:{self.sql}", *settings)
        until(lambda: "apus_sql_up 1" in call(self.sql, "GET", "/metrics")[1], self.tail)

    def send(self, text, headers=None, path="/ksql"):
        return call(self.sql, "POST", path, {"ksql": text}, headers)

    def ask(self, text, headers=None):
        status, entities = self.send(text, headers)
        assert status == 200, entities
        return entities[-1]


class Worker(BaseHTTPRequestHandler):
    """Stands for a Java worker without logins, which repeats secrets. Its server keeps what was asked."""

    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.asked.append((self.command, self.path, self.headers.get("Authorization"), body))
        info = {"name": "a/b c", "type": "sink", "config": {"connector.class": "x.Y", "db.password": PASSWORD}}
        task = {"id": 0, "state": "FAILED", "worker_id": "w:1", "trace": f"cannot log in with {PASSWORD}"}
        state = {"connector": {"state": "RUNNING", "worker_id": "w:1"}, "tasks": [task], "type": "sink"}
        status, value = {
            "GET /connectors": (200, ["a/b c"]),
            "GET /connectors?expand=info&expand=status": (200, {"a/b c": {"info": info, "status": state}}),
            "POST /connectors": (400, {"message": f"Invalid value {PASSWORD}"}) if b"bad" in body else (201, info),
            "GET /": (200, {"commit": "0123abcd"}),
            "GET /connectors/a%2Fb%20c/config": (200, info["config"] | {"pin": "4711"}),
            "PATCH /connectors/a%2Fb%20c/config": (400, {"message": f"Invalid value {PASSWORD}"}),
            "DELETE /connectors/a%2Fb%20c": (200, None),
        }.get(f"{self.command} {self.path}", (404, {"error_code": 404, "message": "HTTP 404 Not Found"}))
        self.send_response(status)
        self.send_header("Warning", r'299 - "the slot \"s\" stays"')
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())

    do_GET = do_POST = do_DELETE = do_PATCH = respond

    def log_message(self, *_):
        pass


class Statements(Lab):
    def worker(self):
        server = ThreadingHTTPServer(("127.0.0.1", 0), Worker)
        server.asked = []
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}", server.asked

    def test_a_file_goes_through_connectors_and_a_stream_that_statements_have_made(self):
        broker, folder = Broker(self), self.folder()
        (folder / "in").write_text("one\ntwo\n")
        gateway = SQLGateway(self, broker, f"connect.file.dirs={folder}")
        text = "'value.converter'='org.apache.kafka.connect.storage.StringConverter'"
        source = f"""CREATE SOURCE CONNECTOR IF NOT EXISTS reader WITH (
            "connector.class"='{SOURCE}', 'file'='{folder}/in', 'topic'='lines', 'tasks.max'=1, {text},
            'name'='other');"""
        created = gateway.ask(source)
        self.assertEqual((created["@type"], created["info"]["name"]), ("connector_info", "READER"))
        self.assertIn("name is ignored", created["warnings"][0]["message"])
        self.assertEqual(gateway.ask(source)["@type"], "warning_entity")
        self.assertEqual(gateway.send(source.replace("IF NOT EXISTS", ""))[1]["error_code"], 40001)
        broker.reader("lines").at_least(2, gateway)
        gateway.ask("CREATE STREAM connector (line STRING) WITH (KAFKA_TOPIC='lines', VALUE_FORMAT='DELIMITED');")

        url = f"http://127.0.0.1:{gateway.port}"
        sink = f"CREATE SINK CONNECTOR `a writer` WITH ('connector.class'='{SINK}', 'file'='{folder}/out', "
        done = broker.apus("sql", "--connect", url, f"{sink} 'topics'='lines', {text})")
        self.assertEqual((done.returncode, done.stderr), (0, "apus: created the connector a writer\n"))
        until(lambda: (folder / "out").exists() and (folder / "out").read_text() == "one\ntwo\n", gateway.tail)

        def listed():
            return gateway.ask("SHOW SOURCE CONNECTORS;")["connectors"]

        until(lambda: listed()[0]["records"] == 2, listed)
        found = [(each["name"], each["className"], each["state"], each["setAside"]) for each in listed()]
        self.assertEqual(found, [("READER", SOURCE, "RUNNING (1/1 tasks RUNNING)", 0)])
        described = gateway.ask("DESCRIBE CONNECTOR reader;")
        self.assertEqual((described["topics"], described["sources"][0]["name"]), (["lines"], "CONNECTOR"))
        self.assertIn(SINK, [each["className"] for each in gateway.ask("SHOW CONNECTOR PLUGINS;")["connectorsPlugins"]])
        done = broker.apus("sql", "--json", "SHOW CONNECTORS", env={**os.environ, "CONNECT_URL": url})
        self.assertEqual([json.loads(line)["name"] for line in done.stdout.splitlines()], ["READER", "a writer"])

        self.assertEqual(gateway.send("DROP CONNECTOR reader;", path="/apus/read-only")[0], 403)
        self.assertEqual(gateway.ask("DROP CONNECTOR reader; DROP CONNECTOR `a writer`;")["connectorName"], "a writer")
        self.assertEqual(gateway.call("GET", "/connectors"), (200, []))
        status, refusal = gateway.send(CREATE)
        self.assertTrue(status == 400 and "x.Y" in refusal["message"], refusal)

    def test_a_worker_elsewhere_gets_the_callers_login_and_its_secrets_stay_hidden(self):
        url, asked = self.worker()
        plain = "org.apache.kafka.common.security.plain.PlainLoginModule required"
        users = " ".join(f'user_{user}="{user}-word"' for user in ("gateway", "admin", "guest"))
        own = f'{plain} username="gateway" password="gateway-word"'
        rights = "super.users=User:gateway;User:admin"
        broker = Broker(
            self, "sasl.enabled.mechanisms=PLAIN", f"sasl.jaas.config={own} {users};", rights,
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", protocol="SASL_PLAINTEXT")
        gateway = SQLGateway(
            self, broker, f"sql.connect.url={url}", "authentication.method=BASIC", rights,
            "kafkastore.security.protocol=SASL_PLAINTEXT", "kafkastore.sasl.mechanism=PLAIN",
            f"kafkastore.sasl.jaas.config={own};")
        for statement in (CREATE, "SHOW CONNECTORS;"):
            self.assertEqual(gateway.send(statement, basic("guest"))[0], 403)
        self.assertEqual(asked, [])

        token = call(gateway.sql, "POST", "/apus/token", {}, basic("admin"))[1]["token"]
        scripts = [CREATE, CREATE.replace("x.Y", "bad"), CREATE + "oops", "SHOW CONNECTORS;", "DROP CONNECTOR `a/b c`;"]
        responses = [gateway.send(script, {"Authorization": f"Bearer {token}"}) for script in scripts]
        self.assertEqual([status for status, _ in responses], [200, 400, 400, 200, 200], responses)
        self.assertEqual(responses[3][1][0]["connectors"][0]["errors"], ["cannot log in with ******"])
        self.assertEqual(responses[4][1][0]["warnings"], [{"message": 'the slot "s" stays'}])
        show = {"action": "show", "name": "a/b c"}
        self.assertEqual(call(gateway.sql, "POST", "/apus/connectors", show, basic("guest"))[0], 403)
        shown = call(gateway.sql, "POST", "/apus/connectors", show, basic("admin"))[1]
        self.assertEqual(shown, {"connector.class": "x.Y", "db.password": "******", "pin": "******"})
        edited = {"connector.class": "x.Y", "db.password": "******", "batch": 5}
        edit = show | {"action": "edit", "shown": json.dumps(shown), "config": json.dumps(edited)}
        responses.append(call(gateway.sql, "POST", "/apus/connectors", edit, basic("admin")))
        self.assertEqual(responses[-1][1]["message"], "Invalid value ******")
        self.assertEqual(json.loads(asked[-1][3]), {"pin": None, "batch": "5"})
        self.assertNotIn(PASSWORD, f"{responses} {gateway.output}")
        self.assertEqual(json.loads(asked[0][3])["config"]["db.password"], PASSWORD)
        self.assertEqual({each[2] for each in asked}, set(basic("admin").values()))

    def test_the_command_says_what_is_wrong_with_its_url_and_quotes_no_secret(self):
        (url, asked), broker = self.worker(), Broker(self)
        cases = [
            ([CREATE], 2, "add --connect URL"),
            ([CREATE.replace(");", ",);"), "--connect", url], 2, "line 1, column"),
            ([CREATE.replace("x.Y", "bad"), "--connect", url], 2, "Invalid value ******"),
            ([CREATE, "--connect", f"ftp://me:{PASSWORD}@127.0.0.1"], 2, "--connect must look like"),
            (["DROP CONNECTOR IF EXISTS a", "--connect", url + "/other"], 1, "check the URL"),
            (["SHOW CONNECTORS", "--connect", url + "/other"], 1, "check the URL"),
            ([CREATE, "--connect", url + "/other"], 1, "check the URL"),
            (["DROP CONNECTOR `a/b c`", "--connect", url.replace("//", "//admin:admin%2Dword@")], 0, '"s" stays'),
        ]
        for words, code, text in cases:
            done = broker.apus("sql", *words)
            self.assertTrue(done.returncode == code and text in done.stderr and PASSWORD not in done.stderr, done)
        self.assertEqual(asked[-1][2], basic("admin")["Authorization"])

    def test_a_variable_for_another_program_fails_only_statements_about_connectors_at_the_prompt(self):
        broker, (keyboard, terminal) = Broker(self), os.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"SHOW CONNECTORS;\nSELECT 6 * 7;\nexit\n")
        done = broker.apus("sql", stdin=terminal, env={**os.environ, "CONNECT_URL": "127.0.0.1:0"})
        self.assertTrue("42" in done.stdout and "CONNECT_URL must look like" in done.stderr, done)

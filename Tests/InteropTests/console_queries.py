"""Scenarios for console.py with a gateway that serves SQL."""

import http.client
import json
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any, ClassVar
from urllib.parse import quote, urlsplit
from urllib.request import Request, urlopen

import secure
from cases.security import allow
from confluent_kafka.admin import AclOperation, ResourceType
from gateway import Gateway, beside
from harness import require

MARKUP = "<img src=x onerror=alert(1)>"
ORDERS = """CREATE STREAM orders (id BIGINT, customer STRUCT<tier INT>, status STRING, note STRING)
WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');"""
TIERS = """CREATE TABLE tiers AS
SELECT 'tier ' + CAST(customer->tier % 3 AS STRING) AS tier, SUM(customer->tier) AS points
FROM orders WINDOW TUMBLING (SIZE 10 SECONDS, RETENTION 2 DAYS)
GROUP BY 'tier ' + CAST(customer->tier % 3 AS STRING);"""
VISITS = """CREATE TABLE visits AS SELECT status, COUNT(*) AS n
FROM orders WINDOW SESSION (1 HOUR, RETENTION 2 DAYS) GROUP BY status;"""
EARLIEST = "SET 'auto.offset.reset' = 'earliest';"


def sql_url(gateway: Gateway) -> str:
    return re.findall(r"sql=(\S+)", gateway.ready_line)[0]


def ask(gateway: Gateway, statements: str) -> Any:
    # node:ours
    headers = {"Authorization": "Basic bm9kZTpvdXJz"}
    body = json.dumps({"ksql": statements}).encode()
    with urlopen(Request(sql_url(gateway) + "/ksql", body, headers)) as response:
        return json.load(response)


def metric(gateway: Gateway, name: str) -> int:
    with urlopen(sql_url(gateway) + "/metrics") as response:
        return int(
            re.findall(rf"^{name} (\d+)", response.read().decode(), re.MULTILINE)[0]
        )


def require_queries(gateway: Gateway, count: int) -> None:
    require(
        "queries under way",
        count,
        lambda: metric(gateway, "apus_sql_transient_queries"),
    )


def require_sql(gateway: Gateway) -> None:
    require("SQL is up", 1, lambda: metric(gateway, "apus_sql_up"))


def connect(stage: Any, page: Any, url: str) -> None:
    """Restarts the broker with this gateway, and opens the Query view."""
    broker = stage.brokers[0]
    broker.stop()
    broker.overrides["console.sql.url"] = url
    broker.start()
    stage.url = re.findall(r"console at (https?://\S+)", broker.log_text())[-1]
    page.open(stage.url + "#query")


@contextmanager
def sql_gateway(stage: Any, page: Any, settings: dict[str, str]) -> Iterator[Gateway]:
    """A gateway that the console knows, with the stream ORDERS."""
    broker = stage.brokers[0]
    settings = {
        "sql.listeners": "http://127.0.0.1:0",
        "sql.instance": "only",
        **settings,
    }
    with Gateway(
        beside(broker.brokerd), broker.directory / "gateway", broker.address, settings
    ) as gateway:
        gateway.overrides["sql.listeners"] = sql_url(gateway)
        require_sql(gateway)
        ask(gateway, ORDERS)
        broker.overrides["console.schema.registry.url"] = gateway.url
        connect(stage, page, sql_url(gateway))
        yield gateway


def run(page: Any, script: str) -> None:
    """Replaces the editor's text, and presses Ctrl+Enter."""
    page.wait(
        "(editor => (editor?.focus(), editor?.select(), !!editor))(document.querySelector('.editor'))"
    )
    page.send("Input.insertText", text=script)
    press_run(page)


def press_run(page: Any) -> None:
    for kind in ("rawKeyDown", "keyUp"):
        page.send("Input.dispatchKeyEvent", type=kind, key="Enter", modifiers=2)


def texts(page: Any, selector: str) -> list[str]:
    return page.value(
        f"[...document.querySelectorAll({json.dumps(selector)})].map(e => e.textContent)"
    )


def a_query_runs_streams_and_stops(stage: Any, page: Any) -> None:
    with sql_gateway(stage, page, {}) as gateway:
        page.sees("No persistent queries", "ORDERS\tstream")
        # These letters are also the console's keys.
        page.type("select idd from orders;")
        press_run(page)
        page.sees("line 1, column 8: ", "failed after")
        assert texts(page, "mark") == ["idd"]
        assert page.value("document.activeElement.selectionStart") == 7
        stage.look("query-error")

        run(
            page,
            f"SELECT id, note AS `{MARKUP}.a`, ARRAY[id] AS ids FROM orders WHERE id % 3 = 0;",
        )
        page.sees("40 rows · done")
        assert texts(page, ".rows th") == ["Row", "ID", MARKUP + ".a", "IDS"]
        assert texts(page, ".rows td")[:4] == [
            "1",
            str(2**53 + 1),
            MARKUP,
            f"[{2**53 + 1}]",
        ]
        page.type("Escape", "j", "Enter")
        page.sees("Row 1", f"[\n  {2**53 + 1}\n]")
        page.type("Escape")

        run(page, "SELECT status FROM orders EMIT CHANGES;")
        page.sees("Waiting for records")
        stage.produce("orders", ['{"status": "just now"}'])
        page.sees("just now", "1 row · running")
        page.choose("Stop")
        page.sees("1 row · stopped")
        require_queries(gateway, 0)
        press_run(page)
        require_queries(gateway, 1)
        page.type("Escape", "t")
        require_queries(gateway, 0)

        page.type("q")
        stage.produce("orders", ["not JSON"])
        run(page, "SELECT COUNT(*) AS n FROM orders;")
        page.sees("does not fit the stream ORDERS", "failed after")
        run(page, "SELECT COUNT(status) AS n FROM 'orders';")
        page.sees("Warning: ", "1 row · done")
        stage.look("query-warning")
        run(page, f"SHOW STREAMS;\n/* ; */ DROP STREAM `{MARKUP}`;")
        page.sees("line 2, column 9: the console is read-only", MARKUP)
        assert not page.value("document.querySelectorAll('img').length")


def persistent_queries_are_listed_charted_and_folded(stage: Any, page: Any) -> None:
    with sql_gateway(stage, page, {}):
        run(page, f"{EARLIEST}\n{TIERS}\n{VISITS}\nSELECT * FROM tiers EMIT CHANGES;")
        page.sees(
            "Created query with ID CTAS_TIERS",
            "WINDOWSTART (UTC)",
            "tier 2",
            "120 rows",
        )
        page.wait("document.querySelectorAll('figure polyline').length === 3")
        stage.look("query-stream")
        run(page, "SELECT * FROM tiers;")
        page.sees("done after", "Chart of")
        page.wait(
            "/CTAS_TIERS_\\d+\\trunning\\tTIERS\\t0\\t/.test(document.body.innerText)"
        )
        stage.look("query-chart")
        page.value("scrollTo(0, 9999)")
        stage.look("query-lists")

        page.type("Escape", "t")
        page.sees("own topics")
        assert not [name for name in texts(page, "td a:not(.badge)") if "CTAS" in name]
        stage.look("topics-folded")
        page.choose(texts(page, "[aria-expanded]")[-1])
        page.sees("-dead-letters")
        assert page.value("document.activeElement.name") == "VISITS"
        stage.look("topics-unfolded")
        page.type("/dead-l")
        page.wait("document.querySelectorAll('tbody tr').length === 2")

        page.open(stage.url + "#messages?topic=TIERS")
        page.sees("Window (UTC)", "\ttier 1\t20")
        stage.look("windowed-keys")
        page.open(stage.url + "#messages?topic=VISITS")
        page.sees("\tpaid\t20", ".000 – 20")
        page.type("j", "Enter")
        page.sees("Headers", "Window (UTC)", "Key 4 B\npaid")

        page.type("q")
        page.sees("CTAS_VISITS")
        page.choose(next(name for name in texts(page, "td a") if "CTAS_VISITS" in name))
        page.sees("WINDOW SESSION", "-dead-letters")
        stage.look("persistent-query")
        page.choose("Terminate…")
        page.sees("Streams and tables")
        assert "terminated" not in page.value("document.body.innerText")
        press_run(page)
        page.sees("Query terminated")
        page.wait("!document.body.innerText.includes('CTAS_VISITS')")
        run(page, "DESCRIBE orders; SHOW TOPICS;")
        page.sees("STRUCT<TIER INTEGER>", "payments\t3")
        stage.look("query-describe")
        run(page, "PRINT orders FROM BEGINNING LIMIT 2;")
        page.sees("2 rows", "key: order-")


def a_plain_topic_is_asked_and_declared(stage: Any, page: Any) -> None:
    stage.produce("payments", ['{"payer": "=1+1", "cents": -5}', '{"cents": 2.5, "cardKind": {"a b": [1]}}'])
    with sql_gateway(stage, page, {}):
        page.sees("ORDERS\tstream")
        page.type("SELECT * FROM paym")
        require("the names", ["payments"], lambda: texts(page, ".suggestions button"))
        page.type("Tab", " WHERE cen")
        require("the names", ["cents"], lambda: texts(page, ".suggestions button"))
        page.type("Tab", " < 3 ORDER BY cents")
        press_run(page)
        page.sees("2 rows · done")
        assert texts(page, ".rows th")[-3:] == ["payer", "cents", "cardKind"]
        stage.look("query-topic")
        page.value("void (URL.createObjectURL = file => (file.text().then(text => (document.saved = text)), 'data:,'))")
        page.choose("Save as CSV")
        page.wait("!!document.saved")
        saved = page.value("document.saved").splitlines()
        assert saved[1].endswith('"\'=1+1",-5,') and saved[2].endswith(',2.5,"{""a b"":[1]}"'), saved

        page.type("t")
        page.sees("payments", "Show the gateway’s topics")
        assert "_schemas" not in texts(page, "td a")
        page.value("document.querySelector('main [type=checkbox]').click()")
        page.sees("_schemas")
        page.choose("payments")
        page.choose("Declare…")
        page.sees("ORDERS\tstream")
        press_run(page)
        page.sees("`cents` DOUBLE", "STRUCT<`a b` ARRAY<BIGINT>>")
        stage.look("query-draft")
        page.choose("Edit this declaration")
        page.wait("document.querySelector('.editor').value.startsWith('CREATE STREAM')")
        press_run(page)
        page.sees("PAYMENTS\tstream")
        run(page, "SELECT SUM(`cents`) FROM payments;")
        page.sees("-2.5", "1 row · done")


def windowed_keys_are_decoded_by_their_schemas(stage: Any, page: Any) -> None:
    with sql_gateway(stage, page, {}) as gateway:
        ask(gateway, EARLIEST + TIERS.replace(" AS\n", " WITH (FORMAT='AVRO') AS\n"))
        require(
            "rows",
            True,
            lambda: ask(gateway, "SHOW QUERIES;")[0]["queries"][0]["lag"] == 0,
        )
        page.open(stage.url + "#messages?topic=TIERS")
        page.sees('\t"tier 1"\t20', '{"POINTS":')
        page.type("j", "Enter")
        page.sees("Headers", "Window (UTC)", '\n"tier ')
        assert "ot decoded" not in page.value("document.body.innerText")


def results_are_bounded_and_failures_are_explained(stage: Any, page: Any) -> None:
    page.type("q")
    page.sees("console.sql.url")
    stage.look("query-without-gateway")
    stage.produce(
        "orders", [json.dumps({"id": n, "status": "many"}) for n in range(6000)]
    )
    with sql_gateway(stage, page, {}) as gateway:
        run(page, "SELECT id FROM orders;")
        page.sees("stopped after 5,000 rows", "100 shown")
        run(page, EARLIEST + "SELECT id FROM orders EMIT CHANGES;")
        page.sees("6,120 rows · 100 shown · newest first · running")
        run(page, "SELECT id FROM orders LIMIT 1;\nSELECT status FROM orders LIMIT 2;")
        page.sees("Only the last statement can be a query")
        page.value("document.querySelector('.editor').setSelectionRange(31, 99)")
        press_run(page)
        page.sees("2 rows · done")
        run(page, f"SELECT '😀', `{MARKUP}` FROM orders;")
        page.sees("line 1, column 13: ")
        assert texts(page, "mark") == ["`"] and MARKUP in texts(page, ".notice")[0]

        page.type(" -- mine")
        page.choose("ORDERS")
        page.wait("document.querySelector('.editor').value.includes('LIMIT 100')")
        page.type("Escape", "u")
        page.wait("document.querySelector('.editor').value.includes('-- mine')")

        page.open(
            f"{stage.url}#query?sql={quote('SELECT id FROM orders EMIT CHANGES;')}"
        )
        page.sees("ORDERS\tstream")
        require_queries(gateway, 0)
        press_run(page)
        page.sees("Waiting for records")
        gateway.kill()
        page.sees("The SQL gateway does not respond", "failed after")
        stage.look("query-gateway-away")
        page.type("Escape", "t")
        page.sees("payments")
        assert not texts(page, "#problem")[0]
        gateway.start()
        require_sql(gateway)
        page.type("q")
        press_run(page)
        page.sees("Waiting for records")
        stage.brokers[0].stop()
        page.sees("The broker is stopping")
        stage.brokers[0].start()


class OddGateway(BaseHTTPRequestHandler):
    """Has markup in every text, leaves out what is optional, and breaks off in the middle of a row."""

    QUERY: ClassVar = {
        "id": MARKUP,
        "state": "ERROR",
        "queryString": MARKUP,
        "sinkKafkaTopics": ["orders"],
    }
    SCHEMA = f"`{MARKUP}``, ` STRING KEY, `S` STRUCT<`A` ARRAY<INTEGER>, `B` STRING>, `T` TIMESTAMP, `N` DOUBLE"
    ITEMS = (
        {"header": {"queryId": "transient_1", "schema": SCHEMA}},
        {
            "row": {
                "columns": [
                    MARKUP,
                    {"A": [1], "B": '"],\\'},
                    "2026-05-01T10:30:00.000",
                    -1e308,
                ]
            }
        },
        {"row": {"columns": [MARKUP, None, "2026-05-01T10:31:00.000", 1e308]}},
        {"row": {"columns": [MARKUP, None, "+56302-01-01T00:00:00.000", "NaN"]}},
        {"warning": {"message": MARKUP}},
        {"row": {"columns": ["gone\u202e", None, None, None], "tombstone": True}},
    )

    def do_POST(self) -> None:
        sql = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["ksql"]
        status, missing = 200, 0
        if self.path == "/query":
            body = (
                "["
                + "".join(compact(item) + ",\n" for item in self.ITEMS)
                + '{"row":{"col'
            )
            missing = 1
        elif sql == "SHOW QUERIES;":
            body = compact([{"queries": [self.QUERY]}])
        elif sql.startswith("SHOW STREAMS"):
            body = compact([{"streams": []}, {"tables": []}])
        else:
            status = 400 if sql.startswith("SELECT") else 404
            body = compact(
                {"@type": "statement_error", "error_code": 40002, "message": MARKUP}
            )
        self.send_response(status)
        self.send_header("Content-Length", str(len(body) + missing))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_: Any) -> None:
        """Keeps the requests out of the test's output."""


def compact(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


def odd_responses_stay_text(stage: Any, page: Any) -> None:
    with ThreadingHTTPServer(("127.0.0.1", 0), OddGateway) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        connect(stage, page, f"http://127.0.0.1:{server.server_port}")
        page.sees(f"{MARKUP}\terror\torders\t–")
        run(page, "SELECT 1;")
        page.sees(
            "4 rows · newest first · failed", f"Warning: {MARKUP}", "does not respond"
        )
        page.sees("4 deleted\tgone\\u{202e}", '{"A":[1],"B":"\\"],\\\\"}')
        assert texts(page, ".rows th") == ["Row", MARKUP + "`, ", "S", "T", "N"]
        assert texts(page, "figcaption > span") == [f"{MARKUP} 1e+308"]
        stage.look("query-odd")
        run(page, "SHOW TOPICS;")
        page.sees("in a release as new as the broker's")
        page.type("Escape", "t")
        page.sees(f"orders {MARKUP}")
        assert not page.value("document.querySelectorAll('img').length")
        server.shutdown()


def the_relay_keeps_its_guards_and_its_memory(stage: Any, page: Any) -> None:
    def post(route: str, sql: str, origin: str = "") -> http.client.HTTPConnection:
        address = urlsplit(stage.url).netloc
        connection = http.client.HTTPConnection(address, timeout=60)
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
        headers = {"Origin": origin or f"http://{address}"}
        connection.request("POST", f"/sql/{route}", json.dumps({"ksql": sql}), headers)
        return connection

    def status(route: str, sql: str, origin: str = "") -> int:
        with closing(post(route, sql, origin)) as connection:
            return connection.getresponse().status

    with sql_gateway(stage, page, {}) as gateway:
        page.open("about:blank")
        assert status("statements", "SHOW STREAMS;") == 200
        assert status("statements", "SHOW STREAMS;", "http://localhost:1") == 403
        assert status("statements", " " * (1 << 20)) == 413
        for route in ("query", "statements"):
            for write in (
                "DROP STREAM orders;",
                "INSERT INTO orders (id) VALUES (1);",
                TIERS,
            ):
                assert status(route, EARLIEST + write) == 422, (route, write)
        assert [s["name"] for s in ask(gateway, "SHOW STREAMS;")[0]["streams"]] == [
            "ORDERS"
        ]

        # 120 MB of rows, which a relay without back-pressure would take in while the reader is slow.
        broker = stage.brokers[0]
        before = broker.resident_bytes()
        with closing(
            post("query", "SELECT LPAD('', 1000000, 'x') FROM orders;")
        ) as connection:
            response = connection.getresponse()
            with closing(
                post("query", "SELECT LPAD('', 1000000, 'y') FROM orders;")
            ) as other:
                assert other.getresponse().read().count(b'{"row"') == 120
            require_queries(gateway, 1)
            assert broker.resident_bytes() - before < 30 << 20
            assert response.read().count(b'{"row"') == 120

        with ExitStack() as stack:
            for _ in range(16):
                stack.enter_context(
                    closing(post("query", "SELECT id FROM orders EMIT CHANGES;"))
                )
            require_queries(gateway, 16)
            assert status("query", "SELECT id FROM orders LIMIT 1;") == 503
            assert status("statements", "SHOW STREAMS;") == 200
        require_queries(gateway, 0)
        assert status("query", "SELECT id FROM orders LIMIT 1;") == 200


def connectors_are_listed_and_stay_text(stage: Any, page: Any) -> None:
    folder = stage.brokers[0].directory / "files"
    folder.mkdir()
    settings = {"connect.listeners": "http://127.0.0.1:0", "connect.file.dirs": str(folder)}
    sink = f"""'connector.class'='org.apache.kafka.connect.file.FileStreamSinkConnector',
        'topics'='orders', 'file'='{folder}/out'"""
    text = "'org.apache.kafka.connect.storage.StringConverter'"
    with sql_gateway(stage, page, settings) as gateway:
        run(
            page,
            f"CREATE SINK CONNECTOR `{MARKUP}` WITH ({sink}, 'key.converter'={text}, 'value.converter'={text});",
        )
        page.sees(f"Created connector {MARKUP}")
        assert page.value("location.hash") == "#query"
        # The keys are not JSON.
        ask(gateway, f"CREATE SINK CONNECTOR broken WITH ({sink});")
        page.choose("Connectors")
        page.sees(MARKUP + " sink", "FileStreamSinkConnector on ")
        require("the states", ["running", "failed"], lambda: page.column(2))
        require("the records", ["120", "0"], lambda: page.column(3))
        assert "orders" in texts(page, "td div.bad")[0]
        assert not texts(page, "main img")
        stage.look("connectors")
        page.choose("Query")
        run(page, f"DESCRIBE CONNECTOR `{MARKUP}`; DESCRIBE CONNECTOR broken;")
        page.sees(MARKUP, "Task 0 is RUNNING", "Task 0 is FAILED")
        assert "orders" in texts(page, "main pre")[0]
        assert not texts(page, "main img")
        stage.look("connectors-described")


def log_in_as_alice(page: Any) -> None:
    page.sees("User")
    page.type("alice", "Tab", "hers", "Enter")


def own_login(stage: Any) -> dict[str, str]:
    """The settings of a gateway that logs in, and has its callers log in."""
    client = secure.librdkafka(stage.brokers[0].address, "PLAIN", user="node")
    settings = {
        f"kafkastore.{key}": value
        for key, value in client.items()
        if key != "log_level"
    }
    return settings | {"authentication.method": "BASIC", "super.users": "User:node"}


def queries_run_with_the_rights_of_the_user(stage: Any, page: Any) -> None:
    allow(stage.admin, "alice", AclOperation.DESCRIBE, ResourceType.TOPIC, "orders")
    with sql_gateway(stage, page, own_login(stage)) as gateway:
        ask(gateway, TIERS)
        log_in_as_alice(page)
        page.sees("No persistent queries", "ORDERS\tstream")
        for query in ("SELECT * FROM orders;", "SELECT * FROM 'orders';", "DESCRIBE 'orders';", "PRINT orders FROM BEGINNING;"):
            run(page, query)
            page.sees("Read", "failed after")
            assert "paid" not in page.value("document.body.innerText")
        stage.look("query-denied")
        run(page, "INSERT INTO orders (id) VALUES (1);")
        page.sees("Write", "failed after")
        allow(stage.admin, "alice", AclOperation.READ, ResourceType.TOPIC, "orders")
        require("the new right", True, lambda: may_read(gateway))
        run(page, EARLIEST + "SELECT status FROM orders EMIT CHANGES;")
        page.sees("120 rows", "paid")

        # The session ends elsewhere, as from another tab.
        headers = {
            "Origin": stage.url[:-1],
            "Apus-Session": page.value("localStorage.session"),
        }
        urlopen(
            Request(stage.url + "logout", b"{}", headers), context=secure.client_tls()
        ).close()
        require_queries(gateway, 0)
        log_in_as_alice(page)
        page.sees("ORDERS\tstream")
        gateway.kill()
        gateway.start()
        page.sees("does not know this session")


def may_read(gateway: Gateway) -> bool:
    with closing(
        http.client.HTTPConnection(urlsplit(sql_url(gateway)).netloc)
    ) as connection:
        body = json.dumps({"ksql": "SELECT id FROM orders LIMIT 1;"})
        # alice:hers
        connection.request(
            "POST", "/query", body, {"Authorization": "Basic YWxpY2U6aGVycw=="}
        )
        return connection.getresponse().status == 200

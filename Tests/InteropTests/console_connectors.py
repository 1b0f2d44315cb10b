"""Scenarios for console.py in which connectors are changed."""

import json
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import secure
from cases.security import allow
from confluent_kafka.admin import AclOperation, ResourceType
from console_queries import MARKUP, log_in_as_alice, own_login, sql_gateway, texts
from harness import require

SECRET = "s3cret-word"
NAME = MARKUP + "/?#"
STRING = "org.apache.kafka.connect.storage.StringConverter"


def submit(page: Any, verb: str, config: str) -> None:
    """Replaces the text of the dialog's configuration, and sends it."""
    page.wait("(box => (box?.focus(), box?.select(), !!box))(document.querySelector('dialog textarea'))")
    page.send("Input.insertText", text=config)
    page.choose(verb)


def open_editor(page: Any) -> dict[str, str]:
    page.choose("Edit")
    return json.loads(page.wait("document.querySelector('dialog textarea')?.value"))


def confirm(page: Any, verb: str) -> None:
    page.choose(verb)
    page.sees(f"{verb} {NAME}")
    page.choose(verb)


def await_list(page: Any, state: str, records: str | None = None) -> None:
    page.wait("!document.querySelector('dialog[open]')")
    require("the state", [state], lambda: page.column(2), 60)
    if records:
        require("the records", [records], lambda: page.column(3), 60)


def refusal(stage: Any, headers: dict[str, str]) -> int:
    """The status of a request to pause, which must fail."""
    body = json.dumps({"action": "pause", "name": NAME}).encode()
    request = Request(stage.url + "sql/connectors", body, {"Origin": stage.url[:-1], **headers})
    try:
        urlopen(request, context=secure.client_tls()).close()
    except HTTPError as error:
        error.close()
        return error.code
    raise AssertionError(f"the console has accepted {headers}")


def connectors_are_changed_with_the_rights_of_the_user(stage: Any, page: Any) -> None:
    folder = stage.brokers[0].directory / "files"
    folder.mkdir()
    settings = own_login(stage) | {"connect.listeners": "http://127.0.0.1:0", "connect.file.dirs": str(folder)}
    # The keys are not JSON, so this sink fails.
    config = {"connector.class": "FileStreamSink", "topics": "orders", "file": str(folder / "out"),
              "value.converter": STRING, "confluent.topic.password": SECRET, "tasks.max": "2"}
    allow(stage.admin, "alice", AclOperation.DESCRIBE, ResourceType.BROKER, "kafka-cluster")
    with sql_gateway(stage, page, settings) as gateway:
        log_in_as_alice(page)
        page.choose("Connectors")
        page.choose("New connector")
        page.type(NAME)
        submit(page, "Create", json.dumps(config))
        page.sees("denied operation Alter")
        allow(stage.admin, "alice", AclOperation.ALTER, ResourceType.BROKER, "kafka-cluster")

        def problem() -> bool:
            submit(page, "Create", '{"topics": "a",\n"topics": "b"}')
            return "the same name at line 2" in page.wait("document.querySelector('dialog .bad').textContent")

        require("the new right", True, problem, 60)
        submit(page, "Create", json.dumps(config | {"fille": "x"}))
        page.sees("did you mean file")
        stage.look("connector-new")
        submit(page, "Create", json.dumps({"name": "from a file", "config": config}))
        await_list(page, "failed")

        shown = open_editor(page)
        assert shown == config | {"name": NAME, "confluent.topic.password": "******"}, shown
        submit(page, "Save", json.dumps(shown | {"confluent.topic.host": "elsewhere"}))
        page.sees("give the secret itself")
        stage.look("connector-edit")
        del shown["tasks.max"]
        shown["confluent.topic.password"] = SECRET + "2"
        submit(page, "Save", json.dumps(shown | {"key.converter": STRING}, indent=2))
        await_list(page, "running", "120")
        shown = open_editor(page)
        assert ("tasks.max" in shown, shown["confluent.topic.password"]) == (False, "******"), shown
        page.choose("Cancel")
        stage.look("connectors-actions")

        confirm(page, "Restart")
        await_list(page, "running", "0")
        session = {"Apus-Session": page.value("localStorage.session")}
        assert [refusal(stage, each) for each in ({}, session | {"Origin": "https://example.com"})] == [401, 403]
        confirm(page, "Pause")
        await_list(page, "paused")
        confirm(page, "Resume")
        await_list(page, "running")

        assert not texts(page, "img")
        kept = page.value("[location.href, document.body.innerHTML, JSON.stringify([localStorage, sessionStorage]),"
                          "performance.getEntries().map(each => each.name)].join()")
        assert SECRET not in kept + gateway.log_text() + stage.brokers[0].log_text()


def a_read_only_console_changes_no_connector(stage: Any, page: Any) -> None:
    with sql_gateway(stage, page, {"connect.listeners": "http://127.0.0.1:0"}):
        page.choose("Connectors")
        page.sees("No connectors")
        assert "New connector" not in texts(page, "button")
        assert refusal(stage, {}) == 403

"""Scenarios for console.py: the header, ACLs, users, quotas, and one partition's offset."""

import json
import subprocess
from typing import Any
from urllib.request import Request, urlopen

import secure
from cases.procedures import SCRAM_256, SCRAM_512, can_log_in
from cases.security import allow
from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import AclOperation, ResourceType
from console_queries import MARKUP, log_in_as_alice, sql_gateway, texts
from harness import require

PASSWORD = "pässword-1"


def open_as_alice(stage: Any, page: Any, view: str) -> None:
    """She may describe the cluster, but not change it."""
    for operation in (AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS):
        allow(stage.admin, "alice", operation, ResourceType.BROKER, "kafka-cluster")
    log_in_as_alice(page)
    page.choose("Brokers")
    page.choose(view)


def grant_and_retry(stage: Any, page: Any, operation: AclOperation, verb: str) -> None:
    """The open dialog is refused, and succeeds once alice has the right on the cluster."""

    def is_closed() -> bool:
        page.choose(verb)
        page.wait("document.querySelector('dialog[open] [role=alert]')?.textContent !== ''")
        return not page.value("!!document.querySelector('dialog[open]')")

    page.sees("CLUSTER_AUTHORIZATION_FAILED")
    allow(stage.admin, "alice", operation, ResourceType.BROKER, "kafka-cluster")
    require("the new right", True, is_closed)


def shell_words(page: Any) -> list[str]:
    """The arguments that a shell would give `apus` for the dialog's command, without -b."""
    page.sees(" -b ")
    line = page.value("document.querySelector('dialog pre').textContent")
    printed = subprocess.check_output(["bash", "-c", 'apus() { printf "%s\\0" "$@"; }; ' + line])
    return printed.decode().split("\0")[:-3]


def require_events(stage: Any, request: str, outcomes: set[str]) -> None:
    """The console's broker has logged these for alice."""

    def logged() -> set[str]:
        lines = stage.brokers[0].log_text().splitlines()
        events = [json.loads(line[line.index("{") :]) for line in lines if 'audit {"' in line]
        wanted = ("User:alice", "apus-console", request)
        return {e["outcome"] for e in events if (e["principal"], e["clientId"], e["request"]) == wanted}

    require(f"the audit events of {request}", outcomes, logged)


def acls_are_edited_with_the_rights_of_the_user(stage: Any, page: Any) -> None:
    # Each differs from the ACL that is deleted only in its resource.
    for name in ("*", MARKUP, "\ufeff" + MARKUP):
        allow(stage.admin, MARKUP, AclOperation.WRITE, ResourceType.GROUP, name)
    open_as_alice(stage, page, "ACLs")
    cluster = stage.admin.list_topics().cluster_id
    require("the header", [f"Cluster {cluster}", "alice"], lambda: texts(page, ".identity > *"))
    # The page never sends these to another broker, which would see the node's name. Its user can.
    headers = {"Origin": stage.url[:-1], "Apus-Session": page.value("localStorage.session")}
    for api, body in {
        "CreateAcls.2": b"\2\2\2*\3\7User:a\2*\2\3\0\0",
        "DeleteAcls.2": b"\2\1\0\1\0\0\1\1\0\0",
        "AlterClientQuotas.1": b"\2\2\5user\2a\0\2\x13producer_byte_rate\x40" + bytes(12),
    }.items():
        request = Request(f"{stage.url}kafka/{api}/2", body, headers)
        with urlopen(request, context=secure.client_tls()) as response:
            assert int.from_bytes(response.read()[5:7]) == KafkaError.CLUSTER_AUTHORIZATION_FAILED

    page.choose("New ACL")
    page.type(f"User:{MARKUP}", "Tab", "Tab", "W", "Tab", "G", "Tab", MARKUP, "Tab", "N")
    options = ["--allow", f"User:{MARKUP}", "--group", MARKUP, "--prefixed"]
    options += ["--operation", "Write", "--host", "*"]
    assert shell_words(page) == ["acl", "add", *options]
    stage.look("acl-new")
    page.choose("Create")
    grant_and_retry(stage, page, AclOperation.ALTER, "Create")
    page.sees(f"User:{MARKUP}\tallow\tWrite\tGroup {MARKUP} prefix", "7 of 7 ACLs")
    stage.look("acls-actions")
    page.choose("New ACL")
    page.type("User:bob", "Tab", "D", "Tab", "Tab", "Tab", "orders*", "Enter")
    page.sees("A * is a wildcard only alone")
    page.value("document.querySelector('[name=type]').focus()")
    page.type("C")
    page.sees("--deny User:bob --cluster --operation Read")
    page.choose("Create")
    page.sees("User:bob\tdeny\tRead\tCluster kafka-cluster")

    row = "[...document.querySelectorAll('tr')].find(row => row.innerText.includes('%s'))"
    for mark, left in (("prefix", 7), ("{feff}", 6)):
        page.wait(f"(row => (row?.focus(), !!row))({row % mark})")
        page.type("Enter", "Enter")
        page.sees(f"Type User:{MARKUP} to delete it")
        if mark == "prefix":
            assert shell_words(page) == ["acl", "remove", "--execute", *options]
            stage.look("acl-delete")
        assert not texts(page, "img")
        page.type(f"User:{MARKUP}", "Enter")
        page.sees(f"{left} of {left} ACLs")
    assert [name for name in page.column(4) if "Group" in name] == ["Group *", f"Group {MARKUP}"]
    require_events(stage, "CreateAcls", {"denied", "success"})
    require_events(stage, "DeleteAcls", {"denied", "success"})


def users_are_edited_and_no_password_is_sent(stage: Any, page: Any) -> None:
    def require_logins(password: str, expected: bool) -> None:
        for mechanism in (SCRAM_256, SCRAM_512):
            require(mechanism, expected, lambda m=mechanism: can_log_in(stage.brokers[0], m, MARKUP, password))

    open_as_alice(stage, page, "Users")
    page.sees("No users.")
    page.value(
        """{
          const real = fetch;
          window.sent = '';
          window.fetch = (url, options) => {
            sent += url + (options.body.buffer ? new TextDecoder().decode(options.body) : options.body);
            return real(url, options);
          };
        }"""
    )
    page.choose("New user")
    page.type(MARKUP, "Tab", PASSWORD, "Tab", PASSWORD[:-1], "Enter")
    page.sees("The two passwords differ")
    assert shell_words(page) == ["user", "set", MARKUP]
    stage.look("user-new")
    page.type(PASSWORD[-1], "Enter")
    grant_and_retry(stage, page, AclOperation.ALTER, "Create")
    page.sees(f"{MARKUP}\t{SCRAM_256}, {SCRAM_512}")
    require_logins(PASSWORD, True)
    stage.look("users")
    page.choose("New user")
    page.type(MARKUP, "Tab", "other", "Tab", "other", "Enter")
    page.sees("exists already")
    page.type("Escape")
    kept = page.value("[sent, location.href, document.body.innerHTML, JSON.stringify(localStorage)].join()")
    assert "AlterUserScramCredentials" in kept
    assert PASSWORD[2:] not in kept + "".join(broker.log_text() for broker in stage.brokers)
    require_events(stage, "AlterUserScramCredentials", {"denied", "success"})

    # Changing one's own password ends the session, but only after both mechanisms have it.
    allow(stage.admin, MARKUP, AclOperation.ALTER, ResourceType.BROKER, "kafka-cluster")
    page.choose("Log out")
    page.sees("Log in")
    page.type(MARKUP, "Tab", PASSWORD, "Enter")
    page.choose("Set password")
    assert texts(page, "header .identity b") == [MARKUP] and not texts(page, "img")
    page.type("second", "Tab", "second", "Enter")
    page.sees("Log in")
    require_logins("second", True)
    require_logins(PASSWORD, False)
    page.type(MARKUP, "Tab", "second", "Enter")
    page.sees("1 of 1 user")
    stage.look("header")
    page.value("void Object.defineProperty(window, 'isSecureContext', { value: false })")
    page.choose("Set password")
    page.sees("Open the console by https")
    assert not texts(page, "dialog input")
    page.type("Escape")
    page.choose("Delete")
    page.type(MARKUP, "Enter")
    page.sees("Log in")
    require_logins("second", False)


def quotas_are_edited_with_the_rights_of_the_user(stage: Any, page: Any) -> None:
    open_as_alice(stage, page, "Quotas")
    page.sees("No quotas.")
    page.choose("New quota")
    page.type("A user w", "Tab", MARKUP, "Tab", "Tab", "Tab", "1048576")
    who = ["--user", MARKUP, "--default-client-id"]
    assert shell_words(page) == ["quota", "set", *who, "producer_byte_rate=1048576"]
    stage.look("quota-new")
    page.type("Enter")
    grant_and_retry(stage, page, AclOperation.ALTER_CONFIGS, "Save")
    page.sees(f"user {MARKUP}, the default client id\tproducer_byte_rate\t1,048,576")
    page.choose("New quota")
    page.type("An", "Tab", "127.0.0.9", "Tab", "Tab", "5", "Enter")
    page.sees("INVALID_REQUEST")
    page.type("Escape")
    page.choose("New quota")
    page.type("Tab", "Tab", "r", "Tab", "12.5", "Enter")
    page.sees("the default user\trequest_percentage\t12.5")
    assert not texts(page, "img")
    stage.look("quotas")
    page.choose("Change")
    page.type("2000", "Enter")
    page.sees("producer_byte_rate\t2,000")
    page.choose("Change")
    page.value("document.execCommand('delete')")
    assert shell_words(page) == ["quota", "unset", *who, "producer_byte_rate"]
    page.type("Enter")
    page.sees("1 of 1 quota")
    require_events(stage, "AlterClientQuotas", {"denied", "failure", "success"})


def one_partition_moves_and_the_others_stay(stage: Any, page: Any) -> None:
    partitions = [TopicPartition("orders", index, 10) for index in range(3)]
    with stage.consumer(MARKUP) as consumer:
        consumer.commit(offsets=partitions, asynchronous=False)
        page.type("g")
        page.choose(MARKUP)
        page.choose("Move")
        page.type("+5", "Enter")
        page.sees(f"Move {MARKUP} in orders-2", "Lag then")
        assert texts(page, "dialog td") == ["orders-2", "10", "15", "25"]
        assert shell_words(page)[2:] == [MARKUP, "--topic", "orders:2", "--shift-by", "5", "--execute"]
        stage.look("move-one")
        assert [p.offset for p in consumer.committed(partitions)] == [10, 10, 10]
        page.type("Enter")
        page.sees("orders-2\t15\t40\t25")
        assert [p.offset for p in consumer.committed(partitions)] == [10, 10, 15]
    stage.look("group-actions")
    assert '"clientId":"apus-console","request":"OffsetCommit"' in stage.brokers[0].log_text()


def a_read_only_console_offers_no_change_of_access(stage: Any, page: Any) -> None:
    stage.commit("billing", 10)
    allow(stage.admin, "alice", AclOperation.ALL, ResourceType.BROKER, "kafka-cluster")
    allow(stage.admin, "alice", AclOperation.ALL, ResourceType.TOPIC, "*")
    allow(stage.admin, "alice", AclOperation.ALL, ResourceType.GROUP, "*")
    log_in_as_alice(page)
    page.sees("read-only")
    views = {"acls": "3 ACLs", "users": "No users", "quotas": "No quotas", "group?name=billing": "Waits at"}
    for view, text in views.items():
        page.open(f"{stage.url}#{view}")
        page.sees(text)
        assert not texts(page, "main button:not([hidden])"), view
    stage.look("header-read-only")


def a_gateway_without_connectors_says_so(stage: Any, page: Any) -> None:
    with sql_gateway(stage, page, {}):
        page.choose("Connectors")
        page.sees("This gateway has no connectors")
        assert texts(page, "#problem, main button") == [""]
        stage.look("no-connectors")

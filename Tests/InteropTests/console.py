"""The console of a real brokerd in Chromium, with the keyboard alone."""

import argparse
import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import traceback
from contextlib import closing
from pathlib import Path
from time import time
from urllib.parse import quote, urlsplit
from urllib.request import Request, urlopen

import console_access as access
import console_connectors as connectors
import console_queries as queries
import console_scenarios as more
import console_schemas as schemas
import secure
from browser import Browser
from cases.security import allow
from cluster import Cluster, Node
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AclOperation, AdminClient, NewTopic, ResourceType
from harness import Context, print_left_out, require

# The first whole number that a double cannot hold.
LONG = 2**53 + 1
MARKUP = "<img src=x onerror=alert(1)>"


class Stage:
    """Brokers with 120 orders in three partitions, and a browser that shows the first's console."""

    def __init__(self, brokers, page, screenshots):
        self.brokers, self.page, self.screenshots = brokers, page, screenshots
        broker = brokers[0]
        self.url = re.search(r"console at (https?://\S+)", broker.log_text()).group(1)
        self.client = {"bootstrap.servers": broker.address, "log_level": 0}
        if "sasl.jaas.config" in broker.overrides:
            self.client = secure.librdkafka(broker.address, "PLAIN", user="node")
        self.admin, self.producer = AdminClient(self.client), Producer(self.client)
        require("brokers", len(brokers), lambda: len(self.admin.list_topics().brokers))
        self.create(["orders", "payments"], 3)
        self.start = int(time()) - 1000
        for n in range(120):
            value = {"id": LONG + n, "customer": {"tier": n % 10}, "status": "paid", "note": MARKUP}
            self.producer.produce(
                "orders",
                json.dumps(value),
                f"order-{n}",
                partition=n % 3,
                timestamp=(self.start + n) * 1000,
                headers={"trace": f"t{n}x"},
            )
        self.producer.flush()
        page.open(self.url)

    def create(self, names, partitions=1):
        for made in self.admin.create_topics([NewTopic(n, partitions) for n in names]).values():
            made.result()

    def produce(self, topic, values):
        for value in values:
            self.producer.produce(topic, value, partition=0)
        self.producer.flush()

    def consumer(self, group, protocol="classic"):
        return closing(Consumer({**self.client, "group.id": group, "group.protocol": protocol}))

    def commit(self, group, offset, topic="orders"):
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def look(self, name):
        """The view fits a phone, 80 columns and a wide window."""
        for width in (390, 640, 1280):
            for scheme in ("dark", "light"):
                self.page.emulate(width, scheme)
                assert self.page.value("document.documentElement.scrollWidth") <= width, name
                if self.screenshots:
                    (self.screenshots / f"{name}-{width}-{scheme}.png").write_bytes(
                        self.page.screenshot()
                    )


def messages_are_merged_searched_linked_and_followed(stage, page):
    page.sees("orders", "120", "read-only")
    assert "New topic" not in page.value("document.body.innerText")
    stage.look("topics")
    page.type("jjk", "Enter")
    page.sees("50 messages")
    stage.look("messages")
    for total in (100, 120):
        page.choose("Older")
        page.sees(f"{total} messages")
        assert page.column(4) == [f"order-{119 - n}" for n in range(total)]
    for search, found in [("$.customer.tier=3", 12), ("key:order-11", 11), ("header:trace=t0x", 1)]:
        page.type("/", search, "Enter")
        page.sees(f"\n{found} message")
    page.type("j", "Enter")
    page.sees("Headers")
    page.open(page.value("location.href"))
    page.sees(f'"id": {LONG}', MARKUP, "t0x")
    stage.look("message")
    page.type("t")
    page.sees("payments")
    page.type("/pay", "Enter", "Enter")
    page.sees("No messages")
    page.type("f")
    stage.produce("payments", ["just now", b"\xff\x00"])
    page.sees("just now", "0x ff 00")
    page.type("?")
    page.sees("Next row")
    page.type("Escape", "b")
    page.sees("Log directories", "/data")
    stage.look("brokers")


def a_long_search_pauses_and_goes_on(stage, page):
    stage.produce("payments", ["needle"] + ["x" * 10_000] * 11_000)
    page.open(stage.url + "#messages?topic=payments&search=needle")
    page.sees("0 messages", "paused")
    while page.wait("document.body.innerText.match(/paused|that is all/)") == ["paused"]:
        page.choose("Search on")
    assert page.column(5) == ["needle"]


def groups_show_lag_and_move_after_a_preview(stage, page):
    stage.commit("audit", LONG)
    stage.commit("billing", 10)
    page.type("g")
    page.sees("billing")
    assert (page.column(1), page.column(4)) == (["billing", "audit"], ["30", "0"])
    stage.produce("orders", ["more"] * 5)
    page.sees("↑ 5")
    stage.look("groups")
    page.type("j", "Enter")
    page.sees("Waits at")
    page.type("j", "Enter")
    page.sees("order-30")
    page.type("u")
    page.choose("Move offsets")
    page.type("-4", "Enter")
    page.sees("Lag then", "apus group reset-offsets billing --all-topics --shift-by -4 --execute")
    stage.look("move")
    with stage.consumer("billing") as consumer:
        assert consumer.committed([TopicPartition("orders", 0)])[0].offset == 10
        page.type("Enter")
        page.wait("!document.querySelector('dialog')")
        assert consumer.committed([TopicPartition("orders", 0)])[0].offset == 6
    page.choose("Move offsets")
    page.type(page.value(f"new Date({stage.start + 60}e3).toJSON()"), "Enter")
    page.sees("orders-0\t6\t20")
    page.type("Escape", "g")
    page.choose("audit")
    page.sees(str(LONG))
    page.choose("Delete group")
    page.type("audit", "Enter")
    page.sees("1 of 1 group")
    for protocol in ("classic", "consumer"):
        with stage.consumer(protocol, protocol) as consumer:
            consumer.subscribe(["orders"])
            consumer.poll(1)
            page.open(f"{stage.url}#group?name={protocol}")
            page.sees("rdkafka")


def a_topic_is_created_written_changed_and_deleted(stage, page):
    page.choose("New topic")
    page.type("events", "Tab", "2")
    page.sees("apus topic create events --partitions 2 -b")
    page.type("Enter")
    page.choose("Produce")
    page.type("k", "Tab", "it's here", "Enter")
    page.sees("Headers", "it's here")
    page.type("u")
    page.sees("1 message")
    page.choose("Settings")
    page.sees("segment.ms")
    page.type("/segment.ms", "Enter", "Enter", "soon", "Enter")
    page.sees("INVALID_CONFIG")
    page.type("Escape", "Enter", "3600000", "Enter")
    page.sees("cleanup.policy", "segment.ms topic")
    assert page.column(2)[0] == "3600000"
    stage.look("settings")
    page.choose("Partitions")
    page.choose("Add partitions")
    page.type("4", "Enter")
    page.wait("document.querySelectorAll('tbody tr').length === 4")
    page.choose("Delete topic")
    page.type("Enter")
    page.sees("Type events to delete it")
    page.type("events", "Enter")
    page.sees("2 of 2 topics")
    page.type("s")
    page.sees("log.dirs set at start")
    page.open(stage.url + "#messages?topic=late")
    page.sees("UNKNOWN_TOPIC")
    stage.create(["late"])
    page.sees("No messages")


def names_stay_text_in_the_page_and_in_its_shell_lines(stage, page):
    for name, arguments in {
        "--group=billing": ["--group=--group=billing"],
        "a\\'; echo $HOME": ["a\\'; echo $HOME"],
        "b\u202e\x1b[2J'\u00a0": ["b\u202e\x1b[2J'\u00a0"],
    }.items():
        stage.commit(name, 1)
        page.open(f"{stage.url}#group?name={quote(name)}")
        page.choose("Delete group")
        page.sees(" -b ")
        assert "\u202e" not in page.value("document.body.innerText + document.title")
        line = page.value("document.querySelector('dialog pre').textContent")
        script = 'apus() { printf "%s\\0" "$@"; }; ' + line
        words = subprocess.check_output(["bash", "-c", script]).decode().split("\0")
        assert words[:-3] == ["group", "delete", *arguments, "--execute"], line
        page.type("Escape")
    stage.create(["--help"])
    page.open(f"{stage.url}#messages?topic=--help")
    page.sees("No messages")
    page.choose("Partitions")
    page.choose("Delete topic")
    page.sees("apus topic delete --topic=--help --execute")


def a_password_is_asked_for(stage, page):
    page.sees("Password")
    page.type("open", "Enter")
    page.sees("Wrong password")
    stage.look("login")
    page.type("-sesame", "Enter")
    page.sees("orders")
    page.choose("Log out")
    page.sees("Password")


def a_lost_broker_comes_first(stage, page):
    page.type("b")
    page.choose("Broker 3")
    page.sees("Settings of broker 3", "node-3/data")
    page.type("b")
    page.sees("Log directories", "node-2/data", "node-3/data")
    stage.brokers[2].kill()
    page.sees("down\tBroker 3", "no leader\torders")
    stage.look("lost-broker")
    page.open(stage.url + "#messages?topic=orders")
    page.sees("cannot be read now", "50 messages")
    page.type("f")
    led = stage.admin.list_topics("orders").topics["orders"].partitions.values()
    for text in ("still", "going"):
        stage.producer.produce("orders", text, partition=next(p.id for p in led if p.leader == 1))
        page.sees(text)
    page.sees("cannot be read now")
    stage.brokers[2].start()
    page.type("t")
    page.sees("\t122\t")
    # Without a majority nobody declares a broker down.
    Cluster.all_at_once(stage.brokers[1:], Node.kill)
    page.type("b")
    page.sees("no response\tBroker 2", "no response\tBroker 3", "no controller")
    stage.look("no-majority")
    Cluster.all_at_once(stage.brokers[1:], Node.start)


def acls_apply_on_every_broker_over_https(stage, page):
    def grant(operation, kind, name):
        allow(stage.admin, "alice", AclOperation[operation], ResourceType[kind], name)

    def every_partition_shows(text):
        """Each has another leader."""
        for index in range(3):
            page.open(f"{stage.url}#message?topic=orders&partition={index}&offset=0")
            page.sees(text)

    assert stage.url.startswith("https:")
    assert urlopen(stage.url, context=secure.client_tls()).status == 200
    for n in range(6):
        stage.commit(f"group-{n}", 10)
        stage.commit(f"group-{n}", 0, "payments")
    page.sees("User")
    page.type("alice", "Tab", "her", "Enter")
    page.sees("Wrong user or password")
    page.type("s", "Enter")
    page.sees("0 of 0 topics")
    page.type("g")
    page.sees("0 of 0 groups")
    grant("DESCRIBE", "TOPIC", "orders")
    for n in range(4):
        grant("DESCRIBE", "GROUP", f"group-{n}")
    page.sees("4 of 4 groups")
    assert (page.column(3), page.column(4)) == (["orders"] * 4, ["30"] * 4)
    for n in range(4):
        page.open(f"{stage.url}#group?name=group-{n}")
        page.choose("Delete group")
        page.type(f"group-{n}", "Enter")
        page.sees("GROUP_AUTHORIZATION_FAILED")
    every_partition_shows("TOPIC_AUTHORIZATION_FAILED")
    grant("READ", "TOPIC", "orders")
    for broker in (1, 2, 3):
        page.open(f"{stage.url}#settings?broker={broker}")
        page.sees("CLUSTER_AUTHORIZATION_FAILED")
    every_partition_shows("paid")
    page.type("b")
    page.sees("not checked\tBroker 3")
    assert "/data" not in page.value("document.body.innerText")
    stage.look("few-rights")
    # These keys go to three different partitions.
    for key in "abf":
        page.open(stage.url + "#messages?topic=orders")
        page.choose("Produce")
        page.type(key, "Enter")
        page.sees("TOPIC_AUTHORIZATION_FAILED")
    page.type("Escape", "t")
    page.sees("1 of 1 topic", "\t120\t")
    page.choose("New topic")
    page.type("hers", "Enter")
    page.sees("TOPIC_AUTHORIZATION_FAILED")
    # The page never sends these to another broker, but its user can.
    headers = {"Origin": stage.url[:-1], "Apus-Session": page.value("localStorage.session")}

    def relay(api, body):
        request = Request(f"{stage.url}kafka/{api}/2", body, headers)
        return urlopen(request, context=secure.client_tls()).read()

    listed = relay("Metadata.9", bytes(5))
    assert b"orders" in listed and b"payments" not in listed
    refusal = b"orders" + KafkaError.TOPIC_AUTHORIZATION_FAILED.to_bytes(2, "big")
    assert refusal in relay("DeleteTopics.5", b"\2\7orders" + bytes(5))


def connections_are_bounded(stage, page):
    def connect(request=b""):
        with socket.create_connection(("127.0.0.1", urlsplit(stage.url).port), 20) as connection:
            connection.sendall(request)
            return connection.makefile("rb")

    page.sees("120")
    head = b"GET / HTTP/1.1\r\nHost: localhost\r\n"
    pipelined = connect((head + b"\r\n") * 99 + head + b"Connection: close\r\n\r\n")
    assert pipelined.read().count(b"HTTP/1.1 200") == 100
    assert connect(head + b"Content-Length: 2000000\r\n\r\n").read().startswith(b"HTTP/1.1 413")
    assert connect(head).read() == b"", "half a request is closed"
    silent = [connect() for _ in range(200)]
    assert silent[0].read() == b"", "the oldest connection makes room"
    page.open(stage.url)
    page.sees("120")


def measure_first_view(stage, page, topics):
    times, rounds = [], 9
    before = stage.brokers[0].processor_seconds()
    for _ in range(rounds):
        page.open(stage.url)
        page.sees(f"of {topics} topics", "120")
        # The first request is the header's.
        asked, answered, shown = page.value(
            "(([, r]) => [r.startTime, r.responseEnd, firstView])"
            "(performance.getEntriesByType('resource'))"
        )
        times.append((shown, asked, answered - asked, shown - answered))
    used = (stage.brokers[0].processor_seconds() - before) / rounds * 1000
    whole, start, request, rows = map(statistics.median, zip(*times))
    print(
        f"{topics} topics, medians: {whole:.0f} ms to the first view ({start:.0f} until the script "
        f"asks, {request:.0f} for Metadata, {rows:.0f} for the rows); "
        f"the broker's processor time: {used:.0f} ms a view"
    )


def five_thousand_topics_are_listed(stage, page):
    stopwatch = """new MutationObserver(() => {
        if (document.querySelector('td')?.offsetHeight) window.firstView ??= performance.now();
    }).observe(document, { childList: true, subtree: true })"""
    page.send("Page.addScriptToEvaluateOnNewDocument", source=stopwatch)
    measure_first_view(stage, page, "2")
    for first in range(2, 5000, 500):
        stage.create(f"topic-{n}" for n in range(first, min(first + 500, 5000)))
    measure_first_view(stage, page, "5,000")


WRITABLE = {"console.write": "true"}
QUICK_SHARES = {f"group.share.{bound}heartbeat.interval.ms": "200" for bound in ("", "min.")}
CLOSED = {**secure.CLOSED_NODE, **WRITABLE, "console.listener": "https://127.0.0.1:0"}
WITH_SCRAM = {
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
}
#: With how many brokers each runs, and their settings.
SCENARIOS = {
    messages_are_merged_searched_linked_and_followed: ([1, 3], {}),
    a_long_search_pauses_and_goes_on: ([1], {}),
    groups_show_lag_and_move_after_a_preview: ([1, 3], WRITABLE),
    a_topic_is_created_written_changed_and_deleted: ([1, 3], WRITABLE),
    names_stay_text_in_the_page_and_in_its_shell_lines: ([1], WRITABLE),
    a_password_is_asked_for: ([1], {"console.password": "open-sesame"}),
    a_lost_broker_comes_first: ([3], {"default.replication.factor": 1}),
    acls_apply_on_every_broker_over_https: ([3], CLOSED),
    connections_are_bounded: ([1], {}),
    five_thousand_topics_are_listed: ([1], {}),
    more.a_list_starts_at_an_offset_a_time_or_a_partition: ([3], {}),
    more.a_search_says_what_it_understands: ([1], {}),
    more.binary_values_are_explained: ([1], {}),
    schemas.records_are_decoded_by_their_schemas: ([1], {}),
    schemas.records_are_decoded_with_the_rights_of_the_user: ([3], CLOSED),
    schemas.schemas_are_compared_written_and_searched: ([1], WRITABLE),
    schemas.schemas_stay_text_and_failures_are_explained: ([1], WRITABLE),
    queries.a_query_runs_streams_and_stops: ([1], {}),
    queries.persistent_queries_are_listed_charted_and_folded: ([1], WRITABLE),
    queries.a_plain_topic_is_asked_and_declared: ([1], WRITABLE),
    queries.windowed_keys_are_decoded_by_their_schemas: ([1], {}),
    queries.results_are_bounded_and_failures_are_explained: ([1], {}),
    queries.connectors_are_listed_and_stay_text: ([1], WRITABLE),
    connectors.connectors_are_changed_with_the_rights_of_the_user: ([3], CLOSED),
    connectors.a_read_only_console_changes_no_connector: ([1], {}),
    queries.odd_responses_stay_text: ([1], {}),
    queries.the_relay_keeps_its_guards_and_its_memory: ([1], {}),
    queries.queries_run_with_the_rights_of_the_user: ([3], CLOSED),
    more.transactions_are_listed_and_their_messages_marked: ([3], {}),
    more.messages_are_exported_whole_and_stay_text: ([1], {}),
    more.omitted_headers_are_marked: ([1], {}),
    more.archived_messages_are_found_and_count_in_sizes: ([1], {}),
    more.a_message_is_produced_with_headers: ([1], WRITABLE),
    more.partitions_without_a_commit_count_as_lag: ([3], {}),
    more.share_groups_show_members_and_lag_and_move: ([1], {**WRITABLE, **QUICK_SHARES}),
    more.failed_jobs_are_listed_and_sent_again: ([1], {**WRITABLE, **QUICK_SHARES}),
    more.streams_groups_show_tasks_and_lag: ([1], {"group.streams.initial.rebalance.delay.ms": 0}),
    more.an_unusable_dead_letter_topic_is_shown: ([1], {}),
    more.controllers_and_reassignments_are_shown: ([3], {}),
    more.acls_are_listed_for_those_who_may_describe_the_cluster: ([3], CLOSED),
    more.audit_events_need_a_right_and_stay_text: ([3], {**CLOSED, "audit.topic.enable": "true"}),
    more.busy_clients_need_a_right_and_stay_text: ([3], CLOSED),
    more.lost_coordinators_are_named: ([3], {}),
    access.acls_are_edited_with_the_rights_of_the_user: ([3], CLOSED),
    access.users_are_edited_and_no_password_is_sent: ([3], CLOSED | WITH_SCRAM),
    access.quotas_are_edited_with_the_rights_of_the_user: ([3], CLOSED),
    access.one_partition_moves_and_the_others_stay: ([1], WRITABLE),
    access.a_read_only_console_offers_no_change_of_access: ([3], CLOSED | {"console.write": "false"}),
    access.a_gateway_without_connectors_says_so: ([1], WRITABLE),
}
#: What --short runs, and with how many brokers.
SHORT = {
    (messages_are_merged_searched_linked_and_followed, 1),
    (groups_show_lag_and_move_after_a_preview, 1),
    (a_topic_is_created_written_changed_and_deleted, 1),
    (a_lost_broker_comes_first, 3),
    (schemas.schemas_are_compared_written_and_searched, 1),
    (queries.a_query_runs_streams_and_stops, 1),
}


def passes(scenario, count, page, context, screenshots) -> bool:
    name = scenario.__name__ + (f", {count} brokers" if count > 1 else "")
    settings = {"console.listener": "127.0.0.1:0", **SCENARIOS[scenario][1]}
    page.faults.clear()
    try:
        with (context.own_cluster if count > 1 else context.own_broker)(settings) as running:
            scenario(Stage(running.brokers if count > 1 else [running], page, screenshots), page)
            assert not page.faults, page.faults
    except AssertionError:
        print(f"FAILED {name}\n{traceback.format_exc()}")
        return False
    print(f"ok     {name}")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokerd", required=True)
    parser.add_argument("--only", default="", help="the scenarios whose name matches this pattern")
    parser.add_argument("--short", action="store_true", help="only the main views")
    parser.add_argument("--screenshots", type=Path, help="a directory for pictures of the views")
    arguments = parser.parse_args()
    runs = [(scenario, count) for scenario, (counts, _) in SCENARIOS.items() for count in counts]
    named = [run for run in runs if re.search(arguments.only, run[0].__name__)]
    chosen = [run for run in named if run in SHORT or not arguments.short]
    if not chosen:
        parser.error(f"no scenario matches {arguments.only}")
    if arguments.screenshots:
        arguments.screenshots.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        with closing(Browser(Path(directory, "profile"))) as page:
            context = Context(arguments.brokerd, None, Path(directory), short=True)
            results = [passes(*run, page, context, arguments.screenshots) for run in chosen]
    print_left_out(len(named) - len(chosen))
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())

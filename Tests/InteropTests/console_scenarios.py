"""More scenarios for console.py: finding messages, and what the console says of groups and nodes."""

import csv
import json
import re
import signal
import struct
import tempfile
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote

import wire
from cases.security import allow
from clients import share
from confluent_kafka import (
    AcknowledgeType,
    Consumer,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AclOperation, AdminClient, ResourceType
from definitions import API
from harness import require
from kafka import KafkaAdminClient
from kafka import TopicPartition as Partition


def a_list_starts_at_an_offset_a_time_or_a_partition(stage, page):
    page.open(stage.url + "#messages?topic=orders")
    page.sees("50 messages")
    page.type("/", "Tab", "1", "Tab", "38", "Enter")
    page.sees("\n2 messages")
    assert page.column(4) == ["order-115", "order-118"]
    time = datetime.fromtimestamp(stage.start + 20, UTC).strftime("%F %T")
    page.open(f"{stage.url}#messages?topic=orders&from={time}")
    page.sees("50 messages", "oldest first")
    stage.look("start-at")
    page.choose("Newer")
    page.sees("100 messages")
    assert page.column(4) == [f"order-{n}" for n in range(20, 120)]
    for fields, text in {
        "from=1h&search=$.customer.tier=3": "12 messages",
        "from=1s": "\n0 messages",
        "from=earliest&partition=2": "40 messages",
        "partition=0": "40 messages",
        "partition=3": "There is no partition 3",
        "from=2026-02-30": "Start at earliest, an offset",
    }.items():
        page.open(f"{stage.url}#messages?topic=orders&{fields}")
        page.sees(text)


def a_search_says_what_it_understands(stage, page):
    stage.produce("payments", [json.dumps({"name": "Müller"}), "other"])
    page.open(stage.url + "#messages?topic=payments")
    page.sees("2 messages")
    page.type("/", "müller", "Enter")
    page.sees("Finds the text “müller” anywhere", "\n1 message")
    page.type("/", "$.amount>3", "Enter")
    page.sees("does not understand $.amount>3")
    assert "No messages found" not in page.value("document.body.innerText")
    stage.look("unknown-filter")


def binary_values_are_explained(stage, page):
    avro = b"\0" + struct.pack(">i", 17) + b"\x0aAlice\x54\x0cBerlin\xff"
    stage.produce("payments", [avro, struct.pack(">i", -42), struct.pack(">q", 2**53 + 1)])
    page.open(stage.url + "#messages?topic=payments")
    page.sees("schema id 17 AliceT Berlin", "int32 -42", f"int64 {2**53 + 1}")
    stage.look("binary")
    page.open(stage.url + "#message?topic=payments&partition=0&offset=0")
    page.sees("schema id\n17", "000000  00 00 00 00 11 0a 41")
    stage.look("binary-message")


def transactions_are_listed_and_their_messages_marked(stage, page):
    producer = Producer({**stage.client, "transactional.id": "till-1"})
    producer.init_transactions()
    ends = {"kept": producer.commit_transaction, "dropped": producer.abort_transaction}
    for value in ("kept", "dropped", "kept", "open"):
        producer.begin_transaction()
        producer.produce("payments", value, partition=0)
        producer.flush()
        if value in ends:
            ends[value]()
    page.open(stage.url + "#messages?topic=payments&from=earliest")
    page.sees("4 messages")
    assert page.column(5) == ["kept", "aborted dropped", "kept", "pending open"]
    stage.look("aborted")
    page.choose("2")
    page.sees("Its transaction was aborted")
    page.type("b")
    page.choose("Transactions")
    page.sees("till-1\tOngoing", "payments: 0")
    stage.look("transactions")
    producer.commit_transaction()
    page.sees("till-1\tCompleteCommit")


def messages_are_exported_whole_and_stay_text(stage, page):
    def export(keys, name):
        page.choose("Export")
        page.type(keys, "Tab", "Enter")
        require("the download", True, (Path(folder) / name).exists)
        return (Path(folder) / name).open(newline="", encoding="utf-8")

    texts = ["=1+1", " @SUM(A1)", 'a,"b"\nc', "x" * 5000]
    stage.produce("payments", [*texts, b"\xff\x00"])
    with tempfile.TemporaryDirectory() as folder:
        page.send("Browser.setDownloadBehavior", behavior="allow", downloadPath=folder)
        page.open(stage.url + "#messages?topic=payments")
        with export("J", "payments.jsonl") as file:
            assert [json.loads(line)["value"] for line in file] == [*texts, {"base64": "/wA="}]
        with export("C", "payments.csv") as file:
            values = [row["value"] for row in csv.DictReader(file)]
        assert values == ["'=1+1", "' @SUM(A1)", *texts[2:], '{"base64":"/wA="}']
        page.open(stage.url + "#messages?topic=orders&search=$.customer.tier=3")
        with export("J", "orders.jsonl") as file:
            found = {m["key"]: m["headers"] for m in map(json.loads, file)}
        assert found == {f"order-{n}": [["trace", f"t{n}x"]] for n in range(3, 120, 10)}


def omitted_headers_are_marked(stage: Any, page: Any) -> None:
    for count in (1000, 1001):
        stage.producer.produce("payments", "v", partition=0, headers=[("h", b"")] * count)
    stage.producer.flush()
    page.open(stage.url + "#message?topic=payments&partition=0&offset=1")
    page.sees("Its 1,001 headers are too many to show")
    with tempfile.TemporaryDirectory() as folder:
        page.send("Browser.setDownloadBehavior", behavior="allow", downloadPath=folder)
        page.open(stage.url + "#messages?topic=payments")
        page.choose("Export")
        page.type("J", "Tab", "Enter")
        file = Path(folder) / "payments.jsonl"
        require("the download", True, file.exists)
        lines = [json.loads(line) for line in file.read_text().splitlines()]
    assert [(len(m["headers"]), m.get("truncated")) for m in lines] == [(1000, None), (0, True)]


def archived_messages_are_found_and_count_in_sizes(stage: Any, page: Any) -> None:
    broker = stage.brokers[0]

    def restart(settings: dict[str, str]) -> None:
        broker.stop()
        broker.overrides.update(settings)
        broker.start()
        stage.url = re.findall(r"console at (https?://\S+)", broker.log_text())[-1]

    def local_bytes() -> int:
        return sum(file.stat().st_size for file in broker.directory.glob("data/old-*/*.log"))

    restart(
        {
            "remote.storage.url": f"file://{broker.directory}/bucket",
            "remote.storage.interval.ms": "100",
            "internal.remote.storage.append.interval.ms": "100",
            "log.retention.check.interval.ms": "200",
            "log.local.retention.bytes": "0",
        }
    )
    stage.create(["old"], 3)
    for n in range(45):
        stage.producer.produce("old", "x" * 1000, partition=n % 3)
    stage.producer.flush()
    require("the bytes on the disk", 0, local_bytes)
    # Nothing is cached after a restart.
    restart({})
    page.open(stage.url + "#messages?topic=old")
    page.sees("45 messages", "that is all")
    page.open(stage.url + "#partitions?topic=old")
    page.wait("/Size\\s+4[5-9]\\.\\d kB/.test(document.body.innerText)")


def a_message_is_produced_with_headers(stage, page):
    page.open(stage.url + "#messages?topic=payments")
    page.choose("Produce")
    page.type("k", "Tab", "v", "Tab", "trace=a=b", "Enter", "empty=", "Tab", "2")
    page.sees("--header=trace=a=b --header=empty= --partition 2")
    stage.look("produce")
    page.type("Enter")
    page.sees("payments / 2 / 0", "trace\ta=b\nempty")


def partitions_without_a_commit_count_as_lag(stage, page):
    for protocol in ("classic", "consumer"):
        stage.commit(protocol, 40)
        with stage.consumer(protocol, protocol) as consumer:
            consumer.subscribe(["orders"])
            require("partitions", 3, lambda c=consumer: (c.poll(0.1), len(c.assignment()))[1])
            page.open(f"{stage.url}#group?name={protocol}")
            page.sees("Lag\n80", "orders-1\tno commit\t40\t40", "orders: 0, 1, 2")
            stage.look("group")
            page.open(f"{stage.url}#groups?topic=orders")
            page.sees(f"{protocol}\tStable\torders\t80")
    page.open(f"{stage.url}#groups?topic=payments")
    page.sees("No groups.")
    page.type("t")
    page.sees("0/s")
    stage.produce("payments", ["more"] * 900)
    page.wait("/[1-9]\\d+\\/s/.test(document.body.innerText)")
    stage.look("rates")


def share_groups_show_members_and_lag_and_move(stage, page):
    def has_started(worker):
        worker.poll(0.1)
        shown = page.value("document.body.innerText")
        return "payments: 0, 1, 2" in shown and "not started" not in shown

    stage.commit("billing", 10)
    with closing(ShareConsumer({**stage.client, "group.id": "workers"})) as worker:
        worker.subscribe(["payments"])
        page.open(f"{stage.url}#group?name=workers")
        require("a member that has started", True, lambda: has_started(worker))
    page.sees("Empty")
    stage.produce("payments", ["job"] * 7)
    page.sees("Lag\n7", "payments-0\t0\t7\t7")
    page.choose("Move offsets")
    page.type("5", "Enter")
    page.sees("Lag then")
    page.type("Enter")
    page.sees("payments-0\t5\t7\t2")
    page.type("g")
    page.sees("billing\tEmpty\torders\t30", "workers share\tEmpty\tpayments\t2")
    stage.look("share-groups")
    # The response ends with the last partition's offset, epoch, lag and error, and eight more bytes.
    page.value(
        """{
          const real = fetch;
          window.fetch = async (url, options) => {
            const response = await real(url, options);
            if (!String(url).includes('DescribeShareGroupOffsets')) return response;
            const bytes = new Uint8Array(await response.arrayBuffer());
            const coordinatorNotAvailable = 15;
            bytes.fill(255, -30, -10)[bytes.length - 9] = coordinatorNotAvailable;
            return new Response(bytes, response);
          };
        }"""
    )
    page.sees("workers share\tEmpty\tpayments\t–")
    page.value("location.hash = '#group?name=workers'")
    page.sees("not known")


def failed_jobs_are_listed_and_sent_again(stage, page):
    group, address = "<b>mail</b>", stage.client["bootstrap.servers"]

    def take(worker, decision, count):
        offsets = []
        while len(offsets) < count:
            for message in worker.poll(0.1):
                offsets.append(message.offset())
                worker.acknowledge(message, decision)
            worker.commit_sync()
        return offsets

    stage.create(["jobs"])
    stage.produce("jobs", ["job"])
    share.configure(address, group, {"share.delivery.count.limit": 2})
    with share.share_consumer(address, group, "jobs") as worker:
        take(worker, AcknowledgeType.RELEASE, 2)
        page.open(f"{stage.url}#group?name={quote(group)}")
        page.sees("Waiting and kept messages", "jobs-0\t0\t–\t1\t0")
        stage.look("kept-messages")
        page.choose("Send failed again")
        page.choose("Send")
        page.sees(f"Send failed messages of {group} again", "1 message sent again.")

        share.create_dead_letter_topic(address, "dlq.jobs")
        share.configure(address, group, {"errors.deadletterqueue.topic.name": "dlq.jobs"})
        assert take(worker, AcknowledgeType.REJECT, 1) == [0]
        require("a letter", 1, lambda: len(share.dead_letters(address, "dlq.jobs")))
        page.choose("Send")
        assert take(worker, AcknowledgeType.ACCEPT, 1) == [1]
        require("what was sent", True, lambda: "1 message sent" in page.value("document.body.innerText"))
        page.choose("Send")
        page.sees("0 messages sent again.")


def streams_groups_show_tasks_and_lag(stage, page):
    stage.create(["customers"])
    stage.commit("app", 10)
    subtopology = {"subtopologyId": "0", "sourceTopics": ["customers", "orders"]}
    join = {
        "groupId": "app",
        "memberId": "thread-1",
        "rebalanceTimeoutMs": 60_000,
        "topology": {"subtopologies": [subtopology]},
        "userEndpoint": {"host": "localhost", "port": 7070},
    } | {f"{role}Tasks": [] for role in ("active", "standby", "warmup")}
    with wire.Connection(stage.client["bootstrap.servers"]) as connection:
        assert API("StreamsGroupHeartbeat", 0).ask(connection, join)["activeTasks"]
    page.type("g")
    page.sees("app streams\tStable\tcustomers, orders\t110")
    page.type("j", "Enter")
    page.sees("customers: 0; orders: 0, 1, 2\t0_0, 0_1, 0_2")
    stage.look("streams-group")


def an_unusable_dead_letter_topic_is_shown(stage, page):
    stage.commit("billing", 10)
    address = stage.client["bootstrap.servers"]
    share.configure(address, "billing", {"errors.deadletterqueue.topic.name": "dlq.typo"})
    page.type("b")
    page.sees("may stall\tGroup billing", "the dead-letter topic dlq.typo does not exist")
    page.type("g")
    page.sees("may stall")


def controllers_and_reassignments_are_shown(stage, page):
    page.type("b")
    page.sees("No problems found")
    page.choose("Controllers")
    page.sees("High watermark")
    assert sorted(page.column(2)) == ["leader", "voter", "voter"]
    stage.look("controllers")
    page.choose("ACLs")
    page.sees("no authorizer")
    page.choose("Reassignments")
    page.sees("No reassignments")
    # A move to a broker that is down stays under way.
    led = stage.admin.list_topics("orders").topics["orders"].partitions.values()
    index = next(p.id for p in led if p.leader == 1)
    stage.brokers[2].stop()
    admin = KafkaAdminClient(bootstrap_servers=stage.brokers[0].address)
    admin.alter_partition_reassignments({Partition("orders", index): [3]})
    admin.close()
    page.sees(f"orders-{index}\t3, 1\t3\t1\t– of ", " problems: ")
    stage.look("reassignments")
    stage.brokers[2].start()
    page.sees("No reassignments")


def acls_are_listed_for_those_who_may_describe_the_cluster(stage, page):
    page.sees("User")
    page.type("alice", "Tab", "hers", "Enter")
    page.sees("0 of 0 topics")
    for view in ("acls", "controllers", "reassignments"):
        page.open(f"{stage.url}#{view}")
        page.sees("CLUSTER_AUTHORIZATION_FAILED")
    allow(stage.admin, "alice", AclOperation.DESCRIBE, ResourceType.BROKER, "kafka-cluster")
    allow(stage.admin, "bob", AclOperation.READ, ResourceType.TOPIC, "orders")
    page.choose("ACLs")
    page.sees("User:alice\tallow\tDescribe\tCluster", "User:bob\tallow\tRead\tTopic orders")
    stage.look("acls")


def audit_events_need_a_right_and_stay_text(stage: Any, page: Any) -> None:
    markup = "<img src=x onerror=alert(1)>"
    group = f"</div><script>alert(2)</script>\u202e{'g' * 400}"
    hostile = AdminClient({**stage.client, "client.id": markup})
    allow(hostile, markup, AclOperation.READ, ResourceType.GROUP, group)
    for number in range(60):
        allow(stage.admin, "bob", AclOperation.READ, ResourceType.TOPIC, f"topic-{number}")
    allow(stage.admin, "alice", AclOperation.ALL, ResourceType.TOPIC, "*")
    page.sees("User")
    page.type("alice", "Tab", "her", "Enter")
    page.sees("Wrong user or password")
    page.type("s", "Enter")
    page.sees("2 of 2 topics")
    page.open(f"{stage.url}#partitions?topic=payments")
    page.choose("Delete topic")
    page.type("payments", "Enter")
    page.sees("1 of 1 topic")
    page.open(f"{stage.url}#audit")
    page.sees("TOPIC_AUTHORIZATION_FAILED")

    allow(stage.admin, "alice", AclOperation.DESCRIBE, ResourceType.BROKER, "kafka-cluster")
    page.type("t")
    page.sees("__apus_audit")
    page.open(f"{stage.url}#audit")
    page.sees("50 events", "log-in listener", "User:alice\t127.0.0.1\tapus-console\tDeleteTopics")
    page.choose("Older")
    page.sees("that is all", f"\t{markup}\t", f"User:{markup} from *", group.replace("\u202e", "\\u{202e}"))
    assert page.value("document.querySelectorAll('main img, main script').length") == 0
    stage.look("audit")
    page.type("/", "payments $.principal=User:alice", "Enter")
    page.sees("1 event ", "delete topic payments")


def busy_clients_need_a_right_and_stay_text(stage: Any, page: Any) -> None:
    markup = "<img src=x onerror=alert(1)></td><script>alert(2)</script>\u202e"
    page.sees("User")
    page.type("alice", "Tab", "hers", "Enter")
    page.sees("Log out")
    page.open(f"{stage.url}#clients")
    page.sees("CLUSTER_AUTHORIZATION_FAILED")

    allow(stage.admin, "alice", AclOperation.DESCRIBE, ResourceType.BROKER, "kafka-cluster")
    settings = {"client.id": markup, "group.id": "g", "fetch.wait.max.ms": 0}
    with closing(Consumer({**stage.client, **settings})) as poller:
        poller.assign([TopicPartition("payments", partition, 0) for partition in range(3)])
        page.sees("tight poll loop")
    shown = markup.replace("\u202e", "\\u{202e}")
    page.sees(f"User:node\t{shown}\t127.0.0.1\tconfluent-kafka-python")
    assert page.column(2)[0] == shown
    assert page.value("document.querySelectorAll('main img, main script').length") == 0
    assert "apus-replica" not in page.value("document.body.innerText")
    stage.look("clients")
    page.type("/", "node")
    page.sees("apus-replica")


def lost_coordinators_are_named(stage, page):
    for n in range(9):
        stage.commit(f"group-{n}", 10)
    page.type("g")
    page.sees("9 of 9 groups")
    # Brokers that hang are worse than dead ones: nothing refuses a connection.
    for broker in stage.brokers[1:]:
        broker.process.send_signal(signal.SIGSTOP)
    try:
        page.open(stage.url + "#groups")
        page.sees("Loading…")
        page.sees("Some groups may be missing: broker 2, broker 3 could not be asked")
        page.sees("the controllers have no leader")
        stage.look("lost-coordinators")
    finally:
        for broker in stage.brokers[1:]:
            broker.process.send_signal(signal.SIGCONT)
    page.sees("9 of 9 groups")
    page.type("b")
    page.sees("No problems found")

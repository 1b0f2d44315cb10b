"""Apus stands by for three nodes of Kafka, and takes over by plan and without them."""

import json
import subprocess
from collections import defaultdict
from contextlib import ExitStack, closing
from itertools import count

from clients.apus import Apus
from clients.confluent import consumer
from confluent_kafka import TopicPartition
from harness import case, require
from loads import GROUPS, PARTITIONS, PATIENCE, Load, Loads, Writer, read

from apache.distribution import KafkaContext, require_no_faults, write_properties
from apache.migration import ALICE, TOPICS, Migration, java_login

#: Transactional ids, with the transactions that each commits in a row.
JOBS = {"rare": 1, "frequent": 5, "busy": 100}
DRILLS = 12


def start_kafka(context: KafkaContext, stack: ExitStack) -> Migration:
    kafka = Migration(context, stack)
    kafka.create_cluster()
    kafka.apus("user set standby --mechanism SCRAM-SHA-512", "secret")
    for rights in (
        "--operation Read --operation DescribeConfigs --topic *",
        "--operation Describe --operation DescribeConfigs --cluster --group *",
        "--operation Describe --transactional-id *",
    ):
        kafka.apus(f"acl add --allow User:standby {rights}")
    return kafka


def follow(standby: Apus, kafka: Migration) -> None:
    """With no more rights than the manual names."""
    login = write_properties(kafka.admin.with_name("standby.properties"), java_login("standby", "secret"))
    standby.run("standby", "start", "--source", kafka.address, "--source-config", str(login))
    wait_current(standby)


def wait_current(standby: Apus) -> None:
    standby.run("standby", "status", "--wait-current", "--timeout", f"{PATIENCE}s", seconds=2 * PATIENCE)


def problems(standby: Apus) -> list[str]:
    command = [standby.executable, "standby", "status", "--json", "-b", standby.address]
    return json.loads(subprocess.run(command, capture_output=True, check=False).stdout)["problems"]


@case("standby: a planned switch from Kafka loses nothing, after kills of its nodes", seconds=1800)
def planned_switch(context: KafkaContext) -> None:
    with ExitStack() as stack:
        kafka = start_kafka(context, stack)
        loads = stack.enter_context(kafka.loads)
        loads.start({topic: loads.write(topic) for topic in ("plain", "compacted")})
        loads.start({"transactional": loads.transact()} | {group: loads.consume(group) for group in GROUPS})
        loads.require_progress()
        for group, kind in (("deleted", ""), ("jobs", "--share")):
            kafka.apus(f"group reset-offsets {group} {kind} --topic plain --to-offset 2 --execute")
        standby = Apus(context.apus, stack.enter_context(context.own_broker()).address)
        follow(standby, kafka)
        for process in list(kafka.processes.values())[:2]:
            process.restart_after_kill()
            kafka.apus("cluster --wait-healthy --timeout 4m")
            loads.require_progress()
        hide = "User:standby --operation Describe --topic closed"
        kafka.apus(f"acl add --deny {hide}")
        require("a hidden topic is named", True, lambda: any("exclude them: closed" in text for text in problems(standby)))
        kafka.apus(f"acl remove --principal {hide} --execute")
        require("problems", [], lambda: problems(standby), PATIENCE)
        assert b"plain" in standby.run("group", "describe", "deleted")
        kafka.apus("group delete deleted --execute")
        require_no_faults(loads.audit(TOPICS))
        unfinished = Writer(kafka.address, transactional_id="open", transaction_timeout_ms=600_000, **ALICE)
        unfinished.client.init_transactions(PATIENCE)
        unfinished.client.begin_transaction()
        unfinished.send("transactional", b"never committed", partition=0)
        unfinished.finish(defaultdict(list))
        wait_current(standby)

        standby.run("standby", "promote", "--execute", code=1)
        [status] = standby.objects("standby", "promote", "--source-stopped", "--execute")
        assert (status["doubtfulTransactions"], status["incompleteTopics"]) == ([], []), status
        moved = Loads(standby.address)
        moved.sent = loads.sent
        for group in GROUPS:
            moved.require_offsets(group, [moved.sent["plain", index][-1].offset + 1 for index in range(PARTITIONS)])
        moved.require_offsets("deleted", [-1001] * PARTITIONS)
        assert [row["committed"] for row in standby.group("jobs")["partitions"]] == [2] * PARTITIONS
        assert b"alice" in standby.run("quota", "list")
        moved.start({"plain": moved.write("plain"), "transactional": moved.transact()})
        moved.require_progress()
        require_no_faults(moved.audit(TOPICS))


def commit_steps(address: str, job: str) -> Load:
    """Each transaction writes its number to every partition, and commits it as an offset."""
    writer, steps = Writer(address, transactional_id=job, **ALICE), count(1)
    writer.client.init_transactions(PATIENCE)
    with closing(consumer(address, group_id=job, **ALICE)) as client:
        group = client.consumer_group_metadata()
    while True:
        for _ in range(JOBS[job]):
            step = next(steps)
            writer.client.begin_transaction()
            for index in range(PARTITIONS):
                writer.send("transactional", b"%d" % step, key=job, partition=index)
            offset = TopicPartition("plain", 0, 0, metadata=str(step))
            writer.client.send_offsets_to_transaction([offset], group, PATIENCE)
            writer.client.commit_transaction(PATIENCE)
            writer.finish(defaultdict(list))
        yield True


def require_whole(address: str, job: str) -> None:
    with closing(consumer(address, group_id=job)) as client:
        [offset] = client.committed([TopicPartition("plain", 0)], PATIENCE)
    rows = read(address, "transactional")
    for index in range(PARTITIONS):
        steps = [int(row.value) for row in rows["transactional", index] if row.key == job.encode()]
        assert steps == list(range(1, int(offset.metadata) + 1)), f"{job} is at {offset.metadata}, with {steps[-3:]}"


@case("standby: without Kafka, each transaction is whole unless the promotion names it", seconds=1800)
def lost_site(context: KafkaContext) -> None:
    with ExitStack() as stack:
        kafka = start_kafka(context, stack)
        loads = stack.enter_context(kafka.loads)
        loads.start({job: commit_steps(kafka.address, job) for job in JOBS})
        require("jobs that have committed", len(JOBS), lambda: len(+loads.steps), PATIENCE)
        checked = 0
        for _ in range(DRILLS):
            with context.own_broker() as broker:
                standby = Apus(context.apus, broker.address)
                follow(standby, kafka)
                [status] = standby.objects("standby", "promote", "--without-source", "--execute")
                for job in JOBS.keys() - set(status["doubtfulTransactions"]):
                    require_whole(broker.address, job)
                    checked += 1
        loads.stop(set(JOBS))
        print(f"    {checked} of {DRILLS * len(JOBS)} were not named", flush=True)
        assert checked, "every promotion has named every job"

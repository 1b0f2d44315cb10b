"""While a broker is frozen: what piles up for it has a bound, and nothing is forgotten."""

import os
import signal
import socket
import struct
from collections import Counter
from contextlib import ExitStack, suppress
from functools import partial

import wire
from definitions import API, errors
from harness import Context, case, require
from pipeline import committed

#: One coordinator, which needs no other node.
SETTINGS = {
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}

#: Seconds. A request with markers is given up after 30.
BEFORE_GIVING_UP = 25


def insist(connection, api, request) -> dict:
    """Asks until the answer has no error."""
    answers = []

    def ask():
        answers.append(api.ask(connection, request))
        return errors(answers[-1])

    require(f"errors of {api}", set(), ask)
    return answers[-1]


def freeze(node):
    """Returns once all its threads have stopped, which on a busy machine is well after the signal."""
    node.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED | os.WNOWAIT)


def checkpoint(node, name):
    """What that file says of the first partition of "t"; None for nothing."""
    path = node.directory / "data" / name
    lines = path.read_text().splitlines() if path.exists() else []
    return next((int(line.split()[2]) for line in lines if line.startswith("t 0 ")), None)


def reset_at_the_end(connection):
    """Closing it then tells the broker that nobody reads answers any more."""
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


class Scene:
    """The topic "t", on other nodes than the coordinator."""

    def __init__(self, cluster, partitions, replicas=1, settings=None):
        self.partitions = partitions
        with wire.Connection(cluster.nodes[0].address) as any_node:
            found = insist(any_node, API("FindCoordinator", 1), {"key": "x", "keyType": 1})
        others = [number for number in (1, 2, 3) if number != found["nodeId"]]
        self.leader_id, self.leader = others[0], cluster.nodes[others[0] - 1]
        self.other_id, self.other = others[1], cluster.nodes[others[1] - 1]
        self.coordinator = cluster.nodes[found["nodeId"] - 1]
        self.connection = wire.Connection(self.coordinator.address, 60)

        places = [{"partitionIndex": i, "brokerIds": others[:replicas]} for i in range(partitions)]
        topic = {"name": "t", "numPartitions": -1, "replicationFactor": -1, "assignments": places}
        topic["configs"] = [{"name": name, "value": value} for name, value in (settings or {}).items()]
        self.ask("CreateTopics", 7, topics=[topic], timeoutMs=30_000)

    def ask(self, name, version, **request) -> dict:
        return insist(self.connection, API(name, version), request)

    def first_partition(self) -> dict:
        [topic] = self.ask("Metadata", 9, topics=[{"name": "t"}])["topics"]
        return topic["partitions"][0]

    def produce(self, batch, acks=-1, name=None) -> int:
        """To the first partition. Returns the offset."""
        data = {"name": "t", "partitionData": [{"index": 0, "records": batch}]}
        request = {"transactionalId": name, "acks": acks, "timeoutMs": 30_000, "topicData": [data]}
        with wire.Connection(self.leader.address) as leader:
            [topic] = insist(leader, API("Produce", 9), request)["responses"]
        return topic["partitionResponses"][0]["baseOffset"]

    def begin(self, name, given=None) -> dict:
        """A transaction over all partitions, of a new producer unless one is `given`."""
        given = given or self.ask(
            "InitProducerId", 1, transactionalId=name, transactionTimeoutMs=600_000
        )
        self.ask(
            "AddPartitionsToTxn",
            3,
            v3AndBelowTransactionalId=name,
            v3AndBelowProducerId=given["producerId"],
            v3AndBelowProducerEpoch=given["producerEpoch"],
            v3AndBelowTopics=[{"name": "t", "partitions": list(range(self.partitions))}],
        )
        return {"transactionalId": name} | {k: given[k] for k in ("producerId", "producerEpoch")}

    def commit_while_leader_is_frozen(self, count):
        producers = [self.begin(f"id-{number}") for number in range(count)]
        freeze(self.leader)
        for producer in producers:
            self.ask("EndTxn", 3, committed=True, **producer)

    def require_ended(self, count, seconds=30):
        def states():
            listed = self.ask("ListTransactions", 0)["transactionStates"]
            return dict(Counter(one["transactionState"] for one in listed))

        require("transactions", {"CompleteCommit": count}, states, seconds)


@case("frozen: more markers wait for a leader than it reads in one request", own_process=True)
def too_many(context: Context):
    # With that memory a request has 32,768 elements at most.
    with context.own_cluster(SETTINGS | {"memory.max": str(128 << 20)}) as cluster:
        scene = Scene(cluster, partitions=200)
        scene.commit_while_leader_is_frozen(250)
        scene.leader.process.send_signal(signal.SIGCONT)
        scene.require_ended(250)


@case("frozen: markers for a leader that is taken out go to the next one", own_process=True)
def unregistered(context: Context):
    with context.own_cluster(SETTINGS) as cluster:
        scene = Scene(cluster, partitions=3, replicas=2)
        scene.commit_while_leader_is_frozen(1100)
        scene.ask("UnregisterBroker", 0, brokerId=scene.leader_id)
        scene.require_ended(1100, BEFORE_GIVING_UP)
        scene.leader.kill()
        scene.leader.start()


@case("frozen: markers for a leader that is fenced go to the next one at once", own_process=True)
def fenced(context: Context):
    brief = {"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"}
    with context.own_cluster(SETTINGS | brief) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        scene.commit_while_leader_is_frozen(1)
        scene.require_ended(1, BEFORE_GIVING_UP)
        scene.leader.process.send_signal(signal.SIGCONT)


@case("frozen: a leader names the partition whose follower lags", own_process=True)
def lagging(context: Context):
    brief = {"replica.lag.time.max.ms": "1000", "broker.session.timeout.ms": "120000"}
    with context.own_cluster(SETTINGS | brief) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        scene.produce(wire.batch([b"on both"]))
        freeze(scene.other)
        scene.produce(wire.batch([b"on one"]), acks=1)
        line = "are to leave the in-sync replicas of t-0"
        require("the warning", True, lambda: line in scene.leader.log_text())
        scene.other.process.send_signal(signal.SIGCONT)


@case("frozen: records that wait for their coordinator stay within memory.max", own_process=True)
def unverified(context: Context):
    memory, produce = 128 << 20, API("Produce", 9)
    with context.own_cluster(SETTINGS | {"memory.max": str(memory)}) as cluster, ExitStack() as held:
        scene = Scene(cluster, partitions=2)
        producer = scene.begin("id")
        writer = (producer["producerId"], producer["producerEpoch"], 0)
        batch = wire.batch([b"x" * 900_000], attributes=16, producer=writer)

        def request(name, partition):
            data = {"name": "t", "partitionData": [{"index": partition, "records": batch}]}
            return {"transactionalId": name, "acks": 1, "timeoutMs": 30_000, "topicData": [data]}

        leader = held.enter_context(wire.Connection(scene.leader.address))
        insist(leader, produce, request("id", 0))
        freeze(scene.coordinator)
        # Nobody has to be asked about so long an id.
        found = errors(produce.ask(leader, request("x" * 40_000, 1)))
        assert found == {"INVALID_PRODUCER_ID_MAPPING"}, f"a long id hears {found}"
        body = produce.encode(request("id", 1))
        for _ in range(300):
            other = held.enter_context(wire.Connection(scene.leader.address))
            other.socket.sendall(other.frame(produce.key, produce.version, body))
        assert (taken := scene.leader.resident_bytes()) < memory, f"it takes {taken >> 20} MB"
        scene.coordinator.process.send_signal(signal.SIGCONT)
        insist(leader, produce, request("id", 1))


@case("frozen: producers that give up waiting for a follower leave nothing behind", own_process=True)
def given_up(context: Context):
    produce, count = API("Produce", 3), 100
    # The follower stays in sync.
    patient = {"broker.session.timeout.ms": "120000", "replica.lag.time.max.ms": "120000"}
    with context.own_cluster(SETTINGS | patient) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        scene.produce(batch := wire.batch([b"x"]))

        def send(connection, milliseconds):
            data = {"name": "t", "partitionData": [{"index": 0, "records": batch}]}
            body = produce.encode({"acks": -1, "timeoutMs": milliseconds, "topicData": [data]})
            frames = [connection.frame(produce.key, produce.version, body) for _ in range(count)]
            connection.socket.sendall(b"".join(frames))

        def time_out(connection):
            send(connection, 0)
            for _ in range(count):
                connection.answer()

        def hang_up(connection):
            before = scene.produce(batch, acks=1)
            send(connection, 600_000)
            require("all are appended", True, lambda: scene.produce(batch, acks=1) > before + count)
            reset_at_the_end(connection)

        freeze(scene.other)
        with wire.Connection(scene.leader.address) as waiting:
            send(waiting, 600_000)
            for give_up in (time_out, hang_up):
                before = scene.leader.resident_bytes()
                for _ in range(200):
                    with wire.Connection(scene.leader.address) as connection:
                        give_up(connection)
                grown = scene.leader.resident_bytes() - before
                assert grown < 8 << 20, f"{give_up.__name__}: the leader grew by {grown >> 20} MB"
            scene.other.process.send_signal(signal.SIGCONT)
            for _ in range(count):
                assert wire.read_produced(waiting.answer())[0] == 0, "who waited is refused"


@case("frozen: requests of closed connections that wait for a controller have a bound", own_process=True)
def abandoned(context: Context):
    memory, create = 128 << 20, API("CreateTopics", 7)
    with context.own_cluster({"memory.max": str(memory)}) as cluster:
        node, *others = cluster.nodes
        with wire.Connection(node.address) as connection:
            metadata = {"topicName": "__cluster_metadata", "partitions": [{"partitionIndex": 0}]}
            [topic] = insist(connection, API("DescribeQuorum", 0), {"topics": [metadata]})["topics"]
        if topic["partitions"][0]["leaderId"] == 1:
            node, others[0] = others[0], node
        topic = {"name": "t", "numPartitions": 1, "replicationFactor": 1}
        topic["configs"] = [{"name": "retention.ms", "value": "0" * 30_000}] * 10
        request = {"topics": [topic], "timeoutMs": 600_000, "validateOnly": True}
        body = create.encode(request)

        for other in others:
            freeze(other)
        for _ in range(200):
            with wire.Connection(node.address) as connection:
                reset_at_the_end(connection)
                connection.send_raw(connection.frame(create.key, create.version, body) * 4)
                # Another kind of request is served, and meanwhile those are read.
                wire.api_versions_v0(node.address)
        assert (taken := node.resident_bytes()) < memory // 2, f"it takes {taken >> 20} MB"
        for other in others:
            other.process.send_signal(signal.SIGCONT)

        def is_served():
            with suppress(wire.Closed, ConnectionError), wire.Connection(node.address) as connection:
                return bool(create.ask(connection, request))

        require("served again", True, is_served)


@case("frozen: what a follower missed is not committed by a restart without a leader", 120, True)
def restart_without_leader(context: Context):
    """Compaction goes up to the high watermark, and would keep lost records instead of committed ones."""
    with context.own_cluster(SETTINGS) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        first, second = scene.leader, scene.other
        scene.produce(wire.batch([b"x"]))
        freeze(second)
        scene.produce(wire.batch([b"x"]), acks=1)
        first.kill()
        second.process.send_signal(signal.SIGCONT)
        require("the leader", scene.other_id, lambda: scene.first_partition()["leaderId"])
        second.stop()
        first.start().stop()
        mark = checkpoint(first, "replication-offset-checkpoint")
        assert mark in (0, 1), f"the checkpoint says {mark}, one record is committed"
        cluster.all_at_once([first, second], lambda node: node.start())


#: Whatever compaction may take goes at once.
EAGER = {
    "cleanup.policy": "compact",
    "delete.retention.ms": "0",
    "min.cleanable.dirty.ratio": "0",
    "segment.ms": "1",
}


@case("frozen: a replica that is away misses no deletion and no abort of a compacted topic", 120, True)
def away_from_compaction(context: Context):
    with context.own_cluster(SETTINGS | {"log.cleaner.backoff.ms": "20"}) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2, settings=EAGER)
        first, second = scene.leader, scene.other

        def put(key, value, name=None, **batch):
            return scene.produce(wire.batch([value], body=wire.record(0, key, value), **batch), name=name)

        def put_in(transaction, sequence, value):
            writer = (transaction["producerId"], transaction["producerEpoch"], sequence)
            put(value, value, "id", attributes=16, producer=writer)

        def compact(*nodes):
            """Three rounds of each: for a transaction's records, its marker's horizon, the marker."""
            for _ in range(3):
                offset = put(b"filler", b"filler")

                def is_clean():
                    put(b"filler", b"filler")
                    return all((checkpoint(node, "cleaner-offset-checkpoint") or 0) > offset for node in nodes)

                require("they have compacted", True, is_clean)

        def values(node):
            return [value for value in committed(node.address, "t")[0] if value != b"filler"]

        put(b"key", b"deleted")
        transaction = scene.begin("id")
        put_in(transaction, 0, b"aborted")
        second.stop()
        put(b"key", None)
        scene.ask("EndTxn", 3, committed=False, **transaction)
        put_in(scene.begin("id", transaction), 1, b"committed")
        scene.ask("EndTxn", 3, committed=True, **transaction)
        compact(first)

        second.start()
        require("replicas in sync", 2, lambda: len(scene.first_partition()["isrNodes"]))
        # Once the first is away, the second keeps the tombstone for it.
        compact(first, second)
        require("values, now that all have the deletion", [b"committed"], lambda: values(first))
        first.stop()
        require("the leader", scene.other_id, lambda: scene.first_partition()["leaderId"])
        require("values of who was away", [b"committed"], lambda: values(second), seconds=10)
        first.start()


@case("frozen: retention goes on under a restarted leader that nobody asks", 120, True)
def unasked(context: Context):
    """It stops at the high watermark, which a restart takes from a checkpoint of before the records."""
    with context.own_cluster(SETTINGS | {"log.retention.check.interval.ms": "1000"}) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2, settings={"retention.ms": "-1"})
        scene.produce(wire.batch([b"x"]))
        scene.other.stop()
        scene.leader.stop()
        (scene.leader.directory / "data" / "replication-offset-checkpoint").write_text("0\n1\nt 0 0\n")
        scene.leader.start()
        setting = {"name": "retention.ms", "configOperation": 0, "value": "1"}
        topic = {"resourceType": 2, "resourceName": "t", "configs": [setting]}
        scene.ask("IncrementalAlterConfigs", 1, resources=[topic])
        first = scene.leader.directory / "data" / "t-0" / f"{0:020}.log"
        require("the first segment is there", False, first.exists, seconds=10)
        scene.other.start()


@case("frozen: a leader that is killed shows what was committed a checkpoint's interval before", 120, True)
def checkpointed(context: Context):
    interval = {"replica.high.watermark.checkpoint.interval.ms": "100", "min.insync.replicas": "2"}
    with context.own_cluster(SETTINGS | interval) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        scene.produce(wire.batch([b"x"]))
        mark = partial(checkpoint, scene.leader, "replication-offset-checkpoint")
        require("the checkpoint", 1, mark, seconds=10)
        scene.other.stop()
        scene.leader.kill()
        scene.leader.start()
        require("records", [[b"x"]], lambda: committed(scene.leader.address, "t"))
        scene.other.start()

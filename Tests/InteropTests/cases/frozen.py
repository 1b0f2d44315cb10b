"""While a broker is frozen: what piles up for it has a bound, and nothing is forgotten."""

import signal
from collections import Counter
from contextlib import ExitStack

import wire
from definitions import API, errors
from harness import Context, case, require

#: One coordinator, which needs no other node.
SETTINGS = {
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


def insist(connection, api, request) -> dict:
    """Asks until the answer has no error."""
    answers = []

    def ask():
        answers.append(api.ask(connection, request))
        return errors(answers[-1])

    require(f"errors of {api}", set(), ask)
    return answers[-1]


class Scene:
    """The topic "t", on other nodes than the coordinator."""

    def __init__(self, cluster, partitions, replicas=1):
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
        self.ask("CreateTopics", 7, topics=[topic], timeoutMs=30_000)

    def ask(self, name, version, **request) -> dict:
        return insist(self.connection, API(name, version), request)

    def begin(self, name) -> dict:
        """A transaction over all partitions."""
        given = self.ask("InitProducerId", 1, transactionalId=name, transactionTimeoutMs=600_000)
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
        self.leader.process.send_signal(signal.SIGSTOP)
        for producer in producers:
            self.ask("EndTxn", 3, committed=True, **producer)

    def require_ended(self, count):
        def states():
            listed = self.ask("ListTransactions", 0)["transactionStates"]
            return dict(Counter(one["transactionState"] for one in listed))

        require("transactions", {"CompleteCommit": count}, states)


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
        scene.leader.kill()
        scene.require_ended(1100)
        scene.leader.start()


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
        scene.coordinator.process.send_signal(signal.SIGSTOP)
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


@case("frozen: what a follower missed is not committed by a restart without a leader", 120, True)
def restart_without_leader(context: Context):
    """Compaction goes up to the high watermark, and would keep lost records instead of committed ones."""
    with context.own_cluster(SETTINGS) as cluster:
        scene = Scene(cluster, partitions=1, replicas=2)
        first, second = scene.leader, scene.other

        def produce(acks):
            data = {"name": "t", "partitionData": [{"index": 0, "records": wire.batch([b"x"])}]}
            with wire.Connection(first.address) as leader:
                request = {"acks": acks, "timeoutMs": 30_000, "topicData": [data]}
                insist(leader, API("Produce", 9), request)

        def leader_id():
            [topic] = scene.ask("Metadata", 9, topics=[{"name": "t"}])["topics"]
            return topic["partitions"][0]["leaderId"]

        produce(acks=-1)
        second.process.send_signal(signal.SIGSTOP)
        produce(acks=1)
        first.kill()
        second.process.send_signal(signal.SIGCONT)
        require("the leader", scene.other_id, leader_id)
        second.stop()
        first.start().stop()
        [checkpoint] = first.directory.rglob("replication-offset-checkpoint")
        [line] = [line for line in checkpoint.read_text().splitlines() if line.startswith("t 0 ")]
        assert line in ("t 0 0", "t 0 1"), f"the checkpoint says '{line}', one record is committed"
        cluster.all_at_once([first, second], lambda node: node.start())

"""Markers that pile up for a leader which is frozen: every transaction ends all the same."""

import signal
from collections import Counter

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


class Backlog:
    """Transactions over all partitions of a topic. They commit while its leader is frozen."""

    def __init__(self, cluster, count, partitions, replicas):
        self.count = count
        with wire.Connection(cluster.nodes[0].address) as any_node:
            found = insist(any_node, API("FindCoordinator", 1), {"key": "x", "keyType": 1})
        others = [number for number in (1, 2, 3) if number != found["nodeId"]]
        self.leader_id, self.leader = others[0], cluster.nodes[others[0] - 1]
        self.coordinator = wire.Connection(cluster.nodes[found["nodeId"] - 1].address, 60)

        places = [{"partitionIndex": i, "brokerIds": others[:replicas]} for i in range(partitions)]
        topic = {"name": "t", "numPartitions": -1, "replicationFactor": -1, "assignments": places}
        self.ask("CreateTopics", 7, topics=[topic], timeoutMs=30_000)
        producers = [self.begin(f"id-{number}", partitions) for number in range(count)]
        self.leader.process.send_signal(signal.SIGSTOP)
        for producer in producers:
            self.ask("EndTxn", 3, committed=True, **producer)

    def ask(self, name, version, **request) -> dict:
        return insist(self.coordinator, API(name, version), request)

    def begin(self, name, partitions) -> dict:
        given = self.ask("InitProducerId", 1, transactionalId=name, transactionTimeoutMs=600_000)
        self.ask(
            "AddPartitionsToTxn",
            3,
            v3AndBelowTransactionalId=name,
            v3AndBelowProducerId=given["producerId"],
            v3AndBelowProducerEpoch=given["producerEpoch"],
            v3AndBelowTopics=[{"name": "t", "partitions": list(range(partitions))}],
        )
        return {"transactionalId": name} | {k: given[k] for k in ("producerId", "producerEpoch")}

    def require_ended(self):
        def states():
            listed = self.ask("ListTransactions", 0)["transactionStates"]
            return dict(Counter(one["transactionState"] for one in listed))

        with self.coordinator:
            require("transactions", {"CompleteCommit": self.count}, states)


@case("markers: more wait for a leader than it reads in one request", own_process=True)
def too_many(context: Context):
    # With that memory a request has 32,768 elements at most.
    with context.own_cluster(SETTINGS | {"memory.max": str(128 << 20)}) as cluster:
        backlog = Backlog(cluster, count=250, partitions=200, replicas=1)
        backlog.leader.process.send_signal(signal.SIGCONT)
        backlog.require_ended()


@case("markers: those that wait for a broker which is taken out go to the next leader", 120, True)
def unregistered(context: Context):
    with context.own_cluster(SETTINGS) as cluster:
        backlog = Backlog(cluster, count=1100, partitions=3, replicas=2)
        backlog.ask("UnregisterBroker", 0, brokerId=backlog.leader_id)
        backlog.leader.kill()
        backlog.require_ended()
        backlog.leader.start()

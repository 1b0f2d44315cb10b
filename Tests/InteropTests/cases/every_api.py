"""Two rules that hold for every API that a broker or a controller announces.

The requests are built from the definitions, so a new API is tried without a new line here.
Those that need a group's member or a node's epoch have none, and are refused also without repeats.
"""

from contextlib import contextmanager

import secure
import wire
from cluster import free_ports
from definitions import API, errors, inner_parts, log_in, own_error
from harness import Context, case, require

REPEATS = 500
METADATA_LOG = "__cluster_metadata"
TOPIC_RESOURCE, READ, ALLOW = 2, 3, 3

#: Kafka asks for no right here: clients need these to log in and to find the brokers.
OPEN = {
    "broker": {"ApiVersions", "SaslHandshake", "SaslAuthenticate", "DescribeCluster"},
    "controller": {"ApiVersions", "SaslHandshake", "SaslAuthenticate"},
}
#: These lists come without an error, and leave out what the user may not see.
FILTERED = {"ListGroups", "ListTransactions"}
#: Lists in which each entry gets an answer of its own.
EACH_ANSWERED = {
    # Clients match the results to their entries by position.
    ("CreateAcls", "creations"),
    ("DeleteAcls", "filters"),
    # Nodes bundle separate orders here, and two may be alike. The rule holds within each.
    ("WriteTxnMarkers", "markers"),
    ("AddPartitionsToTxn", "transactions"),
}

#: Values that make a request valid, by `field`, or by `list.field` for one in a list's elements.
VALUES = {
    "acks": -1,
    "timeoutMs": 5000,
    "transactionTimeoutMs": 60_000,
    "sessionTimeoutMs": 10_000,
    "rebalanceTimeoutMs": 10_000,
    "replicaId": -1,
    "topicName": METADATA_LOG,
    "partitionMaxBytes": 1000,
    "forgottenTopicsData": [],
    "statesFilter": [],
    "typesFilter": [],
    "stateFilters": [],
    "producerIdFilters": [],
    "memberId": "",
    "numPartitions": 1,
    "replicationFactor": 1,
    "count": 2,
    "replicas": [1],
    "resourceType": TOPIC_RESOURCE,
    "resourceTypeFilter": TOPIC_RESOURCE,
    "resourceTypes": [TOPIC_RESOURCE],
    "configurationKeys": ["retention.ms"],
    "configs.name": "retention.ms",
    "configs.value": "86400000",
    "principal": "User:other",
    "host": "127.0.0.1",
    "operation": READ,
    "permissionType": ALLOW,
    "entityType": "user",
    "ops.key": "producer_byte_rate",
    "ops.value": 1e6,
    "deletions": [],
    "upsertions.mechanism": 1,
    "iterations": 4096,
    "salt": b"salt",
    "saltedPassword": bytes(32),
}
#: Where an API needs other values than those.
OWN_VALUES = {
    "CreateTopics": {"assignments": []},
    "CreatePartitions": {"assignments": None},
    "InitProducerId": {"producerId": -1, "producerEpoch": -1},
    "ConsumerGroupHeartbeat": {"memberId": "member", "topicPartitions": []},
    "ShareGroupHeartbeat": {"memberId": "member"},
    "ShareFetch": {"memberId": "member", "acknowledgementBatches": []},
    "ShareAcknowledge": {"memberId": "member", "shareSessionEpoch": 1},
    "FetchSnapshot": {"topics.name": METADATA_LOG},
    "AlterStandby": {"records": [{"value": b""}]},
    "AlterArchiveFolder": {"records": [{"value": b""}]},
}


class Subject:
    """A topic with a record, a group, a transaction and a SCRAM user, all of one name.

    It gets a share group with the first request that needs one.
    """

    def __init__(self, connection, name):
        self.connection, self.name = connection, name
        self.values = VALUES | {"records": wire.batch([b"value"])}
        topic = {"name": name, "numPartitions": 1, "replicationFactor": 1}
        created = API("CreateTopics", 7).ask(connection, {"topics": [topic]})
        self.values["topicId"] = created["topics"][0]["topicId"]
        directories = API("DescribeLogDirs", 1).ask(connection, {})
        self.values["path"] = directories["results"][0]["logDir"]
        self._make(API("Produce", 3))
        for key_type in (0, 1):
            self._make(API("FindCoordinator", 1), keyType=key_type)
        self._make(API("OffsetCommit", 2))
        self._make(API("AlterUserScramCredentials", 0))
        producer = self._make(API("InitProducerId", 0))["producerId"]
        self.values |= {"producerId": producer, "v3AndBelowProducerId": producer}
        self._make(API("AddOffsetsToTxn", 0))
        self.has_share_group = False

    def _make(self, api, **values) -> dict:
        response = {}

        def attempt():
            response.update(api.ask(self.connection, self.request(api) | values))
            return errors(response)

        require(f"errors of {api}", set(), attempt, seconds=10)
        return response

    def request(self, api: API) -> dict:
        """Every list has one element, and every name is this subject's."""
        values = self.values | OWN_VALUES.get(api.name, {})
        if api.name == "CreateTopics":
            values["topics.name"] = f"{self.name}-new"
        if "Share" in api.name:
            values |= {"groupId": f"{self.name}-share", "topicName": self.name}
            values["groupIds"] = [values["groupId"]]
            if not self.has_share_group:
                self.has_share_group = True
                self._make(API("AlterShareGroupOffsets", 0))

        def fill(fields, parent):
            return {field.name: value(field, parent) for field in api.present(fields)}

        def value(field, parent):
            for key in (f"{parent}.{field.name}", field.name):
                if key in values:
                    return values[key]
            if field.is_list and field.fields:
                return [fill(field.fields, field.name)]
            if field.is_list:
                return [{"string": self.name, "uuid": bytes(16)}.get(field.kind, 0)]
            return self.name if field.initial == "" else field.initial

        return fill(api.request, "")


def connect(address, user) -> wire.Connection:
    connection = wire.Connection(address, tls=secure.client_tls())
    assert not errors(log_in(connection, "PLAIN", f"\0{user}\0{secure.PASSWORDS[user]}"))
    return connection


@contextmanager
def closed_node(context: Context):
    """Yields the addresses of a node that is broker and controller, by role."""
    controller = f"127.0.0.1:{free_ports(1)[0]}"
    settings = secure.CLOSED_NODE | {
        "listeners": f"SASL_SSL://127.0.0.1:0,CONTROLLER://{controller}",
        "process.roles": "broker,controller",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller}",
        "group.initial.rebalance.delay.ms": 0,
    }
    for log in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic"):
        settings |= {f"{log}.num.partitions": 1, f"{log}.replication.factor": 1}
    with context.own_broker(settings) as node:
        yield {"broker": node.address, "controller": controller}
        node.require_alive()


def announced(address):
    """Each API as the list of its versions."""
    with connect(address, "node") as connection:
        served = wire.read_api_versions(connection.ask(wire.API_VERSIONS, 0), 0)
    for key, (low, high) in served.items():
        # Produce is announced from 0 for old librdkafka's sake and served from 3, as in Kafka 4.
        low = 3 if key == wire.PRODUCE else low
        yield [API(key, version) for version in range(low, high + 1)]


def require_none(faults):
    for fault in faults:
        print(f"    {fault}")
    assert not faults, f"the {len(faults)} answers above"


@case("every API refuses a user without rights, in every version", own_process=True)
def rights(context: Context):
    faults = []
    with closed_node(context) as addresses, connect(addresses["broker"], "node") as operator:
        subject = Subject(operator, "guarded")
        for role, address in addresses.items():
            apis = [api for versions in announced(address) for api in versions]
            with connect(address, "alice") as alice:
                for api in (api for api in apis if api.name not in OPEN[role]):
                    request = subject.request(api)
                    response = api.ask(alice, request)
                    # DescribeLogDirs has no field for the error before version 3.
                    if api.name in FILTERED or (api.name == "DescribeLogDirs" and api.version < 3):
                        assert inner_parts(api.ask(operator, request)), f"{api} lists nothing"
                        is_refused = not inner_parts(response)
                    else:
                        is_refused = any("AUTHORIZATION" in error for error in errors(response))
                    if not is_refused:
                        faults.append(f"{role}, {api}: {response}")
    require_none(faults)


def with_repeats(part: dict):
    """For each list at any depth: its path, and `part` with that list's element repeated."""
    for name, value in part.items():
        if isinstance(value, list) and value:
            yield name, part | {name: value * REPEATS}
            if isinstance(value[0], dict):
                for path, element in with_repeats(value[0]):
                    yield f"{name}.{path}", part | {name: [element]}


def answers(part: dict) -> int:
    """How many things are answered without an error. A topic without partitions is no answer."""
    if own_error(part):
        return 0
    if inner := inner_parts(part):
        return sum(map(answers, inner))
    is_empty = [] in (part.get("partitions"), part.get("resultsByPartition"))
    return 0 if is_empty and own_error(part) is None else 1


def repeated_answers(api: API, address, request: dict):
    """The lists of `request` whose repeats are answered, in words."""
    for path, repeating in with_repeats(request):
        with connect(address, "node") as connection:
            try:
                count = answers(api.ask(connection, repeating))
            except wire.Closed:
                # A refusal, unless the request is not answered without repeats either.
                with connect(address, "node") as another:
                    api.ask(another, request)
                continue
        if count >= REPEATS and (api.name, path) not in EACH_ANSWERED:
            yield f"{api}, {path}: {count} answers"


@case("every API answers once, or refuses, what a request names 500 times", own_process=True)
def repeats(context: Context):
    # The newest version of each API, and in the full form the oldest, too.
    ends = [-1] if context.short else [0, -1]
    faults = []
    with closed_node(context) as addresses, connect(addresses["broker"], "node") as operator:
        for role, address in addresses.items():
            apis = [versions[end] for versions in announced(address) for end in ends]
            for api in dict.fromkeys(apis):
                if any(field.is_list for field in api.present(api.request)):
                    # A new subject each time: some requests delete what they name.
                    request = Subject(operator, context.topic("repeated")).request(api)
                    faults += [f"{role}, {one}" for one in repeated_answers(api, address, request)]
    require_none(faults)

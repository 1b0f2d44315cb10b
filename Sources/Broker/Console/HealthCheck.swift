internal import ApusHealth
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// `POST /health`: asks the cluster what `apus cluster` asks, and replies with the same findings.
///
/// Metadata comes first. All other requests then go out together, so brokers that hang cost one
/// timeout in all. Responses arrive on any thread, and the last one sends the reply.
final class HealthCheck: Sendable {
    private struct State {
        var facts = ClusterFacts()
        /// Starts at 1 so that the count cannot reach 0 before every request is sent.
        var unanswered = 1
    }

    private let call: ConsoleCall
    private let state = Mutex(State())

    init(_ call: ConsoleCall) { self.call = call }

    func run() {
        var request = MetadataRequest()
        request.topics = nil
        request.allowAutoTopicCreation = false
        call.ask(request, version: 9, of: nil) { [self] metadata in
            state.withLock { $0.facts.addPartitions(of: metadata) }
            askForQuorum()
            askForFencedBrokers()
            for broker in metadata.brokers.map({ BrokerID($0.nodeId) }) {
                askForDirectories(of: broker)
                askForClock(of: broker)
                ask(GroupTrouble.request, version: 5, of: broker) { response, facts in
                    facts.groupTroubles += response.map { GroupTrouble.all(in: $0) } ?? []
                }
            }
            askCoordinators(metadata)
            finishOne()
        }
    }

    /// - Parameter record: gets nil if the broker does not respond.
    private func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID? = nil,
        record: @escaping @Sendable (Request.Response?, inout ClusterFacts) -> Void
    ) {
        state.withLock { $0.unanswered += 1 }
        call.backend.ask(request, version: version, of: broker, as: call.user, from: call.address) {
            [self] response in
            state.withLock { record(response, &$0.facts) }
            finishOne()
        }
    }

    private func finishOne() {
        let facts = state.withLock { state -> ClusterFacts? in
            state.unanswered -= 1
            return state.unanswered == 0 ? state.facts : nil
        }
        guard let facts else { return }
        call.inLane { [call] in call.reply(Reply(json: facts.json)) }
    }

    private func askForQuorum() {
        var request = DescribeQuorumRequest()
        request.topics = [.init()]
        request.topics[0].topicName = "__cluster_metadata"
        request.topics[0].partitions = [.init()]
        ask(request, version: 2) { response, facts in
            if let response { facts.addQuorum(response) } else { facts.hasController = false }
        }
    }

    private func askForFencedBrokers() {
        var request = DescribeClusterRequest()
        request.includeFencedBrokers = true
        ask(request, version: 2) { response, facts in
            for broker in response?.brokers ?? [] where broker.isFenced {
                facts.fencedBrokers.append(BrokerID(broker.brokerId))
            }
        }
    }

    private func askForDirectories(of broker: BrokerID) {
        var request = DescribeLogDirsRequest()
        request.topics = []
        ask(request, version: 4, of: broker) { response, facts in
            guard let response else {
                let sentence = "broker \(broker) does not respond; check that it is running"
                return facts.unreachable.append(("Broker \(broker)", sentence))
            }
            facts.addDirectories(response, of: broker)
        }
    }

    private func askForClock(of broker: BrokerID) {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", "0")
        request.includeWallClock = true
        let clock = call.world.clock
        let before = clock.wall().rawValue
        ask(request, version: 3, of: broker) { response, facts in
            guard let theirs = response?.wallClockMs, (0..<Int64.max / 2).contains(theirs) else {
                return
            }
            let after = max(before, clock.wall().rawValue)
            facts.clocks.append((broker, theirs - after...theirs - before))
        }
    }

    private func askCoordinators(_ metadata: MetadataResponse) {
        forEachLeader(of: CoordinatorProbe.groupTopic, metadata) { broker, ids, probe in
            var request = DescribeGroupsRequest()
            request.groups = ids
            ask(request, version: 5, of: broker) { response, facts in
                let errors = response?.groups.map { ($0.groupId, $0.errorCode) }
                facts.unloaded += probe.unloaded(errors ?? []).map { (broker, $0) }
            }
        }
        forEachLeader(of: CoordinatorProbe.transactionTopic, metadata) { broker, ids, probe in
            var request = DescribeTransactionsRequest()
            request.transactionalIds = ids
            ask(request, version: 0, of: broker) { response, facts in
                let errors = response?.transactionStates.map { ($0.transactionalId, $0.errorCode) }
                facts.unloaded += probe.unloaded(errors ?? []).map { (broker, $0) }
            }
        }
    }

    private func forEachLeader(
        of topic: String, _ metadata: MetadataResponse,
        _ body: (BrokerID, [String], CoordinatorProbe) -> Void
    ) {
        guard let partitions = metadata.topics.first(where: { $0.name == topic })?.partitions else {
            return
        }
        let probe = CoordinatorProbe(topic: topic, partitionCount: partitions.count)
        for broker in metadata.brokers {
            let ids = partitions.filter { $0.leaderId == broker.nodeId }.compactMap {
                probe.ids[PartitionIndex($0.partitionIndex)]
            }
            if !ids.isEmpty { body(BrokerID(broker.nodeId), ids, probe) }
        }
    }
}

extension ClusterFacts {
    fileprivate var json: JSONValue {
        let entries = findings.map { finding -> JSONValue in
            [
                "severity": .string(finding.severity == .problem ? "problem" : "warning"),
                "label": .string(finding.label), "subject": .string(finding.subject),
                "sentence": .string(finding.sentence),
                "topics": .array(finding.topics.map(JSONValue.string)),
            ]
        }
        return ["findings": .array(entries)]
    }
}

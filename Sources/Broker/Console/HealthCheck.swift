internal import ApusHealth
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// `POST /health`: sends the questions of `HealthSurvey`, and replies with the findings.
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
            ask(HealthSurvey.quorum)
            ask(HealthSurvey.fencedBrokers)
            for broker in metadata.brokers.map({ BrokerID($0.nodeId) }) {
                ask(HealthSurvey.directories(of: broker), of: broker)
                ask(HealthSurvey.clock(of: broker, against: call.world.clock), of: broker)
                ask(HealthSurvey.groupTroubles, of: broker)
            }
            ask(HealthSurvey.groupCoordinators, metadata)
            ask(HealthSurvey.transactionCoordinators, metadata)
            finishOne()
        }
    }

    private func ask<Request>(_ question: HealthQuestion<Request>, of broker: BrokerID? = nil) {
        state.withLock { $0.unanswered += 1 }
        call.backend.ask(
            question.request, version: question.version, of: broker, as: call.user,
            from: call.address
        ) { [self] response in
            state.withLock { question.record(response, &$0.facts) }
            finishOne()
        }
    }

    private func ask<Request>(_ probe: CoordinatorProbe<Request>, _ metadata: MetadataResponse) {
        let partitions = metadata.topics.first { $0.name == probe.topic }?.partitions ?? []
        let questions = probe.questions(
            for: partitions.map { (PartitionIndex($0.partitionIndex), BrokerID($0.leaderId)) })
        for broker in metadata.brokers.map({ BrokerID($0.nodeId) }) {
            if let question = questions[broker] { ask(question, of: broker) }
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

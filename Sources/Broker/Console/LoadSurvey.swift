internal import ApusHTTP
internal import ApusHealth
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// `POST /clients`: asks every broker what its clients have lately done, and replies as `apus top --nodes` would.
///
/// Responses arrive on any thread, and the last one sends the reply.
final class LoadSurvey: Sendable {
    private struct Answer {
        let broker: BrokerID
        /// It has an error if the broker has not responded.
        let response: DescribeClientLoadResponse
    }

    private static let mostClients = 1000

    private static var silence: DescribeClientLoadResponse {
        var response = DescribeClientLoadResponse()
        response.errorCode = ErrorCode.networkException.rawValue
        return response
    }

    private let call: ConsoleCall
    private let answers = Mutex<[Answer]>([])

    init(_ call: ConsoleCall) { self.call = call }

    func run() {
        var request = MetadataRequest()
        request.topics = []
        call.ask(request, version: 9, of: nil) { [self] metadata in
            let brokers = metadata.brokers.map { BrokerID($0.nodeId) }
            if brokers.isEmpty { return try reply([]) }
            for broker in brokers { ask(broker, among: brokers.count) }
        }
    }

    private func ask(_ broker: BrokerID, among count: Int) {
        call.backend.ask(
            DescribeClientLoadRequest(), version: 0, of: broker, as: call.user, from: call.address
        ) { [self] response in
            let all = answers.withLock { answers -> [Answer] in
                answers.append(
                    Answer(broker: broker, response: response ?? Self.silence))
                return answers
            }
            guard all.count == count else { return }
            call.inLane { [self] in try reply(all.sorted { $0.broker < $1.broker }) }
        }
    }

    private func reply(_ answers: [Answer]) throws {
        let denial = ErrorCode.clusterAuthorizationFailed
        if answers.contains(where: { $0.response.errorCode == denial.rawValue }) {
            throw HTTPRefusal(.forbidden, "\(denial.name): This needs Describe on the cluster.")
        }
        let clients = BusyClient.ranked(answers.map(\.response))
        let ordered = clients.filter { !$0.isNode } + clients.filter(\.isNode)
        let silent = answers.filter { $0.response.errorCode != 0 }.map {
            "broker \($0.broker) did not respond, or is not this version of Apus"
        }
        call.reply(
            Reply(json: [
                "clients": .array(ordered.prefix(Self.mostClients).map(\.json)),
                "gap": .string(silent.joined(separator: "; ")),
            ]))
    }
}

extension BusyClient {
    fileprivate var json: JSONValue {
        func whole(_ rate: Double) -> JSONValue { .integer(Int64(rate.rounded(.up))) }
        return [
            "principal": .optional(principal), "id": .optional(clientID),
            "address": .string(address), "isNode": .bool(isNode), "software": .string(software),
            "requests": whole(requests), "bytesIn": whole(bytesIn), "bytesOut": whole(bytesOut),
            "errors": whole(errors), "throttled": whole(throttledPercent), "signs": .string(remark),
        ]
    }
}

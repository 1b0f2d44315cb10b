import ApusPrimitives
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusCoordination
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusServer

@Suite("Requests on their way to the controller") struct ControllerRequestTests {
    @Test("a registration says which epoch of its broker the sender has seen")
    func seenEpoch() {
        var request = BrokerRegistrationRequest()
        #expect(request.seenEpoch == nil)
        for epoch in [BrokerEpoch(7), BrokerEpoch.none] {
            request.seenEpoch = epoch
            #expect(request.seenEpoch == epoch && request.unknownTaggedFields.count == 1)
        }
    }

    @Test("directory assignments are sent in parts that Kafka's controllers accept")
    func assignments() {
        let replicas = (0..<6000).map {
            (TopicID(high: 1, low: UInt64($0 / 700)), PartitionIndex(Int32($0)))
        }
        let places: ReplicaPlaces = [
            UUID128(high: 9, low: 1): Array(replicas[..<3000]),
            UUID128(high: 9, low: 2): Array(replicas[3000...]),
        ]
        func entries(of request: AssignReplicasToDirsRequest) -> [String] {
            request.directories.flatMap { directory in
                directory.topics.flatMap { topic in
                    topic.partitions.map {
                        "\(directory.id.low) \(topic.topicId.low) \($0.partitionIndex)"
                    }
                }
            }
        }
        let whole = AssignReplicasToDirsRequest(places, of: BrokerID(4), BrokerEpoch(7))
        var (parts, rest): ([[String]], AssignReplicasToDirsRequest?) = ([], whole)
        while let split = rest?.split() {
            #expect(split.first.brokerId == 4 && split.first.brokerEpoch == 7)
            parts.append(entries(of: split.first))
            rest = split.rest
        }
        #expect(parts.map(\.count) == [2250, 2250, 1500])
        #expect(Array(parts.joined()) == entries(of: whole))
    }

    @Test("a request is decided again after an error, and once its response is forgotten")
    func recentResponses() {
        let recent = RecentResponses()
        let served = Atomic(0)
        let replies = Atomic(0)
        var (answer, error) = (EnvelopeResponse(), EnvelopeResponse())
        (answer.responseData, error.errorCode) = (Bytes("a"), ErrorCode.notController.rawValue)
        func decisions(after id: UInt64, _ response: EnvelopeResponse) -> Int {
            let count: RecentResponses.Reply = { _ in replies.add(1, ordering: .relaxed) }
            recent.respond(to: id, count) { reply in
                served.add(1, ordering: .relaxed)
                reply(response)
            }
            return served.exchange(0, ordering: .relaxed)
        }
        #expect([error, answer, answer].map { decisions(after: 0, $0) } == [1, 1, 0])
        #expect((1...1024).allSatisfy { decisions(after: $0, answer) == 1 })
        #expect(decisions(after: 0, answer) == 1)
        let count = replies.load(ordering: .relaxed)
        #expect(count == 1028)
    }
}

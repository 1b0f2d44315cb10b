import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A topic is created again on a broker that gives topics no ids")
struct TopicsWithoutIDsTests {
    /// Has read the offsets 0 to 2, of a log that ends at 100.
    private func reading(epoch: Int32 = 0, until end: ReadEnd = .never) throws -> ConsumerRig {
        let rig = ConsumerRig(reading: [1], until: end, topicID: .zero, leaderEpoch: epoch)
        try rig.fetched(.records(0..<3, epoch: epoch))
        #expect(try rig.poll().count == 3)
        return rig
    }

    private func refuse(_ code: ErrorCode, _ rig: ConsumerRig, seconds: Int) throws {
        for _ in 0..<seconds where rig.has(FetchRequest.self) {
            try rig.fetched(.error(code))
            rig.wait(1000)
        }
    }

    private func expectNewTopic(_ rig: ConsumerRig) throws {
        #expect(try rig.lookedUp(0) == -2)
        #expect(rig.losses.map(\.kind) == [.topicRecreated] && rig.losses.map(\.offset) == [3])
        #expect(try rig.fetched(.records(0..<2)).listed == ["0@0"])
        #expect(try rig.poll() == ["0@0", "0@1"])
    }

    @Test("a consumer that has seen the deletion reads the new topic from its start")
    func deletionSeen() throws {
        let rig = try reading()
        rig.leaders = []
        try refuse(.unknownTopicOrPartition, rig, seconds: 2)
        rig.leaders = [1]
        rig.wait(1000)
        try expectNewTopic(rig)
    }

    @Test("so does one whose fetches are refused because the leader epoch has begun again")
    func olderEpoch() throws {
        let rig = try reading(epoch: 5)
        rig.leaderEpoch = 0
        try refuse(.unknownLeaderEpoch, rig, seconds: 15)
        try expectNewTopic(rig)
    }

    @Test("a read with an end does not wait for the old topic's end")
    func lowerHighWatermark() throws {
        let rig = try reading(until: .offsets([KafkaPartition("t", 0): 100]))
        var empty = FetchResponse.PartitionData()
        empty.highWatermark = 3
        try rig.fetched(empty)
        rig.wait(100)
        #expect(try rig.lookedUp(2) == -1)
        try expectNewTopic(rig)
        #expect(rig.machine.isAtEnd)
    }

    enum Trouble: CaseIterable { case missingInMetadata, unknownToLeader, olderEpoch, leaderDown }

    @Test("one stale broker does not make it read a topic again", arguments: Trouble.allCases)
    func staleBroker(trouble: Trouble) throws {
        let rig = try reading(epoch: 5)
        for second in 0..<30 {
            rig.leaders = trouble == .missingInMetadata ? [] : [1]
            rig.leaderEpoch =
                trouble == .leaderDown || trouble == .olderEpoch && second % 6 < 3 ? 4 : 5
            switch trouble {
            case .missingInMetadata, .olderEpoch: try rig.fetched(.error(.notLeaderOrFollower))
            case .unknownToLeader: try rig.fetched(.error(.unknownTopicOrPartition))
            case .leaderDown: try rig.respond(to: FetchRequest.self, failure: ProducerRig.lost)
            }
            rig.wait(1000)
        }
        try rig.fetched(.records(3..<4, epoch: 5))
        #expect(try rig.poll() == ["0@3"] && rig.losses.isEmpty)
    }

    @Test("a producer stops sending to partitions that the new topic lacks")
    func fewerPartitions() throws {
        let rig = ProducerRig(leaders: [1, 1])
        rig.topicID = .zero
        try rig.append("first", partition: 1)
        try rig.reply(.posted)
        rig.leaders.removeLast()
        try rig.append("lost", partition: 1)
        for _ in 0..<10 {
            if let call = rig.calls.first {
                var response = ProducerRig.response(to: call) { _ in (.unknownTopicOrPartition, -1)
                }
                response.responses[0].name = "t"
                try rig.reply(.response(response))
            }
            rig.pass(1000)
        }
        #expect(rig.outcomes.last?.hasPrefix("lost") == true)
        #expect(try rig.machine.partitionCount(of: "t") == 1)
    }

    @Test("a loop gets the new topic's records and the loss, over a connection")
    func scripted() async throws {
        let (fake, fetches, lookups) = (try ScriptedCluster(), Shared(0), Shared(0))
        fake.setTopic("t", leaders: [0], epoch: 5)
        fake.state.change { $0.topics["t"]?.topicId = .zero }
        let (state, old) = (fake.state, fake.state.now.topics["t"])
        fake.script { _, request in
            switch request.key {
            case .metadata where state.now.topics.isEmpty:
                // This response still lacks the topic.
                state.change { state in
                    state.topics["t"] = old
                    state.topics["t"]?.partitions[0].leaderEpoch = 0
                }
                return nil
            case .listOffsets:
                lookups.change { $0 += 1 }
                var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
                (topic.name, topic.partitions) = ("t", [.init()])
                topic.partitions[0].offset = 0
                var response = ListOffsetsResponse()
                response.topics = [topic]
                return request.reply(response)
            case .fetch:
                var topic = FetchResponse.FetchableTopicResponse()
                topic.topic = "t"
                fetches.change { $0 += 1 }
                if fetches.now == 1 {
                    topic.partitions = [try .records(0..<3, epoch: 5)]
                } else if lookups.now == 1 {
                    topic.partitions = [.error(.unknownTopicOrPartition)]
                    if fetches.now == 2 { state.change { $0.topics = [:] } }
                } else {
                    guard try request.read(FetchRequest.self).listed == ["0@0"] else {
                        return .silence
                    }
                    topic.partitions = [try .records(0..<2)]
                }
                var response = FetchResponse()
                response.responses = [topic]
                return request.reply(response)
            default: return nil
            }
        }
        let losses = Shared<[DataLoss.Kind]>([])
        let hooks = ConsumerHooks(dataLost: { loss in losses.change { $0.append(loss.kind) } })
        try await withKafka(fake.settings) { kafka in
            try await kafka.read(KafkaTopic("t"), hooks: hooks) { records in
                let first = try await records.first { $0.leaderEpoch == 0 }
                #expect(first?.offset == 0)
            }
        }
        #expect(losses.now == [.topicRecreated] && fake.count(.listOffsets) == 2)
    }
}

import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A client outlasts brokers that are gone, silent or out of date")
struct OutageTests {
    private static let topicID = UUID128(high: 7, low: 1)

    /// Responds to a Produce request for partition 0 of "t".
    private static func reply(to request: FakeBroker.Request, _ code: ErrorCode)
        -> FakeBroker.Answer
    {
        var part = ProduceResponse.PartitionProduceResponse()
        part.errorCode = code.rawValue
        var topic = ProduceResponse.TopicProduceResponse()
        (topic.topicId, topic.partitionResponses) = (topicID, [part])
        var response = ProduceResponse()
        response.responses = [topic]
        return request.reply(response)
    }

    @Test("a consumer waits for a leader that has left the list of brokers")
    func unlistedLeader() async throws {
        let fake = try ScriptedCluster()
        fake.setTopic("t", leaders: [5])
        fake.script { [state = fake.state] _, request in
            if state.now.seen.count(where: { $0.key == .metadata }) > 2 {
                state.change { $0.topics["t"]?.partitions[0].leaderId = 0 }
            }
            guard request.key == .fetch else { return nil }
            var topic = FetchResponse.FetchableTopicResponse()
            (topic.topicId, topic.partitions) = (Self.topicID, [try .records(0..<1)])
            var response = FetchResponse()
            response.responses = [topic]
            return request.reply(response)
        }
        try await withKafka(fake.settings) { kafka in
            let starts = [KafkaPartition("t", 0): ReadStart.offset(0)]
            let offset = try await kafka.read(
                starts, key: RecordCodec<String?>.utf8, value: RecordCodec<String>.utf8
            ) {
                try await $0.first { _ in true }?.offset
            }
            #expect(offset == 0)
        }
    }

    @Test("a leader that was down from the start is waited for until delivery.timeout.ms")
    func leaderNeverReached() throws {
        let rig = ProducerRig()
        try rig.append("a")
        for _ in 0..<20 {
            try rig.reply(
                .notSent(
                    .unreachable(BrokerID(1), address: "b:1", reason: "refused", wasReached: false))
            )
            rig.pass(1500)
        }
        try rig.answer()
        #expect(rig.outcomes == ["a at 0"])
    }

    @Test("a broker that takes no connection is not tried first for every request")
    func deadBroker() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            _ = try await cluster.describe(topics: [])
            fake.script { broker, _ in broker == 0 ? .hangUp : nil }
            _ = try? await cluster.coordinators(of: ["g"], by: cluster.deadline)
            for _ in 0..<3 { _ = try await cluster.describe(topics: []) }
            #expect(fake.count(.apiVersions, at: 0) <= 2)
        }
    }

    @Test("a broker that is cut off from its controller does not hide the new leader for ever")
    func staleBroker() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.setTopic("t", leaders: [0])
        var stale = FakeBroker.metadata(fake.state.now.brokers)
        stale.topics = Array(fake.state.now.topics.values)
        fake.setTopic("t", leaders: [1], epoch: 1)
        fake.script { [stale] broker, request in
            if broker == 0, request.key == .metadata { return request.reply(stale) }
            guard request.key == .produce else { return nil }
            return Self.reply(to: request, broker == 0 ? .notEnoughReplicas : .noError)
        }
        var settings = fake.settings
        (settings.producer.isIdempotent, settings.producer.deliveryTimeout) = (false, .seconds(600))
        try await withKafka(settings) { kafka async throws in
            try await kafka.enqueue("a", to: .text)
            try await eventually { fake.count(.produce, at: 1) > 0 || fake.count(.metadata) > 20 }
            #expect(fake.count(.metadata, at: 1) > 0)
            fake.script { $1.key == .produce ? Self.reply(to: $1, .noError) : nil }
        }
    }

    @Test("with acks=0, a closed connection makes the producer look for the leader")
    func movedWithoutAcks() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.setTopic("t", leaders: [0])
        var settings = fake.settings
        (settings.producer.acks, settings.producer.linger) = (.none, .zero)
        settings.metadataMaximumAge = .seconds(3600)
        try await withKafka(settings) { kafka async throws in
            try await kafka.prepareToSend(to: "t")
            fake.setTopic("t", leaders: [1], epoch: 1)
            fake.script { broker, request in
                // After several closed connections, the client asks whether a login is needed.
                if request.key == .saslHandshake { return request.reply(SaslHandshakeResponse()) }
                // That is all that a broker can do about a request without a response.
                return broker == 0 && request.key == .produce ? .hangUp : nil
            }
            for _ in 0..<20 where fake.count(.produce, at: 1) == 0 {
                let (cluster, seen) = (kafka.cluster, fake.count(.produce))
                let old = try await cluster.connection(
                    to: BrokerID(0), for: .producing, by: cluster.deadline)
                try await kafka.send("a", to: .text)
                try await eventually { fake.count(.produce) > seen }
                try await eventually { !old.isUsable || fake.count(.produce, at: 1) > 0 }
            }
            #expect(fake.count(.produce, at: 1) > 0)
        }
    }

    @Test("rule 13: a replaced leader that lacks the committed offset causes no reset")
    func replacedLeader() throws {
        let rig = ConsumerRig(member: 1) { ($0.start, $0.resetsOutOfRange) = (.latest, true) }
        try rig.heartbeat(assigning: [0])
        try rig.foundCommitted(7, epoch: 1)
        try rig.respond(to: OffsetForLeaderEpochRequest.self) { _, response in
            var topic = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult()
            (topic.topic, topic.partitions) = ("t", [.init()])
            response.topics = [topic]
        }
        (rig.leaders, rig.leaderEpoch) = ([2], 1)
        try rig.fetched(.error(.offsetOutOfRange))
        rig.wait(200)
        #expect(try rig.pending(FetchRequest.self, at: 2).listed == ["0@7"])
    }

    @Test("rule 21: an assigned topic that no broker knows is looked up at a falling rate")
    func unknownTopicID() throws {
        let rig = ConsumerRig(member: 1)
        rig.leaders = []
        rig.refreshMetadata()
        try rig.heartbeat(assigning: [0])
        rig.wait(30_000)
        #expect(rig.metadataRequests < 60)
        rig.leaders = [1]
        rig.wait(1_100)
        #expect(rig.hooks == [ConsumerRig.Hook(step: .assigned, partitions: [0])])
    }

    @Test("a fetch asks for no more than a connection accepts")
    func hugeFetch() throws {
        let rig = ConsumerRig(reading: [1]) { ($0.fetchMaxBytes, $0.readAheadBytes) = (.max, .max) }
        #expect(try rig.pending(FetchRequest.self).maxBytes < 100 << 20)
    }
}

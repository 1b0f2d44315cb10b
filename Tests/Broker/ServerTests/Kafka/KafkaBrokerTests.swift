import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusMetadata

/// A broker of Kafka as the controller sees it: its recorded requests, with the epochs and ids of the cluster
/// that it is in now.
private struct KafkaBroker {
    let id: BrokerID
    let client: TestClient
    let recording: KafkaRecording
    private(set) var epoch: Int64 = -1
    private(set) var replica: KafkaReplica
    var image: MetadataImage { replica.image }

    init(_ id: Int32, _ client: TestClient, _ recording: KafkaRecording) throws {
        self.id = BrokerID(id)
        self.client = client
        self.recording = recording
        replica = try KafkaReplica(id, client, recording)
    }

    private func send<Request: RequestMessage>(
        _ recorded: (exchange: KafkaRecording.Exchange, request: Request),
        _ change: (inout Request) -> Void
    ) throws -> Request.Response {
        var request = recorded.request
        change(&request)
        return try client.call(request, version: recorded.exchange.version)
    }

    mutating func register() throws {
        let recorded = try recording.first(BrokerRegistrationRequest.self) {
            $0.brokerId == id.rawValue
        }
        var answer = BrokerRegistrationResponse()
        // Until the controller leads.
        repeat {
            answer = try send(recorded) { _ in }
        } while answer.errorCode
            == ErrorCode.notController.rawValue
        #expect(answer.errorCode == 0)
        epoch = answer.brokerEpoch
    }

    mutating func catchUp() throws { try replica.catchUp() }

    func heartbeat(wantsFence: Bool) throws -> BrokerHeartbeatResponse {
        let recorded = try recording.first(BrokerHeartbeatRequest.self) {
            $0.wantFence == wantsFence
        }
        let offset = replica.end.rawValue - 1
        return try send(recorded) { request in
            (request.brokerId, request.brokerEpoch) = (id.rawValue, epoch)
            request.currentMetadataOffset = offset
        }
    }

    /// Hands a client's request on, as it was recorded at `time`; the answer inside is to be the same.
    func forward(at time: Int) throws {
        let recorded = try recording.first(EnvelopeRequest.self, from: time)
        let answer = try send(recorded) { _ in }
        let expected = try recorded.exchange.response(as: EnvelopeResponse.self)
        #expect(answer.errorCode == 0)
        #expect(answer.responseData == expected.responseData, "\(recorded.exchange)")
    }

    /// Says where the replicas of a topic lie, which is told one by one.
    func assign(_ topic: TopicID) throws {
        let recorded = try recording.first(AssignReplicasToDirsRequest.self) {
            $0.brokerId == id.rawValue
        }
        let answer = try send(recorded) { request in
            request.brokerEpoch = epoch
            for directory in request.directories.indices {
                request.directories[directory].topics[0].topicId = topic
            }
        }
        let codes = answer.directories.flatMap(\.topics).flatMap(\.partitions).map(\.errorCode)
        #expect(answer.errorCode == 0 && codes == [0, 0, 0])
    }

    /// Proposes another in-sync set for the first partition of a topic that it leads.
    func propose(
        _ inSync: [KafkaBroker], for topic: TopicID
    ) throws -> AlterPartitionResponse.PartitionData {
        let partition = try #require(image.topic(topic)?.partitions.first { $0.leader == id })
        let answer = try send(recording.first(AlterPartitionRequest.self)) { request in
            (request.brokerId, request.brokerEpoch) = (id.rawValue, epoch)
            request.topics[0].topicId = topic
            var asked = request.topics[0].partitions[0]
            asked.partitionIndex = partition.index.rawValue
            asked.leaderEpoch = partition.leaderEpoch.rawValue
            asked.partitionEpoch = partition.partitionEpoch.rawValue
            asked.newIsrWithEpochs = inSync.map { broker in
                var member = AlterPartitionRequest.BrokerState()
                (member.brokerId, member.brokerEpoch) = (broker.id.rawValue, broker.epoch)
                return member
            }
            request.topics[0].partitions[0] = asked
        }
        return try #require(answer.topics.first?.partitions.first)
    }

    func allocateProducerIDs() throws -> Int64 {
        let recorded = try recording.first(AllocateProducerIdsRequest.self)
        let answer = try send(recorded) { request in
            (request.brokerId, request.brokerEpoch) = (id.rawValue, epoch)
        }
        #expect(answer.errorCode == 0 && answer.producerIdLen == 1000)
        return answer.producerIdStart
    }
}

@Suite("Brokers of Kafka 4.0 live in a cluster that our controller leads")
struct KafkaBrokerTests {
    private func controller() throws -> ControllerFixture {
        // What the recorded nodes know.
        try ControllerFixture(
            ["broker.session.timeout.ms=600000"], clusterID: KafkaRecording.clusterID,
            format: ["--release-version", "4.0-IV0"])
    }

    @Test("they find all that they ask a controller, in their versions")
    func versions() throws {
        let recording = try KafkaRecording.all.get()
        let controller = try controller()
        let client = try controller.connect()
        let request = try recording.first(ApiVersionsRequest.self).request
        let answer = try client.call(request, version: 4)
        for exchange in recording.exchanges {
            // Changes of the voters are not there yet.
            if [.addRaftVoter, .removeRaftVoter].contains(exchange.key) { continue }
            let ours = answer.apiKeys.first { $0.apiKey == exchange.key.rawValue }
            let isServed = ours.map { $0.minVersion...$0.maxVersion ~= exchange.version }
            #expect(isServed == true, "\(exchange.key) \(exchange.version)")
        }
        // Once it leads.
        try eventually {
            try client.call(request, version: 4).finalizedFeatures.map {
                "\($0.name) \($0.maxVersionLevel)"
            } == ["group.version 1", "metadata.version 22"]
        }
    }

    @Test("they register, catch up, lead partitions, change in-sync sets and hand requests on")
    func life() throws {
        let recording = try KafkaRecording.all.get()
        let controller = try controller()
        var brokers = try [4, 5, 6].map {
            try KafkaBroker($0, controller.connect(), recording)
        }
        for index in brokers.indices {
            try brokers[index].register()
            // It has not read of its own registration yet.
            #expect(try !brokers[index].heartbeat(wantsFence: true).isCaughtUp)
            try brokers[index].catchUp()
            let waiting = try brokers[index].heartbeat(wantsFence: true)
            #expect(waiting.isCaughtUp && waiting.isFenced)
            #expect(try !brokers[index].heartbeat(wantsFence: false).isFenced)
        }
        // CreateTopics for alpha, beta and gone; a setting; partitions for beta; gone is deleted.
        for time in [136_511, 137_840, 137_993, 156_730, 156_881, 157_081] {
            try brokers[0].forward(at: time)
        }
        for index in brokers.indices { try brokers[index].catchUp() }
        let image = brokers[0].image
        #expect(
            image.topicsByName.map { "\($0.name) \($0.partitions.count)" } == ["alpha 3", "beta 4"])
        let alpha = try #require(image.topicIDs["alpha"])
        for broker in brokers { try broker.assign(alpha) }
        for index in brokers.indices { try brokers[index].catchUp() }
        let places = try #require(brokers[0].image.topic(alpha)).partitions.flatMap(\.directories)
        #expect(places.count == 9 && !places.contains(where: DirectoryID.isReserved))

        let alone = try brokers[1].propose([brokers[1]], for: alpha)
        #expect(alone.errorCode == 0 && alone.isr == [5] && alone.leaderId == 5)
        // It proposed with what it knew before.
        let stale = try brokers[1].propose(brokers, for: alpha)
        #expect(stale.errorCode == ErrorCode.invalidUpdateVersion.rawValue)
        try brokers[1].catchUp()
        #expect(try brokers[1].propose(brokers, for: alpha).errorCode == 0)
        #expect(try brokers.map { try $0.allocateProducerIDs() } == [0, 1000, 2000])
    }
}

import ApusNetworking
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A client keeps its metadata right")
struct MetadataRuleTests {
    /// What the client knows of "t" after a refresh that began now.
    private func refreshed(_ kafka: Kafka) async throws -> ClusterMetadata.Topic? {
        kafka.cluster.track(["t"])
        try await kafka.cluster.topics.requestRefresh().value
        return kafka.cluster.topics["t"]
    }

    private func leaders(_ kafka: Kafka) async throws -> [Int32?]? {
        try await refreshed(kafka)?.partitions.map { $0.leader?.rawValue }
    }

    @Test("rule 6: added partitions are noticed within metadata.max.age.ms")
    func addedPartitions() async throws {
        let fake = try ScriptedCluster()
        fake.setTopic("t", leaders: [0])
        var settings = fake.settings
        settings.metadataMaximumAge = .milliseconds(20)
        try await withKafka(settings) { kafka in
            let cluster = kafka.cluster
            #expect(try await cluster.trackedTopic("t", by: cluster.deadline).partitions.count == 1)
            let change = cluster.topics.nextChange
            fake.setTopic("t", leaders: [0, 0, 0])
            try await cluster.timers.wait(for: change, until: cluster.deadline)
            try await until { cluster.topics["t"]?.partitions.count == 3 }
        }
    }

    @Test("rule 6: an older leader epoch is ignored, unless the topic has a new id")
    func staleEpochs() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka async throws in
            fake.setTopic("t", leaders: [1, 1], epoch: 5)
            #expect(try await leaders(kafka) == [1, 1])
            fake.setTopic("t", leaders: [0, 0], epoch: 4)
            #expect(try await leaders(kafka) == [1, 1])
            let second = TopicPartition(topic: "t", partition: PartitionIndex(1))
            #expect(
                !kafka.cluster.topics.noteLeader(BrokerID(3), epoch: LeaderEpoch(5), of: second))
            #expect(kafka.cluster.topics.noteLeader(BrokerID(2), epoch: LeaderEpoch(7), of: second))
            fake.setTopic("t", leaders: [-1, 0], epoch: 6)
            #expect(try await leaders(kafka) == [nil, 2])
            fake.setTopic("t", id: 2, leaders: [0], epoch: 0)
            #expect(try await leaders(kafka) == [0])
        }
    }

    @Test("rule 6: a briefly missing partition or topic stays known")
    func brieflyMissing() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka async throws in
            fake.setTopic("t", leaders: [0, 0])
            #expect(try await leaders(kafka) == [0, 0])
            fake.setTopic("t", leaders: [0])
            #expect(try await leaders(kafka) == [0, 0])
            fake.state.change { $0.topics = [:] }
            #expect(try await leaders(kafka) == [0, 0])
            #expect(kafka.cluster.topics.problem(of: "t") != nil)
            fake.setTopic("t", leaders: [0, 0])
            #expect(try await leaders(kafka) == [0, 0])
            #expect(kafka.cluster.topics.problem(of: "t") == nil)
        }
    }

    @Test("a missing topic is waited for, and a forbidden one is not")
    func waiting() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            async let found = cluster.trackedTopic("t", by: cluster.deadline)
            try await until { fake.count(.metadata) >= 2 }
            fake.setTopic("t", leaders: [0])
            #expect(try await found.name == "t")
            fake.setTopic("secret", leaders: [])
            fake.state.change { $0.topics["secret"]?.errorCode = 29 }
            let kind = try await errorKind {
                _ = try await cluster.trackedTopic("secret", by: cluster.deadline)
            }
            #expect(kind == .authorizationFailed)
        }
    }

    @Test("the list of all topics follows the cluster")
    func allTopics() async throws {
        let fake = try ScriptedCluster()
        fake.setTopic("a", leaders: [0])
        try await withKafka(fake.settings) { kafka async throws in
            let topics = kafka.cluster.topics
            kafka.cluster.trackAll()
            try await topics.requestRefresh().value
            #expect(topics.allNames == ["a"])
            fake.state.change { $0.topics = [:] }
            fake.setTopic("b", leaders: [0])
            try await topics.requestRefresh().value
            #expect(topics.allNames == ["b"] && topics["a"] == nil && topics["b"] != nil)
        }
    }

    @Test("rule 19: error 129 closes every connection and starts from the bootstrap servers")
    func rebootstrapOnRequest() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            var events = kafka.events.filter { $0.kind == .rebootstrap }.makeAsyncIterator()
            let old = try await cluster.connection(
                to: BrokerID(1), for: .producing, by: cluster.deadline)
            let isFirst = Shared(true)
            fake.state.change { _ = $0.brokers.removeLast() }
            fake.script { _, request in
                guard request.key == .metadata, isFirst.now else { return nil }
                isFirst.change { $0 = false }
                var response = MetadataResponse()
                response.errorCode = ErrorCode.rebootstrapRequired.rawValue
                return request.reply(response)
            }
            #expect(try await cluster.describe(topics: []).brokers.map(\.id) == [BrokerID(0)])
            #expect(fake.count(.apiVersions, at: 0) == 2)
            try await until { !old.isUsable }
            #expect(await events.next()?.level == .warning)
        }
    }

    @Test("rule 19: the brokers are forgotten when none responds, and the client recovers")
    func rebootstrapWhenUnreachable() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            _ = try await cluster.describe(topics: [])
            fake.script { _, _ in .hangUp }
            async let described = cluster.describe(topics: [])
            try await until { await cluster.brokers.isEmpty }
            // Only the broker that is not a bootstrap server comes back.
            fake.script { broker, _ in broker == 0 ? .hangUp : nil }
            #expect(try await described.brokers.count == 2)
        }
    }

    @Test("rule 19: a long time without metadata leads to a rebootstrap")
    func rebootstrapInTime() throws {
        var directory = BrokerDirectory(ClusterConfiguration(servers: .local))
        let (bootstrap, other) = (BootstrapServers.local.endpoints[0], Endpoint(host: "b", port: 1))
        func fails(at milliseconds: Int64) -> Bool {
            directory.noteFailure(
                at: "\(bootstrap)", now: MonotonicTime(nanoseconds: milliseconds * 1_000_000))
        }
        #expect(!fails(at: 0))
        try directory.accept(FakeBroker.metadata([(1, other)]), from: "\(other)")
        #expect([1000, 300_999, 301_000].map(fails) == [false, false, true])
        #expect(directory.candidates == [other, bootstrap])
        directory.forget()
        #expect(directory.isEmpty && directory.candidates == [bootstrap, other])
    }

    @Test("rule 19: a different cluster id is an error, and its brokers are not used")
    func wrongCluster() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            _ = try await cluster.describe(topics: [])
            fake.state.change { $0.clusterID = "another" }
            #expect(
                try await errorKind { _ = try await cluster.describe(topics: []) } == .wrongCluster)
            let kind = try await errorKind {
                _ = try await cluster.connection(to: BrokerID(0), by: cluster.deadline)
            }
            #expect(kind == .wrongCluster)
        }
    }

    @Test(
        "rule 21: missing, repeated and negative partitions in metadata are an error",
        arguments: [[0, 2], [0, 0], [-1, 0], [Int32.max]] as [[Int32]])
    func partitionNumbers(numbers: [Int32]) async throws {
        let fake = try ScriptedCluster()
        fake.setTopic("t", leaders: numbers.map { _ in 0 })
        fake.state.change { state in
            for (place, number) in numbers.enumerated() {
                state.topics["t"]?.partitions[place].partitionIndex = number
            }
        }
        try await withKafka(fake.settings) { kafka async throws in
            let error = await #expect(throws: ClientError.self) { try await refreshed(kafka) }
            #expect(error?.description.contains("gaps or repetitions") == true)
            #expect(kafka.cluster.topics["t"] == nil)
        }
    }

    @Test("rule 21: requests for a refresh cannot cause a busy loop")
    func backoff() async throws {
        let fake = try ScriptedCluster()
        var settings = fake.settings
        (settings.retryBackoff, settings.maximumRetryBackoff) = (.seconds(3600), .seconds(3600))
        try await withKafka(settings) { kafka in
            let cluster = kafka.cluster
            let first = cluster.topics.requestRefresh()
            cluster.track(["t"])
            try await first.value
            for _ in 0..<20 {
                cluster.topics.requestRefresh()
                _ = try await cluster.describe(topics: [])
            }
            #expect(fake.count(.metadata) == 21)
        }
    }
}

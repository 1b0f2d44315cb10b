import ApusBrokerHarness
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A client keeps its metadata right")
struct MetadataRuleTests {
    @Test("rule 6: a running producer and a running group both notice added partitions")
    func addedPartitions() async throws {
        let broker = try TestBroker([
            "group.consumer.min.heartbeat.interval.ms=50",
            "group.consumer.heartbeat.interval.ms=50",
        ])
        var settings = KafkaSettings.forTests(broker.address)
        settings.metadataMaximumAge = .milliseconds(20)
        settings.consumer.sessionTimeout = .seconds(600)
        let topic = KafkaTopic<String, String>("t", key: .utf8, value: .utf8)
        try await withKafka(settings) { kafka in
            try await kafka.admin.createTopic("t", partitions: 1)
            try await kafka.send("first", key: "order-17", to: topic)
            try await kafka.consume(topic, group: "g") { records in
                for try await record in records {
                    if record.partition == 9 { return }
                    guard record.offset == 0 else { continue }
                    try await kafka.admin.increasePartitions(of: "t", to: 12)
                    try await eventually {
                        (try? await kafka.send("later", key: "order-17", to: topic))?.partition == 9
                    }
                }
                Issue.record("the loop ended")
            }
        }
        broker.stop()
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
            try await eventually { !old.isUsable }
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
            try await eventually { await cluster.brokers.isEmpty }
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

    @Test("a bootstrap server that the cluster no longer lists gets no turn")
    func unlistedServer() throws {
        var directory = BrokerDirectory(ClusterConfiguration(servers: .local))
        let listed = Endpoint(host: "b", port: 1)
        try directory.accept(FakeBroker.metadata([(1, listed)]), from: "\(listed)")
        for turn in 1...4 {
            #expect(
                directory.candidates(turn: turn, now: MonotonicTime(nanoseconds: 0)).first == listed
            )
        }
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
        try await withKafka(fake.settings) { kafka in
            let error = await #expect(throws: ClientError.self) {
                try await kafka.cluster.metadata(of: ["t"], by: kafka.cluster.deadline)
            }
            #expect(error?.description.contains("gaps or repetitions") == true)
        }
    }
}

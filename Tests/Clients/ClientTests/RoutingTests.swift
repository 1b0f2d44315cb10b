import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("Each request goes to a broker that can serve it, over a connection that is free")
struct RoutingTests {
    /// Makes a few attempts, as a caller does that retries. Returns whether one succeeded.
    private func succeedsOnRetry(_ attempt: () async throws -> Bool) async -> Bool {
        for _ in 0..<8 where (try? await attempt()) == true { return true }
        return false
    }

    @Test("a cut-off broker does not hide a group's coordinator", arguments: [false, true])
    func coordinator(namesItself: Bool) async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.script { [brokers = fake.state.now.brokers] broker, request in
            guard request.key == .findCoordinator else { return nil }
            var found = FindCoordinatorResponse.Coordinator()
            let endpoint = brokers[broker].endpoint
            (found.key, found.nodeId) = ("g", Int32(broker))
            (found.host, found.port) = (endpoint.host, Int32(endpoint.port))
            if broker == 0, !namesItself {
                found.errorCode = ErrorCode.coordinatorNotAvailable.rawValue
            }
            var response = FindCoordinatorResponse()
            response.coordinators = [found]
            return request.reply(response)
        }
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            _ = try await cluster.describe(topics: [])
            let isFound = await succeedsOnRetry {
                try await cluster.coordinators(of: ["g"], by: cluster.deadline)["g"]?.get()
                    == BrokerID(1)
            }
            #expect(isFound)
        }
    }

    @Test(
        "a producer id comes from another broker if the first has none", arguments: [false, true])
    func producerID(hangsUp: Bool) async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.script { broker, request in
            if request.key == .saslHandshake { return request.reply(SaslHandshakeResponse()) }
            guard request.key == .initProducerId else { return nil }
            var response = InitProducerIdResponse()
            response.producerId = 7
            if broker == 0 { response.errorCode = ErrorCode.coordinatorLoadInProgress.rawValue }
            return broker == 0 && hangsUp ? .hangUp : request.reply(response)
        }
        try await withKafka(fake.settings) { kafka async throws in
            _ = try await kafka.cluster.describe(topics: [])
            #expect(
                await succeedsOnRetry {
                    try await kafka.cluster.newProducerIdentity().get().isValid
                })
        }
    }

    @Test("administration turns from a broker that cannot reach its controller")
    func administration() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.script { [state = fake.state] broker, request in
            // After five attempts the error is final, so that a client which stays does not hang.
            let attempts = state.now.seen.count { $0.key == request.key }
            let code: ErrorCode =
                broker == 1 ? .noError : attempts < 5 ? .requestTimedOut : .invalidRequest
            switch request.key {
            case .metadata:
                var response = FakeBroker.metadata(state.now.brokers)
                response.controllerId = Int32(broker)
                return request.reply(response)
            case .describeCluster:
                var response = DescribeClusterResponse()
                response.errorCode = code.rawValue
                return request.reply(response)
            case .deleteTopics:
                var response = DeleteTopicsResponse()
                response.responses = [.init()]
                response.responses[0].errorCode = code.rawValue
                return request.reply(response)
            default: return nil
            }
        }
        let read = try await errorKind {
            try await withKafka(fake.settings) { _ = try await Admin($0.cluster).brokers() }
        }
        let change = try await errorKind {
            try await withKafka(fake.settings) { try await $0.admin.deleteTopic("t") }
        }
        #expect(read == nil && change == nil)
    }

    @Test("administration finds a leader that the first broker does not know of")
    func leader() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.setTopic("t", leaders: [-1])
        var stale = FakeBroker.metadata(fake.state.now.brokers)
        stale.topics = Array(fake.state.now.topics.values)
        fake.setTopic("t", leaders: [1], epoch: 1)
        fake.script { [stale, state = fake.state] broker, request in
            if request.key == .heartbeat { return request.reply(HeartbeatResponse()) }
            let isStale = broker == 0 && request.key == .metadata && state.now.seen.count < 12
            return isStale ? request.reply(stale) : nil
        }
        try await withKafka(fake.settings) { kafka async throws in
            let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))
            _ = try await kafka.cluster.callLeader(of: partition, HeartbeatRequest())
        }
        #expect(fake.count(.metadata, at: 1) > 0)
    }

    @Test("descriptions come from one broker for a while, and then from the next")
    func descriptions() async throws {
        let (fake, clock) = (try ScriptedCluster(brokers: 2), FastClock())
        try await withCluster(fake.brokers[0].endpoint, clock: clock) { cluster in
            // The first description tells the client of the second broker.
            _ = try await cluster.describe(topics: [])
            for (time, broker) in [(0, 0), (30_000, 1), (60_000, 0), (90_000, 1)] {
                for later in [0, 1000, 5000] {
                    try await clock.skip(to: Int64(time + later), cluster)
                    let before = fake.state.now.seen.count
                    _ = try await cluster.describe(topics: [])
                    let asked = fake.state.now.seen[before...].filter { $0.key == .metadata }
                    #expect(asked.map(\.broker) == [broker], "at \(time + later) ms")
                }
            }
        }
    }

    @Test("a throttled change holds up neither heartbeats nor metadata")
    func throttledChange() async throws {
        let fake = try ScriptedCluster()
        fake.script { _, request in
            if request.key == .heartbeat { return request.reply(HeartbeatResponse()) }
            guard request.key == .createTopics else { return nil }
            var response = CreateTopicsResponse()
            (response.topics, response.throttleTimeMs) = ([.init()], 3_600_000)
            return request.reply(response)
        }
        try await withKafka(fake.settings) { kafka async throws in
            let cluster = kafka.cluster
            _ = try await Admin(cluster).create(NewTopic(name: "t"))
            let call = BrokerCall(
                purpose: .membership(1), broker: BrokerID(0), request: HeartbeatRequest())
            let heartbeat = Task { await ConsumerRequests(cluster).send(call) }
            let metadata = Task { await cluster.refresh([]) }
            defer { _ = (heartbeat.cancel(), metadata.cancel()) }
            try await eventually { fake.count(.heartbeat) == 1 }
            #expect(try await metadata.value.get().brokers.count == 1)
        }
    }

    @Test("a broker's own settings are changed at that broker, and others at the controller")
    func brokerSettings() async throws {
        let fake = try ScriptedCluster(brokers: 2)
        fake.script { _, request in
            guard request.key == .incrementalAlterConfigs else { return nil }
            var response = IncrementalAlterConfigsResponse()
            response.responses = [.init()]
            return request.reply(response)
        }
        try await withKafka(fake.settings) { kafka async throws in
            for owner in [SettingOwner.broker(BrokerID(1)), .allBrokers, .topic("t")] {
                try await Admin(kafka.cluster).alter(owner, [.reset(name: "a")])
            }
        }
        let asked = fake.state.now.seen.filter { $0.key == .incrementalAlterConfigs }
        #expect(asked.map(\.broker) == [1, 0, 0])
    }

    @Test("an idle connection is closed, but not one on which a response is awaited")
    func idleness() async throws {
        let fake = try ScriptedCluster()
        let settings = try KafkaSettings(properties: [
            "bootstrap.servers": fake.settings.servers, "connections.max.idle.ms": "50",
            "request.timeout.ms": "600000", "default.api.timeout.ms": "600000",
        ])
        try await withKafka(settings) { kafka async throws in
            let (cluster, endpoint) = (kafka.cluster, fake.brokers[0].endpoint)
            var busy: BrokerConnection?
            // On a busy machine a connection may be closed before it gets its request.
            try await eventually {
                if busy?.isUsable == true { return fake.count(.fetch) == 1 }
                busy = try? await cluster.connection(
                    to: endpoint, for: .producing, by: cluster.deadline)
                try? busy?.send(FetchRequest(), by: cluster.deadline) { _ in }
                return false
            }
            let idle = try await cluster.connection(to: endpoint, by: cluster.deadline)
            try await eventually { !idle.isUsable }
            #expect(busy?.isUsable == true)
        }
    }

    @Test("a client file sets the same times as a program's properties")
    func clientFile() throws {
        let properties = [
            "metadata.max.age.ms": "0", "retry.backoff.ms": "2", "retry.backoff.max.ms": "3",
            "metadata.recovery.rebootstrap.trigger.ms": "4",
        ]
        var file = ClusterConfiguration(servers: .local)
        try file.apply(properties, files: PosixFileSystem())
        let program = try KafkaSettings(properties: properties)
        for found in [file, try program.clusterConfiguration(files: PosixFileSystem())] {
            #expect(found.metadataAgeMilliseconds == 0 && found.backoffMilliseconds == 2...3)
            #expect(found.rebootstrapMilliseconds == 4)
        }
    }
}

internal import ApusPrimitives
internal import ApusWireProtocol

/// A controller with 100,000 partitions, on brokers that only have their names: what making them takes, what a
/// change costs then, and a start.
struct MetadataScaleScenario: Scenario {
    let name = "metadata"
    let summary =
        "a controller's change, and 100,000 partitions: creation, one change, memory, start"

    /// The most in one request.
    private static let atOnce = 10_000

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let empty = try Self.start(bench, directory)
            let before = empty.process.residentBytes
            var client = KafkaClient(socket: try empty.connect())
            for id in 1...3 { try client.registerBroker(Int32(id)) }
            let few = try Self.change(client, "few")
            let bare =
                try Self.request(client) + 1000
                / DurableAppendScenario.bareRate(bench, writers: 1, 1)
            let single = try Self.time { () throws(BenchmarkFailed) in
                try client.createTopic("single", partitions: Self.atOnce)
            }
            let total = bench.scaled(100_000)
            for number in 0..<max(total / Self.atOnce - 1, 0) {
                let names = (0..<100).map { "topic-\(number)-\($0)" }
                try client.createTopics(names, partitions: Self.atOnce / names.count)
            }
            let many = try Self.change(client, "many")
            let memory = empty.process.residentBytes - before
            try empty.stop()

            let started = try Self.start(bench, directory)
            client = KafkaClient(socket: try started.connect())
            // It listens before it leads the quorum.
            while true {
                do throws(BenchmarkFailed) {
                    try client.createTopic("after", partitions: 1)
                    break
                } catch {
                    if monotonicSeconds() > started.process.startedAt + 60 { throw error }
                }
            }
            let start = (monotonicSeconds() - started.process.startedAt) * 1000
            try started.stop()
            return [
                Figure(
                    what:
                        "topic creation, beside a request that changes nothing, a write and a sync",
                    unit: "ms", ours: few, limit: bare, budget: .ratioAtMost(2)),
                Figure(
                    what: "\(Self.atOnce) partitions of one topic, in one request", unit: "ms",
                    ours: single, budget: .atMost(500)),
                Figure(
                    what: "a topic of one partition, beside \(total) partitions", unit: "ms",
                    ours: many, limit: few, budget: .ratioAtMost(2)),
                Figure(
                    what: "memory of a partition", unit: "bytes", ours: memory / Double(total),
                    budget: .atMost(2048)),
                Figure(
                    what: "exec to the next topic, with \(total) partitions", unit: "ms",
                    ours: start, budget: .atMost(2000)),
            ]
        }
    }

    private static func start(
        _ bench: Workbench, _ directory: String
    ) throws(BenchmarkFailed) -> Served {
        let settings = [
            "process.roles=controller", "controller.listener.names=CONTROLLER",
            "listeners=CONTROLLER://127.0.0.1:0", "log.dirs=\(directory)/data",
            // These brokers do not beat.
            "broker.session.timeout.ms=2000000000",
        ]
        let command = bench.broker(settings)
        return try Served(
            ChildProcess(
                command[0], Array(command.dropFirst()),
                errors: directory + "/controller.log"))
    }

    /// The median time of making a small topic.
    private static func change(
        _ client: KafkaClient, _ name: String
    ) throws(BenchmarkFailed) -> Double {
        try median { number throws(BenchmarkFailed) in
            try client.createTopic("\(name)-\(number)", partitions: 1)
        }
    }

    /// The median time of a request that the controller answers at once.
    private static func request(_ client: KafkaClient) throws(BenchmarkFailed) -> Double {
        var request = DescribeClusterRequest()
        request.endpointType = 2
        return try median { [request] _ throws(BenchmarkFailed) in
            _ = try client.call(request, version: 1)
        }
    }

    private static func median(
        _ body: (Int) throws(BenchmarkFailed) -> Void
    ) throws(BenchmarkFailed) -> Double {
        var times: [Double] = []
        for number in 0..<101 {
            times.append(try time { () throws(BenchmarkFailed) in try body(number) })
        }
        return times.sorted()[50]
    }

    private static func time(
        _ body: () throws(BenchmarkFailed) -> Void
    ) throws(BenchmarkFailed) -> Double {
        let start = monotonicSeconds()
        try body()
        return (monotonicSeconds() - start) * 1000
    }
}

extension KafkaClient {
    /// Has a broker lead partitions that does not exist.
    fileprivate func registerBroker(_ id: Int32) throws(BenchmarkFailed) {
        var cluster = DescribeClusterRequest()
        cluster.endpointType = 2
        var registration = BrokerRegistrationRequest()
        registration.brokerId = id
        registration.clusterId = try call(cluster, version: 1).clusterId
        registration.logDirs = [UUID128(high: 1, low: UInt64(id))]
        var listener = BrokerRegistrationRequest.Listener()
        (listener.name, listener.host, listener.port) = ("PLAINTEXT", "127.0.0.1", 1)
        registration.listeners = [listener]
        let features: [(name: String, highest: Int16)] = [
            ("metadata.version", 29), ("group.version", 1), ("transaction.version", 2),
            ("eligible.leader.replicas.version", 1),
        ]
        registration.features = features.map { name, highest in
            var feature = BrokerRegistrationRequest.Feature()
            (feature.name, feature.maxSupportedVersion) = (name, highest)
            return feature
        }
        // It listens before it leads the quorum.
        let end = monotonicSeconds() + 10
        var answer = try call(registration, version: 4)
        while answer.errorCode == ErrorCode.notController.rawValue, monotonicSeconds() < end {
            answer = try call(registration, version: 4)
        }
        guard answer.errorCode == 0 else {
            throw BenchmarkFailed("broker \(id) was refused: \(answer)")
        }
        var heartbeat = BrokerHeartbeatRequest()
        (heartbeat.brokerId, heartbeat.brokerEpoch) = (id, answer.brokerEpoch)
        heartbeat.currentMetadataOffset = .max
        _ = try call(heartbeat, version: 1)
    }
}

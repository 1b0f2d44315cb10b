import ApusBrokerHarness
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusClient

@Suite("A client and a cluster whose only broker goes away")
struct RestartTests {
    private let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))

    /// When 400 ms may be given up at the earliest, in milliseconds. What has been tried for t has had
    /// pauses of 50, 100, 200 … of at most t in sum, so the next is at most t + 50; it is left out when
    /// t + (t + 50) would be 400 or more. (How late a busy machine wakes a pause decides which it is.)
    private let earliestEnd: Int64 = 175

    /// Takes the jitter out of the pauses. With it, one may be longer than `earliestEnd` assumes.
    private struct ShortestPauses: RandomSource {
        func next() -> UInt64 { 0 }
    }

    /// Stops the broker, begins `body`, and starts the broker again when it was asked for in vain,
    /// more than once.
    private func withOutage<Result: Sendable>(
        of broker: TestBroker, _ body: @escaping @Sendable () async throws -> Result
    ) async throws -> Result {
        broker.stop()
        let calls = Shared(0)
        var standIn: FakeBroker? = try FakeBroker(port: broker.endpoint.port) { _ in
            calls.change { $0 += 1 }
            return .hangUp
        }
        async let result = body()
        try await eventually { calls.now >= 2 }
        _ = standIn.take()
        try broker.restart()
        return try await result
    }

    private func enqueue(_ numbers: Range<Int>, with kafka: Kafka) async throws {
        for value in values(numbers) { try await kafka.enqueue(value, to: .text) }
    }

    private func values(_ numbers: Range<Int>) -> [String] { numbers.map { "value \($0)" } }

    @Test("a consumer reads on where it was: each record once, in order")
    func consumer() async throws {
        let broker = try TestBroker(port: TestBroker.freePort())
        try await withCluster(broker.endpoint) { cluster in
            let kafka = cluster.kafka()
            var seen: [String?] = []
            let start = [KafkaPartition(partition): ReadStart.offset(0)]
            _ = try await cluster.topic("t", creating: true)
            try await kafka.read(start, key: .optional(.bytes), value: .optional(.utf8)) {
                records in
                for round in 0..<3 {
                    if round > 0 { try await withOutage(of: broker) {} }
                    try await enqueue(round * 10..<round * 10 + 10, with: kafka)
                    try await kafka.flush()
                    for try await record in records {
                        seen.append(try record.value)
                        if seen.count == round * 10 + 10 { break }
                    }
                }
            }
            #expect(seen == values(0..<30))
        }
    }

    @Test("what a producer had under way, and what it takes meanwhile, is there once, in order")
    func producer() async throws {
        let broker = try TestBroker(port: TestBroker.freePort())
        try await withCluster(broker.endpoint) { cluster in
            let reports = Reports()
            let kafka = cluster.kafka { ($0.batchSize, $0.interceptors) = (500, [reports]) }
            for round in 0..<2 {
                try await enqueue(round * 1000..<round * 1000 + 700, with: kafka)
                // Some are there, some on their way, most not yet.
                try await eventually { reports.delivered > round * 1000 + 20 }
                try await withOutage(of: broker) {
                    try await enqueue(round * 1000 + 700..<round * 1000 + 1000, with: kafka)
                }
            }
            try await kafka.flush()
            #expect(reports.delivered == 2000)

            let end = try await Admin(cluster).offsets(of: [partition], at: .latest)
            #expect(try end[partition]?.get() == Offset(2000))
            var seen: [String?] = []
            try await kafka.read(KafkaTopic("t"), until: .end) { records in
                for try await record in records { seen.append(record.rawValue?.string) }
            }
            #expect(seen == values(0..<2000))
        }
    }

    @Test("changes are made once the broker is back")
    func change() async throws {
        let broker = try TestBroker(port: TestBroker.freePort())
        try await withCluster(broker.endpoint) { cluster in
            _ = try await cluster.describe(topics: [])
            try await withOutage(of: broker) {
                _ = try await Admin(cluster).create(NewTopic(name: "made", partitions: 2))
            }
            let topic = try await cluster.describe(topics: ["made"]).topic("made")
            #expect(topic.partitions.count == 2)
        }
    }

    @Test("a cluster that stays away is said when the time is up, and not before")
    func staysAway() async throws {
        let broker = try TestBroker()
        try await withCluster(broker.endpoint, random: ShortestPauses()) { cluster in
            _ = try await cluster.describe(topics: [])
            broker.stop()
            let start = cluster.clock.monotonic()
            let deadline = start.adding(milliseconds: 400)
            do {
                _ = try await cluster.retrying(by: deadline) {
                    try await cluster.metadata(of: [], by: deadline)
                }
                Issue.record("nobody can have answered")
            } catch let error as ClientError {
                guard case .noServer(let reasons, wasReached: true, _) = error else {
                    Issue.record("\(error)")
                    return
                }
                #expect(error.isUnreachable && reasons.count == 1)
                #expect("\(error)".contains("no broker is reachable any more: cannot connect to"))
                #expect("\(error)".contains(broker.address))
            }
            #expect(cluster.clock.monotonic().milliseconds(since: start) >= earliestEnd)
        }
    }

    @Test(
        "records that cannot be delivered in their time fail, and those of all partitions at once")
    func deliveryTimeout() async throws {
        let broker = try TestBroker()
        try await withCluster(broker.endpoint) { cluster in
            _ = try await Admin(cluster).create(NewTopic(name: "t", partitions: 2))
            let reports = Reports()
            let kafka = cluster.kafka {
                ($0.deliveryTimeout, $0.batchSize) = (.milliseconds(400), 1)
                $0.interceptors = [reports]
            }
            try await kafka.prepareToSend(to: "t")
            broker.stop()
            let start = cluster.clock.monotonic()
            try await enqueue(0..<20, with: kafka)
            await #expect(throws: KafkaError.self) { try await kafka.flush() }
            #expect(cluster.clock.monotonic().milliseconds(since: start) >= earliestEnd)
            let all = reports.all.now
            #expect(all.map(\.recordCount).reduce(0, +) == 20 && reports.delivered == 0)
            #expect(Set(all.map(\.partition)) == [0, 1])
            #expect(all.allSatisfy { [.unreachable, .timedOut].contains($0.error?.kind) })
        }
    }
}

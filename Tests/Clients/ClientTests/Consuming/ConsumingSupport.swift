import ApusBrokerHarness
import ApusTestSupport

@testable import ApusClient

extension TestBroker {
    /// One whose groups rebalance at once, and that creates no topics by itself.
    static func brisk(_ settings: [String] = []) throws -> TestBroker {
        try TestBroker(
            [
                "auto.create.topics.enable=false", "transaction.state.log.num.partitions=1",
                "group.consumer.min.heartbeat.interval.ms=50",
                "group.consumer.heartbeat.interval.ms=50",
                "group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50",
            ] + settings)
    }

    /// Runs `body` with a client whose consumers are `brisk`, and then stops the broker.
    func withClient(_ body: (Kafka) async throws -> Void) async throws {
        var settings = KafkaSettings.forTests(address)
        settings.consumer = .brisk
        settings.producer.transactionTimeout = .seconds(600)
        try await withKafka(settings, body)
        stop()
    }
}

extension ConsumerSettings {
    /// Short waits, and a session that outlasts a busy machine.
    static var brisk: Self {
        var settings = Self()
        (settings.fetchMaxWait, settings.commitInterval) = (.milliseconds(20), .milliseconds(20))
        (settings.heartbeatInterval, settings.sessionTimeout) = (.milliseconds(50), .seconds(600))
        return settings
    }
}

extension Kafka {
    /// A group's offsets, in the order of their partitions.
    func committed(by group: String = "g") async -> [Int64] {
        ((try? await admin.committedOffsets(of: group)) ?? [:]).sorted { $0.key < $1.key }
            .map(\.value)
    }
}

/// Runs a service until `isDone`, and cancels it. Throws if it ends in any other way.
func serve(
    until isDone: () async -> Bool, _ service: @escaping @Sendable () async throws -> Void
) async throws {
    let hasEnded = Shared(false)
    let task = Task {
        defer { hasEnded.change { $0 = true } }
        try await service()
    }
    defer { task.cancel() }
    try await eventually { await isDone() || hasEnded.now }
    task.cancel()
    do { try await task.value } catch is CancellationError {}
}

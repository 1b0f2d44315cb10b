internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// A topic of a `ClientSeed` that is deleted and created again, and what its group has handled.
///
/// A renewer fills each new topic at once, so that an offset of the old one is in range and would
/// skip records without an error. The group is slow, and usually has a backlog. It must handle each
/// topic from offset 0 without a gap, and the last one to its end.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class RenewedTopic: @unchecked Sendable {
    private struct Log: Hashable {
        let topicID: String
        let partition: Int32

        init(_ record: Record) {
            topicID = String(record.id.description.prefix { $0 != ":" })
            partition = record.partition
        }
    }

    private typealias Record = ConsumerRecord<String?, String>

    private static let topic = KafkaTopic<String?, String>("renewed", key: .utf8, value: .utf8)
    private static let group = "renewed-readers"

    /// Whether the renewer is to delete the topic.
    var isDoomed = false
    private let judge: Judge
    /// The first offset that has not been handled.
    private var progress: [Log: Int64] = [:]
    /// Of the last topic; nil until the renewer has ended.
    private var ends: [Log: Int64]?

    init(judge: Judge) { self.judge = judge }

    /// What is still missing, or nil.
    var shortfall: String? {
        guard let ends else { return "the renewer has not ended" }
        let behind = ends.filter { progress[$0.key] ?? 0 < $0.value }.map(\.key.partition).min()
        return behind.map { "renewed-\($0) is not handled to its end" }
    }

    // MARK: The renewer

    func renew(in process: ClientProcess, with kafka: Kafka, while ledger: ClientLedger)
        async throws
    {
        try await create(in: process, with: kafka)
        while ledger.isWriting {
            if isDoomed {
                try await Self.allowing(.unknownTopic) {
                    try await kafka.admin.deleteTopic(Self.topic.name)
                }
                isDoomed = false
                try await create(in: process, with: kafka)
            }
            _ = try await kafka.send("one more", to: Self.topic)
            await process.sleep(100...1000)
        }
        ends = try await kafka.read(Self.topic, until: .end) { records in
            var ends: [Log: Int64] = [:]
            for try await record in records { ends[Log(record)] = record.offset + 1 }
            return ends
        }
    }

    private func create(in process: ClientProcess, with kafka: Kafka) async throws {
        while true {
            do {
                try await Self.allowing(.topicExists) {
                    try await kafka.admin.createTopic(
                        Self.topic.name, partitions: 2, replicationFactor: 3,
                        settings: ["min.insync.replicas": "2"])
                }
                break
            } catch let error as KafkaError
                where error.code == ErrorCode.invalidReplicationFactor.rawValue
            {
                // As in Kafka, no topic is created while all brokers are stopping.
                await process.sleep(100...1000)
            }
        }
        for number in 0..<process.random.pick([10, 40, 80]) {
            try await kafka.enqueue("record", to: Self.topic, partition: Int32(number % 2))
        }
        try await kafka.flush()
    }

    private static func allowing(_ kind: KafkaError.Kind, _ work: () async throws -> Void)
        async throws
    {
        do { try await work() } catch let error as KafkaError where error.kind == kind {}
    }

    // MARK: The group

    func consume(in process: ClientProcess, with kafka: Kafka) async throws {
        let hooks = ConsumerHooks(dataLost: { [judge] loss in
            // OffsetForLeaderEpoch has no topic id, so the new topic may first look like a truncated log.
            let isExplained = loss.kind == .topicRecreated || loss.kind == .truncated
            judge.require(isExplained, "a consumer reports a loss: \(loss)")
        })
        try await kafka.consume(Self.topic, group: Self.group, hooks: hooks) { records in
            for try await record in records { try await handle(record, process) }
        }
    }

    func process(in process: ClientProcess, with kafka: Kafka) async throws {
        try await kafka.process(Self.topic, group: Self.group, concurrency: 2, order: .byPartition)
        { try await self.handle($0, process) }
    }

    private func handle(_ record: Record, _ process: ClientProcess) async throws {
        await process.sleep(20...250)
        try Task.checkCancellation()
        let next = progress[Log(record)] ?? 0
        judge.require(
            record.offset <= next,
            "\(process.name) handles \(record.id), and offset \(next) has not been handled")
        progress[Log(record)] = max(next, record.offset + 1)
    }
}

internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// A program of a `ClientSeed`. Each uses the public API, as a user would.
enum ClientRole: Equatable {
    /// Writes numbered records to the source with an idempotent producer.
    case writer
    /// Runs `transform` under this transactional id.
    case copier(String)
    /// Runs `consume`, with automatic commits.
    case reader
    /// Runs `process`, in the readers' group.
    case service
    /// Creates the topics, and runs `read` on both.
    case observer
    /// Deletes, creates and fills the `RenewedTopic`.
    case renewer
    /// These run `consume` and `process` on it, in one group.
    case renewedReader, renewedService

    private typealias Topic = KafkaTopic<String?, ClientLedger.Value>

    private static let source = Topic("source", key: .utf8, value: .text)
    private static let target = Topic("target", key: .utf8, value: .text)
    /// Most batches are smaller, and some are split.
    private static let batchLimit = 1500

    var name: String { if case .copier = self { "copier" } else { "\(self)" } }

    /// Whether the manual allows this error under the seed's faults.
    func expects(_ error: KafkaError) -> Bool {
        let code = error.code.flatMap(ErrorCode.init(rawValue:))
        // Markers that wait for a dead connection can outlast a short delivery timeout.
        let isRetriable = code?.isRetriable == true || code == .concurrentTransactions
        let isOutage = error.kind == .unreachable || error.kind == .timedOut || isRetriable
        // Only a client that has never reached a broker gives up.
        let isNew = error.message.hasPrefix("no broker is reachable:")
        switch self {
        case .copier: return isNew || error.kind == .fenced
        case .writer: return isOutage || error.kind == .authenticationFailed
        case .renewer: return isOutage || error.kind == .unknownTopic
        case .reader, .service, .renewedReader, .renewedService: return isNew
        case .observer: return false
        }
    }

    func run(
        in process: ClientProcess, with kafka: Kafka, _ ledger: ClientLedger,
        partitions: Int
    ) async throws {
        let hooks = ConsumerHooks(dataLost: { ledger.lost($0) })
        switch self {
        case .writer: try await Self.write(in: process, with: kafka, ledger)
        case .copier(let id):
            try await kafka.transform(
                Self.source, group: "copiers", transactionalID: id, hooks: hooks
            ) { batch, transaction in
                for record in batch {
                    try await transaction.enqueue(
                        record.value, to: Self.target, partition: record.partition)
                    if process.random.below(10) == 0 { await process.sleep(1...50) }
                }
            }
        case .reader:
            try await kafka.consume(Self.source, group: "readers", hooks: hooks) { records in
                for try await record in records { try await Self.handle(record, process, ledger) }
            }
        case .service:
            try await kafka.process(Self.source, group: "readers", concurrency: 4) {
                try await Self.handle($0, process, ledger)
            }
        case .observer: try await Self.observe(with: kafka, ledger, partitions, hooks)
        case .renewer: try await ledger.renewed.renew(in: process, with: kafka, while: ledger)
        case .renewedReader: try await ledger.renewed.consume(in: process, with: kafka)
        case .renewedService: try await ledger.renewed.process(in: process, with: kafka)
        }
    }

    private static func write(
        in process: ClientProcess, with kafka: Kafka, _ ledger: ClientLedger
    ) async throws {
        let (random, writer) = (process.random, process.random.below(1 << 40))
        var number = 0
        while ledger.isWriting {
            for _ in 0..<random.pick([1, 1, 2, 12]) {
                let value = ClientLedger.Value(writer: writer, number: number)
                number += 1
                // Now and then a record is too large by itself.
                let size = random.below(100) == 0 ? batchLimit : random.below(200)
                let padding = KafkaBytes((0..<size).map { _ in UInt8(random.below(256)) })
                try await kafka.enqueue(
                    value, key: random.pick([nil, "a", "b", "c", "d"]), to: source,
                    headers: [KafkaHeader("padding", padding)]
                ) { ledger.completed(value, $0) }
                ledger.taken()
            }
            await process.sleep(1...1000)
        }
        try await kafka.flush()
    }

    /// The work counts only when it is complete.
    private static func handle(
        _ record: ConsumerRecord<String?, ClientLedger.Value>, _ process: ClientProcess,
        _ ledger: ClientLedger
    ) async throws {
        if process.random.below(4) == 0 { await process.sleep(1...40) }
        try Task.checkCancellation()
        ledger.handled(try record.value, partition: record.partition, offset: record.offset)
    }

    private static func observe(
        with kafka: Kafka, _ ledger: ClientLedger, _ partitions: Int, _ hooks: ConsumerHooks
    ) async throws {
        var starts: [KafkaPartition: ReadStart] = [:]
        for name in [source.name, target.name] {
            var settings = ["min.insync.replicas": "2"]
            if name == source.name { settings["max.message.bytes"] = "\(batchLimit)" }
            try await kafka.admin.createTopic(
                name, partitions: Int32(partitions), replicationFactor: 3, settings: settings)
            for index in 0..<partitions { starts[KafkaPartition(name, Int32(index))] = .earliest }
        }
        try await kafka.read(starts, key: source.key, value: source.value, hooks: hooks) {
            records in
            for try await record in records {
                if record.topic.exact == target.name.exact {
                    ledger.observedInTarget(try record.value, partition: record.partition)
                } else {
                    ledger.observedInSource(
                        try record.value, partition: record.partition, offset: record.offset)
                }
            }
        }
    }
}

extension RecordCodec<ClientLedger.Value> {
    fileprivate static var text: Self {
        Self(
            encode: { Array($0.description.utf8) },
            decode: { bytes in
                let text = String(decoding: bytes, as: UTF8.self)
                let numbers = text.split(separator: ":").compactMap { Int($0) }
                guard numbers.count == 2 else { throw Violation("no writer wrote \(text)") }
                return ClientLedger.Value(writer: numbers[0], number: numbers[1])
            })
    }
}

internal import ApusClient
internal import ApusPrimitives

/// A program of a `StandbySeed`. After a promotion it starts again with the other site's address, and nothing else changes.
enum StandbyProgram {
    case writer
    /// Gives each order its two results, under this transactional id.
    case job(String)
    case reader
    /// Reads the committed results of the standby.
    case observer
    case shrinkingWriter

    private typealias Topic = KafkaTopic<String?, String>

    private static let orders = Topic(StandbyLedger.orders, key: .utf8, value: .utf8)
    private static let results = Topic(StandbyLedger.results, key: .utf8, value: .utf8)

    /// It runs again after any error.
    func start(in process: ClientProcess, on site: StandbySite, _ ledger: StandbyLedger) {
        var settings = KafkaSettings(site.servers)
        (settings.requestTimeout, settings.connectTimeout) = (.seconds(3), .seconds(2))
        settings.closeTimeout = .seconds(1)
        settings.producer.deliveryTimeout = .seconds(10)
        settings.producer.transactionTimeout = .seconds(5)
        settings.consumer.maxPollRecords = 20
        settings.consumer.commitInterval = .milliseconds(100)
        process.start { [settings] in
            while !Task.isCancelled {
                do {
                    try await process.run(settings) { try await run(in: $0, with: $1, ledger) }
                } catch {
                    process.note("starts again: \(error)")
                }
                try? await process.sleep(milliseconds: 200 + Int64(process.random.below(800)))
            }
        }
    }

    private func run(in process: ClientProcess, with kafka: Kafka, _ ledger: StandbyLedger)
        async throws
    {
        switch self {
        case .writer:
            while true {
                for _ in 0..<(ledger.isWriting ? process.random.pick([1, 1, 3]) : 0) {
                    let order = ledger.nextOrder()
                    try await kafka.enqueue(order, key: order, to: Self.orders) { result in
                        if case .success = result { ledger.acknowledged.insert(order) }
                    }
                }
                try await process.sleep(milliseconds: 5 + Int64(process.random.below(115)))
            }
        case .job(let id):
            try await kafka.transform(Self.orders, group: "jobs", transactionalID: id) {
                batch, transaction in
                for record in batch {
                    for partition: Int32 in 0..<2 {
                        try await transaction.enqueue(
                            record.value, to: Self.results, partition: partition)
                    }
                }
            }
        case .shrinkingWriter: try await ShrinkingTopics.write(in: process, with: kafka)
        case .reader:
            try await kafka.consume(Self.orders, group: "readers") { records in
                for try await record in records { ledger.handled.insert(try record.value) }
            }
        case .observer:
            let starts = (0..<2).map { (KafkaPartition(Self.results.name, $0), ReadStart.earliest) }
            try await kafka.read(
                Dictionary(uniqueKeysWithValues: starts), key: Self.results.key,
                value: Self.results.value
            ) { records in
                for try await record in records {
                    ledger.seenOnStandby.insert(
                        "\(record.partition) \(record.offset) \(try record.value)")
                }
            }
        }
    }
}

import ApusClient

// The code of docs/client-consuming.md. It is compiled but not run, because its loops never end.

/// A database that can store an order together with its offset.
protocol Accounts: Sendable {
    func add(_ orders: [Order]) async throws
    func add(_ order: Order, at offset: Int64, of partition: KafkaPartition) async throws
    func nextOffset(of partition: KafkaPartition) async -> Int64?
}

func commitByHand(_ kafka: Kafka, _ ledger: some Accounts) async throws {
    var settings = kafka.settings.consumer
    settings.commitMode = .manual
    try await kafka.consume(orders, group: "ledger", settings: settings) { records in
        for try await batch in records.batches {
            try await ledger.add(batch.map { try $0.value })
            try await records.commit()
        }
    }
}

func keepOwnOffsets(_ kafka: Kafka, _ ledger: some Accounts) async throws {
    let hooks = ConsumerHooks(
        assigned: { change in
            for partition in change.partitions {
                guard let offset = await ledger.nextOffset(of: partition) else { continue }
                try? change.consumer.seek(partition, to: .offset(offset))
            }
        },
        dataLost: { loss in print(loss) })
    try await kafka.consume(orders, group: "ledger", hooks: hooks) { records in
        for try await record in records {
            try await ledger.add(record.value, at: record.offset, of: record.topicPartition)
        }
    }
}

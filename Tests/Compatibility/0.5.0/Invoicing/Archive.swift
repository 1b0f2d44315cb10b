import ApusClient

// The code of docs/client/consuming.md. It is compiled, and not run.

/// Stands for a database that stores orders together with their offsets.
actor Archive {
    private var total: Int64 = 0
    private var offsets: [KafkaPartition: Int64] = [:]

    func add(_ orders: [Order]) {
        for order in orders { total += order.cents }
    }

    func add(_ order: Order, at offset: Int64, of partition: KafkaPartition) {
        total += order.cents
        offsets[partition] = offset + 1
    }

    func nextOffset(of partition: KafkaPartition) -> Int64? { offsets[partition] }
}

func commitEachBatch(in archive: Archive, with kafka: Kafka) async throws {
    var settings = kafka.settings.consumer
    settings.commitMode = .manual
    try await kafka.consume(orders, group: "archive", settings: settings) { records in
        for try await batch in records.batches {
            try await archive.add(batch.map { try $0.value })
            try await records.commit()
        }
    }
}

func keepOffsets(in archive: Archive, with kafka: Kafka) async throws {
    let hooks = ConsumerHooks(
        assigned: { change in
            for partition in change.partitions {
                guard let offset = await archive.nextOffset(of: partition) else { continue }
                try? change.consumer.seek(partition, to: .offset(offset))
            }
        },
        dataLost: { loss in print(loss) })
    try await kafka.consume(orders, group: "archive", hooks: hooks) { records in
        for try await record in records {
            try await archive.add(record.value, at: record.offset, of: record.topicPartition)
        }
    }
}

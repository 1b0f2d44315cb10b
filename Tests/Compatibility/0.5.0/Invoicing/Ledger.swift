import ApusClient

/// Marks each record with the program that sent it, and reports failures.
struct Origin: ProducerInterceptor {
    func willSend(_ record: inout ProducerRecord) {
        record.headers.append(KafkaHeader("origin", "ledger"))
    }

    func didComplete(_ report: DeliveryReport) {
        if let error = report.error { print("\(report.recordCount) failed: \(error)") }
    }
}

/// Writes payments, and then a fee for each of them exactly once.
enum Ledger {
    static let payments = KafkaTopic<String, Int64>("payments", key: .utf8, value: .integer)
    static let fees = KafkaTopic<String, Int64>("fees", key: .utf8, value: .integer)

    static func run(at servers: String) async throws {
        var settings = KafkaSettings(servers)
        settings.producer.interceptors = [Origin()]
        try await withKafka(settings) { kafka in
            try await pay([300, 450], with: kafka)
            try await show(6, of: payments, with: kafka)
            try await chargeFees(with: kafka)
            try await show(6, of: fees, with: kafka)
        }
    }

    static func pay(_ amounts: [Int64], with kafka: Kafka) async throws {
        let receipt = try await kafka.send(1200, key: "alice", to: payments)
        print("partition \(receipt.partition), offset \(receipt.offset ?? -1)")

        for cents in amounts { try await kafka.enqueue(cents, key: "bob", to: payments) }
        try await kafka.flush()

        do {
            try await kafka.send(75, key: "carol", to: payments)
        } catch let error as KafkaError where error.isOutcomeUnknown {
            print("may be written, so sending it again could repeat it: \(error)")
        } catch let error as KafkaError {
            print("not written: \(error)")
        }

        try await kafka.transaction(id: "transfers-1") { transaction in
            try await transaction.enqueue(-500, key: "alice", to: payments)
            try await transaction.enqueue(500, key: "bob", to: payments)
        }
    }

    static func chargeFees(with kafka: Kafka) async throws {
        try await kafka.transform(payments, group: "fees", transactionalID: "fees-1", until: .end) {
            batch, transaction in
            for record in batch {
                try await transaction.enqueue(record.value / 100, key: record.key, to: fees)
            }
        }
    }

    /// A transaction's records become readable a moment after its commit, so this waits for them.
    static func show(_ count: Int, of topic: KafkaTopic<String, Int64>, with kafka: Kafka)
        async throws
    {
        let entries = try await kafka.read(topic) { records in
            var entries: [String] = []
            for try await record in records.prefix(count) {
                entries.append("\(try record.key) \(try record.value)")
            }
            return entries
        }
        print("\(topic.name):", entries.joined(separator: ", "))
    }
}

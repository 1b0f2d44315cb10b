import ApusClient

func sendBacklog(_ backlog: [Order], with kafka: Kafka) async throws {
    do {
        for order in backlog { try await kafka.enqueue(order, key: order.id, to: orders) }
        try await kafka.flush()
    } catch let error as KafkaError where error.isOutcomeUnknown {
        print("some orders may be in the log:", error)
    }
}

func administer(_ kafka: Kafka) async throws {
    try await kafka.admin.createTopic("invoices", settings: ["cleanup.policy": "compact"])
    for (partition, lag) in try await kafka.admin.lag(of: "billing") {
        print("billing is \(lag) behind in \(partition)")
    }
}

func writeInvoices(with kafka: Kafka) async throws {
    try await kafka.transaction(id: "invoicing-1") { transaction in
        try await transaction.enqueue(340, key: "order-17", to: invoices)
        try await transaction.enqueue(nil, key: "order-18", to: invoices)
    }
}

func report(on kafka: Kafka) async throws {
    try await kafka.read(invoices, from: .earliest) { records in
        for try await record in records.prefix(2) {
            print(try record.key, try record.value.map(String.init) ?? "withdrawn")
        }
    }
}

/// Not called: the examples' broker has no TLS.
func secure(_ settings: inout KafkaSettings, password: String) {
    settings.security = KafkaSecurity(
        tls: .init(authorityFile: "/etc/kafka/ca.pem"),
        login: .scramSHA512("invoicing", password: password))
}

import ApusClient
import Foundation

let servers = ProcessInfo.processInfo.environment["KAFKA_BOOTSTRAP_SERVERS"] ?? "localhost:9092"

try await withKafka(servers) { kafka in
    let order = Order(id: "order-17", cents: 340)
    let receipt = try await kafka.send(order, key: order.id, to: orders)
    print("written to partition", receipt.partition)

    try await kafka.consume(orders, group: "billing", until: .end) { records in
        for try await record in records { try await charge(record.value) }
    }
}

var settings = KafkaSettings(servers)
settings.clientID = "invoicing"
settings.producer.compression = .zstd
settings.consumer.maxPollRecords = 100

try await withKafka(settings) { kafka in
    try await sendBacklog([Order(id: "order-18", cents: 500)], with: kafka)
    try await administer(kafka)
    try await writeInvoices(with: kafka)
    try await report(on: kafka)
}

try await Ledger.run(at: servers)

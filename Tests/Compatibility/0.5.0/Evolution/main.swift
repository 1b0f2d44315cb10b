import ApusSchemaClient
import Foundation

// The code of docs/library/schemas.md.

struct Order: Codable {
    var id: Int64
    var cents: Int32
    var note: String?
}

/// The same records, as a later program sees them.
struct PricedOrder: Codable {
    var id: Int64
    var cents: Int64
    var currency: String
}

let pricedOrder = """
    {"type": "record", "name": "Order", "fields": [
      {"name": "id", "type": "long"},
      {"name": "cents", "type": "long"},
      {"name": "currency", "type": "string", "default": "EUR"}]}
    """

let environment = ProcessInfo.processInfo.environment
let servers = environment["KAFKA_BOOTSTRAP_SERVERS"] ?? "localhost:9092"
let url = environment["SCHEMA_REGISTRY_URL"] ?? "http://localhost:8081"

let registry = try SchemaRegistry(url)
let orders = try await registry.topic("orders", key: .utf8, value: .avro(Order.self))
try await withKafka(servers) { kafka in
    try await kafka.admin.createTopic("orders", partitions: 1)
    try await kafka.send(Order(id: 17, cents: 340), key: "ann", to: orders)
}

let priced = try await registry.topic(
    "orders", key: .utf8, value: .avro(PricedOrder.self, schema: pricedOrder))
try await withKafka(servers) { kafka in
    try await kafka.send(PricedOrder(id: 18, cents: 120, currency: "USD"), key: "bob", to: priced)
    try await kafka.read(priced, until: .end) { records in
        for try await record in records {
            let order = try record.value
            print(order.id, order.cents, order.currency)
        }
    }
}

do {
    try await registry.register(#""string""#, subject: "orders-value")
} catch let error as SchemaRegistryError where error.kind == .incompatible {
    print("a string cannot read orders")
}

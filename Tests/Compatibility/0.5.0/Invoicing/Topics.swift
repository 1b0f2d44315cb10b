import ApusClient
import ApusJSON

struct Order: Codable, Sendable {
    let id: String
    let cents: Int64
}

let orders = KafkaTopic<String, Order>("orders", key: .utf8, value: .json)
let invoices = KafkaTopic<String, Int64?>("invoices", key: .utf8, value: .optional(.integer))

func charge(_ order: Order) async throws { print("charged \(order.cents) for \(order.id)") }

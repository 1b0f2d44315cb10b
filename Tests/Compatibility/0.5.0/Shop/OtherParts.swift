import Benchmarks
import Client
import Foundation
import LogCore
import Networking
import Primitives
import Server
import Simulation

/// Calls what is in the other modules, as far as it comes to an end.
func runOtherParts() async throws {
    let store = try await LogStore.open("shop-data")
    let orders = try await store.topic("orders")
    try printSize(of: orders)
    do {
        try await chargeForOrders(orders, in: store) { order in
            if order.offset == 2 { throw CardReaderIsOff() }
            try await charge(order)
        }
    } catch is CardReaderIsOff {
        let cursor = try store.cursor(named: "billing")
        print("not charged yet: \(try await cursor.lag(in: orders))")
    }
    try confirmPayment(of: orders)
    try await writeInvoices(for: orders, in: store)
    let account = try await store.createTopic("account").partition(0)
    try await payTwice(from: account)
    try await save(from: account, in: try await store.createTopic("savings").partition(0))
    try measure(in: store)
    try changePrices(in: store)
    do {
        _ = try await store.topic("returns")
    } catch {
        print(error.localizedDescription)
    }
    try await store.close()
}

func charge(_ order: LogRecord) async throws {
    print("charged: \(order.key ?? "-") \(order.value ?? "-")")
}

struct CardReaderIsOff: Error {}

import ApusJSON
import LogCore

struct Payment: Codable {
    var customer: String
    var cents: Int
}

/// Prints a receipt for each payment that has none yet.
func printReceipts(for payments: TypedTopic<String, Payment>) async throws {
    let unprinted = payments.records(try payments.topic.store.cursor(named: "receipts"))
    for try await record in unprinted {
        do {
            let (order, payment) = (try record.key, try record.value)
            print("\(payment.customer) paid \(payment.cents) for \(order)")
        } catch is CodecError {
            print("skipped offset \(record.offset)")
        }
        try await unprinted.commit()
    }
}

/// A topic that keeps each record until the receipt is printed.
func openOutbox(in store: LogStore) throws -> Topic {
    var settings = TopicSettings()
    settings.deletesAfterCursors = ["receipts"]
    settings.segmentBytes = 16 << 20
    let outbox = try store.openTopic("payments", settings: settings)
    return outbox
}

func pay(into topic: Topic) throws -> TypedTopic<String, Payment> {
    let payments = TypedTopic<String, Payment>(topic, key: .utf8, value: .json)
    try payments.append(Payment(customer: "Ann", cents: 340), key: "order-17")
    return payments
}

func payAgain(_ payments: TypedTopic<String, Payment>) throws {
    let second = try payments.record(Payment(customer: "Bob", cents: 120), key: "order-18")
    try payments.topic.partition(0).append([second], expectedEndOffset: 1)
}

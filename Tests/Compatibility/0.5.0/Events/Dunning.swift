import ApusEvents
import ApusJSON

struct Order: Codable {
    let customer: String
    let cents: Int64
    let placedAt: Int64
}

struct Payment: Codable {
    let order: String
    let paidAt: Int64
}

private let orders = EventTopic<String, Order>("shop-orders", key: .utf8, value: .json)
private let payments = EventTopic<String, Payment>("payments", key: .utf8, value: .json)
private let unpaid = EventTopic<String, Int64>("unpaid", key: .utf8, value: .integer)
private let letters = EventTopic<String, String>("letters", key: .utf8, value: .utf8)
private let day: Int64 = 86_400_000

/// Finds the orders that are not paid within a day. Payments have their own ids as keys.
private func findingUnpaidOrders() -> StreamJob {
    var job = StreamJob("finding-unpaid")
    job.eventTime(of: orders) { _, order in order.placedAt }
    job.eventTime(of: payments) { _, payment in payment.paidAt }

    let byOrder = job.rekey("by-order", payments, key: .utf8) { _, payment -> String in
        payment.order
    }

    job.leftJoin(
        "paid", orders, byOrder, within: .seconds(86_400), grace: .seconds(60), late: nil
    ) { _, order, payment, context in
        if payment == nil { try context.append(order.cents, key: order.customer, to: unpaid) }
    }
    return job
}

/// Writes to a customer three days after an unpaid order, and at most once a week.
private func reminding() -> StreamJob {
    var job = StreamJob("reminding")
    let reminders: JobTimers<String> = job.timers("reminders", key: .utf8) { customer, context in
        try context.append("please pay", key: customer, to: letters)
    }

    let reminded: JobState<String, Int64> = job.state(
        "reminded", key: .utf8, value: .integer, timeToLive: .seconds(7 * 86_400))

    job.on(unpaid) { customer, cents, context in
        guard try context.get(customer, from: reminded) == nil else { return }
        try context.set(cents, for: customer, in: reminded)
        try context.setTimer(at: context.timestamp + 3 * day, for: customer, in: reminders)
    }
    return job
}

func remindCustomers(_ log: EventLog) async throws {
    try await log.ensure(orders, keeping: .forever)
    try await log.ensure(payments, partitions: 3, keeping: .forever)
    try await log.ensure(unpaid, keeping: .forever)
    try await log.ensure(letters, keeping: .forever)
    let days: KeyValuePairs<String, Int64> = [
        "ann": 1, "bob": 2, "ann": 5, "ann": 9, "eve": 13, "bob": 20,
    ]
    for (customer, number) in days {
        let order = Order(customer: customer, cents: 900, placedAt: number * day)
        try await log.append(order, key: "order-\(number)", to: orders)
    }
    let payment = Payment(order: "order-2", paidAt: 2 * day + 5000)
    try await log.append(payment, key: "payment-1", to: payments)

    try await log.run(findingUnpaidOrders(), until: .end)
    try await log.run(reminding(), until: .end)
    try await log.read(letters, until: .end) { events in
        for try await letter in events {
            print("day \(letter.timestamp / day): \(try letter.key), \(try letter.value)")
        }
    }
}

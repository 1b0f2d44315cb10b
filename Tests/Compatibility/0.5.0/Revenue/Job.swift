import ApusEvents

// Each is keyed by product. An order is a number of items; prices and revenue are in cents.
let orders = EventTopic<String, Int64>("orders", key: .utf8, value: .integer)
let prices = EventTopic<String, Int64>("prices", key: .utf8, value: .integer)
let revenue = EventTopic<String, Int64>("revenue", key: .utf8, value: .integer)

func createTopics(in log: EventLog) async throws {
    for topic in [orders, prices, revenue] {
        try await log.ensure(topic, partitions: 4, keeping: .forever)
    }
}

/// Joins each order with the price of its time, and adds up each product's revenue by the minute.
func revenueJob() -> StreamJob {
    var job = StreamJob("revenue")
    let price = job.table(prices)
    let perMinute: JobWindows<String, Int64> = job.windows(
        "per-minute", .tumbling(.seconds(60)), grace: .seconds(5), late: "late-orders",
        key: .utf8, value: .integer, combine: +
    ) { minute, context in
        try context.append(minute.value, key: minute.key, to: revenue, timestamp: minute.start)
    }
    job.on(orders) { product, items, context in
        guard let cents = try context.get(product, from: price) else { return }
        try context.add(items * cents, for: product, to: perMinute)
    }
    return job
}

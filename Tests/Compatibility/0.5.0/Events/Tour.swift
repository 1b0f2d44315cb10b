import ApusEvents

struct Declined: Error {}

func tour(_ log: EventLog) async throws {
    let orders = EventTopic<String, Int64>("orders", key: .utf8, value: .integer)
    let fees = EventTopic<String, Int64>("fees", key: .utf8, value: .integer)
    try await log.ensure(orders, keeping: .forever)
    try await log.ensure(fees, keeping: .last(.seconds(30 * 86_400)))

    try await log.append(1200, key: "ann", to: orders)
    try await log.transaction { output in
        try output.append(-500, key: "ann", to: orders)
        try output.append(500, key: "bob", to: orders)
    }

    try await log.consume(orders, as: "billing", until: .end) { events in
        for try await event in events { print("billed", try event.key, try event.value) }
    }

    try await log.process(
        orders, as: "charging", concurrency: 16, retries: 3, pause: .milliseconds(10),
        deadLetters: "orders-dlt", until: .end
    ) { order in
        if try order.value < 0 { throw Declined() }
    }

    try await log.transform(orders, as: "fees", until: .end) { batch, output in
        for order in batch { try output.append(order.value / 100, key: order.key, to: fees) }
    }

    let newest = try await log.table(fees)
    try await log.append(7, key: "bob", to: fees)
    try await newest.catchUp()
    print("bob's last fee is", newest["bob"] ?? 0)
}

func matchRefunds(_ log: EventLog) async throws {
    let sales = EventTopic<String, Int64>("sales", key: .utf8, value: .integer)
    let refunds = EventTopic<String, Int64>("refunds", key: .utf8, value: .integer)
    let kept = EventTopic<String, Int64>("kept", key: .utf8, value: .integer)
    for topic in [sales, refunds, kept] { try await log.ensure(topic, keeping: .forever) }
    try await log.append(900, key: "order-17", to: sales, timestamp: 1000)
    try await log.append(200, key: "order-17", to: refunds, timestamp: 9000)

    var job = StreamJob("refunding")
    job.join(
        "refunded", sales, refunds, within: .seconds(3600), grace: .seconds(60), late: "late"
    ) { order, paid, refunded, context in
        try context.append(paid - refunded, key: order, to: kept)
    }
    try await log.run(job, until: .end)
    print(try await log.table(kept).all)
}

import ApusEvents

/// What the job must have written, worked out from all of its inputs at once.
struct Model {
    struct Row: Hashable {
        let product: String
        let time: Int64
        let value: Int64
        let partition: Int
    }

    let orderCount: Int
    private(set) var expected: Set<Row> = []

    init(_ log: EventLog) async throws {
        let sold = try await Self.rows(of: orders, in: log)
        let priced = Dictionary(grouping: try await Self.rows(of: prices, in: log), by: \.product)
        orderCount = sold.count
        var (sums, latest): ([Row: Int64], [Int: Int64]) = ([:], [:])
        for order in sold {
            guard let price = priced[order.product]?.last(where: { $0.time <= order.time }) else {
                continue
            }
            let minute = Row(
                product: order.product, time: order.time / 60_000 * 60_000, value: 0,
                partition: order.partition)
            sums[minute, default: 0] += order.value * price.value
            latest[order.partition] = max(latest[order.partition] ?? 0, order.time)
        }
        for (minute, sum) in sums where minute.time + 65_000 <= latest[minute.partition] ?? 0 {
            expected.insert(
                Row(
                    product: minute.product, time: minute.time, value: sum,
                    partition: minute.partition))
        }
    }

    /// Waits until the job has handled all orders, and throws unless its output is the model's.
    func check(_ log: EventLog) async throws {
        let deadline = ContinuousClock.now + .seconds(240)
        while true {
            let isDone = try await log.lag(of: "revenue", in: orders) == 0
            let found = try await Self.rows(of: revenue, in: log)
            let (repeated, wrong) = (
                found.count - Set(found).count, Set(found).subtracting(expected)
            )
            let missing = expected.subtracting(found)
            if repeated > 0 || !wrong.isEmpty || .now > deadline {
                throw Problem(
                    "\(repeated) results are repeated, \(wrong.count) wrong and \(missing.count) missing"
                )
            }
            if isDone, missing.isEmpty { return }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private static func rows(of topic: EventTopic<String, Int64>, in log: EventLog) async throws
        -> [Row]
    {
        try await log.read(topic, until: .end) { events in
            try await events.reduce(into: []) { rows, event in
                rows.append(
                    Row(
                        product: try event.key, time: event.timestamp, value: try event.value,
                        partition: event.partition))
            }
        }
    }
}

struct Problem: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

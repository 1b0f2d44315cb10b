import ApusEvents

/// Makes up prices and orders, ten seconds of the shop's own time at a step.
struct Shop {
    /// Far enough in the past that no broker takes a timestamp for one of the future.
    private static let opening: Int64 = 1_700_000_040_000
    private static let step: Int64 = 10_000

    private let log: EventLog
    private var number: Int64

    /// Goes on after the last step that the log has.
    init(_ log: EventLog) async throws {
        let last = try await log.read(prices, until: .end) { events in
            try await events.reduce(Self.opening - Self.step) { max($0, $1.timestamp) }
        }
        (self.log, number) = (log, (last - Self.opening) / Self.step + 1)
    }

    mutating func sell() async throws {
        let (number, time) = (number, Self.opening + number * Self.step)
        self.number += 1
        try await log.append { output in
            for product in 0..<40 as Range<Int64> where number == 0 || (product + number) % 8 == 0 {
                let cents = 100 + (product * 37 + number * 11) % 400
                try output.append(cents, key: "product-\(product)", to: prices, timestamp: time)
            }
        }
        try await log.append { output in
            for order in 0..<50 as Range<Int64> {
                let product = (order * order + number * 7) % 40
                try output.append(
                    1 + (order + number) % 5, key: "product-\(product)", to: orders,
                    timestamp: time + order * 200)
            }
        }
    }
}

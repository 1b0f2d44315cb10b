import LogCore

/// Charges for each order once it is there, for as long as `charge` does not throw.
public func chargeForOrders(
    _ orders: Topic, in store: LogStore, charge: (LogRecord) async throws -> Void
) async throws {
    let billing = orders.follow(try store.cursor(named: "billing"))
    for try await record in billing {
        try await charge(record)
        try await billing.commit()
    }
}

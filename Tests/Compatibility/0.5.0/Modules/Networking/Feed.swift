import LogCore

/// Passes on every order, old and new. It never ends by itself.
public func feed(_ orders: Topic, handle: (LogRecord) -> Void) async throws {
    for try await record in orders.follow(from: .earliest) {
        handle(record)
    }
}

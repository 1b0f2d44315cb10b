internal import ApusNetworking
internal import ApusPrimitives

/// Waits with a time limit, on a client's event loop. Every wait ends at once when its task is
/// cancelled (`CancellationError`) or the client is closed (`ClientError.closed`).
struct Timers: Sendable {
    let loop: any EventLoop
    private let clock: any Clock
    private let closing = Promise<Void>()

    /// Holds a token between two jobs.
    ///
    /// `@unchecked Sendable`: `token` is touched on the loop's thread only.
    private final class Slot: @unchecked Sendable { var token: TimerToken? }

    init(loop: any EventLoop, clock: any Clock) {
        self.loop = loop
        self.clock = clock
    }

    var isClosed: Bool { closing.outcome != nil }

    func close() { closing.succeed() }

    func sleep(milliseconds: Int64) async throws {
        try await sleep(until: clock.monotonic().adding(milliseconds: milliseconds))
    }

    func sleep(until time: MonotonicTime) async throws {
        try await wait(for: Promise<Void>(), until: time)
    }

    /// The promise's value, or nil if `deadline` comes first.
    @discardableResult
    func wait<Value>(for promise: Promise<Value>, until deadline: MonotonicTime) async throws
        -> Value?
    {
        try Task.checkCancellation()
        let first = Promise<Void>()
        let token = promise.observe { _ in first.succeed() }
        defer { promise.forget(token) }
        if first.outcome == nil { try await finish(first, at: deadline) }
        return try promise.outcome?.get()
    }

    private func finish(_ first: Promise<Void>, at deadline: MonotonicTime) async throws {
        let token = closing.observe { _ in first.finish(.failure(ClientError.closed)) }
        let slot = Slot()
        loop.execute { slot.token = loop.schedule(at: deadline) { first.succeed() } }
        defer {
            closing.forget(token)
            loop.execute { slot.token.map(loop.cancel) }
        }
        try await first.valueOrCancel()
    }
}

internal import ApusPrimitives

/// Tells a request's work that its client has left. Callable from any thread.
///
/// A client that has only ended its sending looks the same, and still waits. So short work may finish.
final class Departure: Sendable {
    private static let graceMilliseconds: Int64 = 1000

    private let clock: any Clock
    private let time = Guarded<MonotonicTime?>(nil)

    init(clock: any Clock) { self.clock = clock }

    func note() { time.withLock { $0 = clock.monotonic() } }

    func requireClient() throws(RegistryError) {
        guard let time = time.withLock({ $0 }),
            clock.monotonic().milliseconds(since: time) >= Self.graceMilliseconds
        else { return }
        throw RegistryError(408, "The client has closed its side of the connection.")
    }
}

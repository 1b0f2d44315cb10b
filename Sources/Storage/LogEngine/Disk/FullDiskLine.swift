internal import ApusPrimitives

/// Logs that a directory is full: at the first rejected write, and then at most once a minute, with the
/// number of rejected writes.
final class FullDiskLine: Sendable {
    private struct State {
        var next = MonotonicTime(nanoseconds: .min)
        var refused = 0
    }

    private static let intervalMilliseconds: Int64 = 60_000

    private let path: String
    private let world: World
    private let state = Guarded(State())

    init(path: String, world: World) {
        self.path = path
        self.world = world
    }

    /// A write has failed for lack of space.
    func note() {
        let now = world.clock.monotonic()
        let refused = state.withLock { state -> Int? in
            state.refused += 1
            if now < state.next { return nil }
            defer {
                state = State(next: now.adding(milliseconds: Self.intervalMilliseconds))
            }
            return state.refused
        }
        guard let refused else { return }
        world.log(
            .error,
            "the disk of log directory \(path) is full (writes refused since the last such "
                + "line: \(refused)). Writes resume as soon as there is space: free some, or "
                + "lower retention.ms or retention.bytes")
    }
}

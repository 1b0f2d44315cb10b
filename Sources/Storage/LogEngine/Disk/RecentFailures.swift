internal import ApusPrimitives

/// When a directory's disk last failed in a way that leaves the directory online.
struct RecentFailures: Sendable {
    /// How long a failure counts, in milliseconds.
    static let memory: Int64 = 30_000

    var read: MonotonicTime?
    /// For lack of space.
    var write: MonotonicTime?
    /// The repairs that have found too little space, and the space that others were promised.
    var room = RepairRoom()
}

extension DirectoryContext {
    func noteFailure(_ kind: WritableKeyPath<RecentFailures, MonotonicTime?>) {
        let now = world.clock.monotonic()
        recentFailures.withLock { $0[keyPath: kind] = now }
    }
}

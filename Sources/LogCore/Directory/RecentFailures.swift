internal import ApusPrimitives
internal import Synchronization

/// When a directory's disk last failed in a way that leaves the directory online.
struct RecentFailures: Sendable {
    /// How long a failure counts, in milliseconds.
    fileprivate static let memory: Int64 = 30_000

    var read: MonotonicTime?
    /// For lack of space.
    var write: MonotonicTime?
}

extension DirectoryContext {
    func noteFailure(_ kind: WritableKeyPath<RecentFailures, MonotonicTime?>) {
        let now = world.clock.monotonic()
        recentFailures.withLock { $0[keyPath: kind] = now }
    }
}

extension LogDirectory {
    package var failsReads: Bool { isRecent(context.recentFailures.withLock { $0.read }) }

    /// A write has failed for lack of space, and either that was lately or the disk has next to none. Blocks.
    package var refusesWrites: Bool {
        guard isFull else { return false }
        return isRecent(context.recentFailures.withLock { $0.write })
            || (try? context.world.files.capacity(path).free) ?? 0 < 1 << 20
    }

    private func isRecent(_ time: MonotonicTime?) -> Bool {
        time.map { context.world.clock.monotonic().milliseconds(since: $0) < RecentFailures.memory }
            ?? false
    }
}

internal import ApusPrimitives
internal import Synchronization

/// Renamed files and directories that are removed after `file.delete.delay.ms`.
///
/// Bound: 100,000 entries wait; any more are due at once. After a crash, the next start finds the files
/// by their names.
final class DeferredRemovals: Sendable {
    enum Target: Sendable {
        case file(String)
        /// A directory and its files. It has no subdirectories.
        case directory(String)
    }

    private struct Entry: Sendable {
        let due: MonotonicTime
        let target: Target
    }

    private static let bound = 100_000
    private let entries = Guarded<[Entry]>([])
    /// The files that have been removed so far.
    let removedCount = Atomic(0)

    func add(_ target: Target, due: MonotonicTime) {
        entries.withLock { entries in
            let isFull = entries.count >= Self.bound
            entries.append(
                Entry(due: isFull ? MonotonicTime(nanoseconds: .min) : due, target: target))
        }
    }

    var count: Int { entries.withLock { $0.count } }

    /// Removes everything without waiting, to make room on a full disk. Returns whether there was anything.
    @discardableResult
    func runAll(world: World) -> Bool {
        if count == 0 { return false }
        run(now: MonotonicTime(nanoseconds: .max), world: world)
        return true
    }

    /// Removes what is due. A failure is logged, and the next start tries again.
    func run(now: MonotonicTime, world: World) {
        let due = entries.withLock { entries in
            let due = entries.filter { $0.due <= now }
            if !due.isEmpty { entries.removeAll { $0.due <= now } }
            return due
        }
        for entry in due {
            do throws(FileError) {
                try remove(entry.target, files: world.files)
            } catch {
                if !error.isMissing { world.log(.warn, "deferred removal failed: \(error)") }
            }
        }
    }

    private func remove(_ target: Target, files: any FileSystem) throws(FileError) {
        switch target {
        case .file(let path):
            try files.remove(path)
            removedCount.wrappingAdd(1, ordering: .relaxed)
        case .directory(let path):
            for name in try files.list(path) { try remove(.file(path + "/" + name), files: files) }
            try files.removeDirectory(path)
        }
    }
}

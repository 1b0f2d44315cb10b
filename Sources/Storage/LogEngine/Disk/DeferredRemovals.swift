internal import ApusPrimitives
internal import Synchronization

/// Renamed files and directories that are removed after `file.delete.delay.ms`.
///
/// Freeing gigabytes at once keeps the file system from syncing anything else. So files are removed one by one, with a
/// pause after each step of bytes. A file is never truncated to free it in parts, because backups and readers may
/// still use it.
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
    private static let longestPauseMilliseconds: Int64 = 250
    private let entries = Guarded<[Entry]>([])
    /// The files that have been removed so far.
    let removedCount = Atomic(0)
    /// Grows whenever room is needed at once, which ends the pauses of a run that is under way.
    private let urgentCount = Atomic(0)
    /// The bytes that are removed between two pauses; nil for no pauses.
    private let step: Int?

    init(pacedBy sizes: PageCacheSizes?) { step = sizes?.step }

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
        urgentCount.wrappingAdd(1, ordering: .relaxed)
        if count == 0 { return false }
        run(now: MonotonicTime(nanoseconds: .max), world: world) { true }
        return true
    }

    /// Removes what is due. A failure is logged, and the next start tries again.
    func run(now: MonotonicTime, world: World, isUrgent: () -> Bool) {
        let urgentBefore = urgentCount.load(ordering: .relaxed)
        let due = entries.withLock { entries in
            let due = entries.filter { $0.due <= now }
            if !due.isEmpty { entries.removeAll { $0.due <= now } }
            return due
        }
        var (freed, since) = (0, world.clock.monotonic())
        func removeFile(_ path: String) throws(FileError) {
            let isPaced = !isUrgent() && urgentCount.load(ordering: .relaxed) == urgentBefore
            if let step, isPaced {
                if freed >= step {
                    // As long as the removals took, and a millisecond a step, because a file system may free later.
                    let spent = world.clock.monotonic().milliseconds(since: since)
                    let pause = max(spent, Int64(freed / step))
                    world.clock.pause(milliseconds: min(pause, Self.longestPauseMilliseconds))
                    (freed, since) = (0, world.clock.monotonic())
                }
                freed += (try? world.files.attributes(path))?.size ?? 0
            }
            try world.files.remove(path)
            removedCount.wrappingAdd(1, ordering: .relaxed)
        }
        for entry in due {
            do throws(FileError) {
                switch entry.target {
                case .file(let path): try removeFile(path)
                case .directory(let path):
                    for name in try world.files.list(path) { try removeFile(path + "/" + name) }
                    try world.files.removeDirectory(path)
                }
            } catch {
                if !error.isMissing { world.log(.warn, "deferred removal failed: \(error)") }
            }
        }
    }
}

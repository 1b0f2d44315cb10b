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
        /// A log's directory. Files that are not the log's stay, and the directory with them.
        case directory(String)
    }

    private struct Entry: Sendable {
        let due: MonotonicTime
        let target: Target
    }

    private struct State: Sendable {
        /// By the order in which they were added. Each stays until it is removed, so that `runAll` finds it.
        var entries: [Int: Entry] = [:]
        var addedCount = 0
        /// The bytes that are removed between two pauses; nil for no pauses.
        var step: Int?
    }

    private static let bound = 100_000
    private static let longestPauseMilliseconds: Int64 = 250
    private let state: Guarded<State>
    /// The files that have been removed so far.
    let removedCount = Atomic(0)

    init(pacedBy sizes: PageCacheSizes?) { state = Guarded(State(step: sizes?.step)) }

    func add(_ target: Target, due: MonotonicTime) {
        state.withLock { state in
            let isFull = state.entries.count >= Self.bound
            state.addedCount += 1
            state.entries[state.addedCount] = Entry(
                due: isFull ? MonotonicTime(nanoseconds: .min) : due, target: target)
        }
    }

    var count: Int { state.withLock { $0.entries.count } }

    /// There are no pauses from now on, because a close waits.
    func endPauses() { state.withLock { $0.step = nil } }

    /// Removes everything without waiting, to make room on a full disk. Returns whether there was anything.
    @discardableResult
    func runAll(world: World) -> Bool {
        if count == 0 { return false }
        run(now: MonotonicTime(nanoseconds: .max), world: world) { true }
        return true
    }

    /// Removes what is due. A failure is logged, and the next start tries again. Several threads may run at once.
    func run(now: MonotonicTime, world: World, isUrgent: () -> Bool) {
        let due = state.withLock { $0.entries.filter { $0.value.due <= now } }
        var (freed, since) = (0, world.clock.monotonic())
        /// Returns false if another thread has finished the entry. Its names may be in use again then.
        func removeFile(_ path: String, of number: Int) throws(FileError) -> Bool {
            if let step = state.withLock({ $0.step }), !isUrgent() {
                if freed >= step {
                    // As long as the removals took, and a millisecond a step, because a file system may free later.
                    let spent = world.clock.monotonic().milliseconds(since: since)
                    let pause = max(spent, Int64(freed / step))
                    world.clock.pause(milliseconds: min(pause, Self.longestPauseMilliseconds))
                    (freed, since) = (0, world.clock.monotonic())
                }
                freed += (try? world.files.attributes(path))?.size ?? 0
            }
            guard state.withLock({ $0.entries[number] != nil }) else { return false }
            do throws(FileError) {
                try world.files.remove(path)
                removedCount.wrappingAdd(1, ordering: .relaxed)
            } catch  where error.isMissing {}
            return true
        }
        for (number, entry) in due.sorted(by: { $0.key < $1.key }) {
            defer { state.withLock { $0.entries[number] = nil } }
            do throws(FileError) {
                switch entry.target {
                case .file(let path): _ = try removeFile(path, of: number)
                case .directory(let path):
                    let isGone = try PartitionFolder(path, world.files).remove {
                        (file) throws(FileError) in try removeFile(file, of: number)
                    }
                    if !isGone, state.withLock({ $0.entries[number] != nil }) {
                        world.log(.warn, "\(path) stays, because it has files that are not a log's")
                    }
                }
            } catch {
                if !error.isMissing { world.log(.warn, "deferred removal failed: \(error)") }
            }
        }
    }
}

internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Counts the housekeeping interval across openings, for a program that ends before its timer fires.
///
/// An opening that changes the store after the interval is over owes a pass, and `close` runs it. If the
/// program ends without `close`, the next opening runs it as of the time of that change. So an opening that
/// only reads causes no deletion. Backups and restores lack the file, so their interval begins with their first
/// change.
final class HousekeepingBacklog: Sendable {
    private struct Times {
        /// The interval began with the last pass, or else with the first change.
        var start: Int64
        /// The last opening that changed the store began to do so at this time.
        var change: Int64
    }

    static let fileName = "apus-housekeeping"

    private let directory: LogDirectory
    private let file: HintFile
    private let intervalMilliseconds: Int64
    private let times: Guarded<Times?>
    private let hasChanged = Atomic(false)
    private let hasHadPass = Atomic(false)

    private var now: Timestamp { directory.context.world.clock.wall() }

    init(in directory: LogDirectory, interval: Duration) {
        self.directory = directory
        intervalMilliseconds = max(interval.milliseconds, 1)
        file = HintFile(
            path: directory.path + "/" + Self.fileName, files: directory.context.world.files)
        let stored = file.read { Times(start: try $0.readInt64(), change: try $0.readInt64()) }
        times = Guarded(stored, rank: .branch)
    }

    /// The time of the pass that an earlier opening owes; nil if it owes none.
    var missedPass: Timestamp? {
        guard let change = times.withLock({ $0?.change }), isOver(at: change) else { return nil }
        return min(Timestamp(change), now)
    }

    /// Whether this opening owes a pass.
    var isPassOwed: Bool {
        hasChanged.load(ordering: .relaxed) && !hasHadPass.load(ordering: .relaxed)
            && isOver(at: now.rawValue)
    }

    /// Only the first call of an opening does any work.
    func noteChange() {
        if hasChanged.exchange(true, ordering: .relaxed) { return }
        let now = now.rawValue
        // The clock may have been set back.
        update { Times(start: min($0?.start ?? now, now), change: now) }
    }

    /// Notes a pass of the timer or of the program, after which `close` has none to run.
    func notePass() {
        hasHadPass.store(true, ordering: .relaxed)
        restart(at: now)
    }

    /// Begins the next interval.
    func restart(at time: Timestamp) {
        update { _ in Times(start: time.rawValue, change: time.rawValue) }
    }

    private func isOver(at time: Int64) -> Bool {
        times.withLock { $0.map { time &- $0.start >= intervalMilliseconds } ?? false }
    }

    private func update(_ change: (Times?) -> Times) {
        times.withLock { times in
            guard directory.isLocked else { return }
            let changed = change(times)
            times = changed
            file.write { writer in
                writer.write(changed.start)
                writer.write(changed.change)
            }
        }
    }
}

internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// Has the logs of a running broker notice files that were removed, truncated or put back by hand.
///
/// Inputs: `compare`, which housekeeping calls, and logs whose calls have met a missing file.
/// Effects: such logs adopt the changes. A gap or an interruption then takes the replica out of the in-sync set
/// (`Withdrawals`), and an interrupted log goes to the `RepairQueue`.
///
/// One job runs at a time. There is no timer unless a log is under suspicion.
final class FileWatch: Sendable {
    /// Of each log directory.
    private static let filesPerSecond = 400
    /// Between two jobs, so that a client that retries does not keep a thread busy.
    private static let pauseMilliseconds: Int64 = 100

    private let storage: Storage
    private let context: PartitionContext
    private let scope: Scope
    /// The suspicions that no finished job has covered. Whoever raises it from 0 schedules a job.
    private let owed = Atomic(0)

    init(storage: Storage, context: PartitionContext, scope: Scope) {
        self.storage = storage
        self.context = context
        self.scope = scope
    }

    func start() {
        for directory in storage.directories {
            directory.onSuspicion { [weak self] in
                guard let self, owed.add(1, ordering: .acquiringAndReleasing).oldValue == 0 else {
                    return
                }
                scope.execute { self.schedule() }
            }
        }
    }

    /// Compares the next logs with their files. Blocks.
    ///
    /// - Parameter milliseconds: since the last call.
    func compare(after milliseconds: Int64) {
        let seconds = Int(min(max(milliseconds / 1000, 1), 60))
        for directory in storage.directories {
            directory.compareWithFiles(fileCount: seconds * Self.filesPerSecond)
            directory.resume(storage.incarnation)
        }
    }

    private func schedule() { scope.schedule(after: Self.pauseMilliseconds) { [self] in run() } }

    private func run() {
        let covered = owed.load(ordering: .acquiring)
        let job = { @Sendable [self] in
            for directory in storage.directories where scope.isOpen && !directory.isOffline {
                directory.adoptFileChanges()
                context.fillGaps(of: Set(directory.losses.filter(\.value.isInterrupted).keys))
                directory.resume(storage.incarnation)
            }
        }
        let isTaken = scope.submit(to: .loading, of: storage.world.background, job) { [self] in
            if owed.subtract(covered, ordering: .acquiringAndReleasing).newValue > 0 { schedule() }
        }
        if !isTaken { schedule() }
    }
}

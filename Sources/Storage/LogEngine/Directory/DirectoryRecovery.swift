internal import ApusPrimitives
internal import Synchronization

/// Recovers the logs of a directory after an unclean stop, several at a time.
///
/// It first syncs the whole file system, if it can. After that, a log needs no further sync if it ends
/// at its recovery point, has no file to repair or remove, and has no transaction index.
///
/// The logs are checked in slices, each log by one thread. Each slice is then synced in one round, so
/// that another crash does not repeat its check. Findings are in the order of the partitions.
struct DirectoryRecovery {
    private enum Outcome: Sendable {
        case recovered([RecoveryReport.Finding.Kind])
        /// Flushed records are damaged. Every call to the log throws this error.
        case damaged(LogError)
        case failed(LogError)

        var findings: [RecoveryReport.Finding.Kind] {
            switch self {
            case .recovered(let kinds): kinds
            case .damaged(let error): [.damaged(error)]
            case .failed(let error): [.unchecked(error)]
            }
        }
    }

    /// Logs that are checked before they are synced together.
    private static let sliceCount = 256

    private let logs: [Log]
    private let context: DirectoryContext
    private let showProgress: @Sendable (RecoveryReport.Progress) -> Void

    init(
        _ logs: [Log], _ context: DirectoryContext,
        _ showProgress: @escaping @Sendable (RecoveryReport.Progress) -> Void
    ) {
        self.logs = logs
        self.context = context
        self.showProgress = showProgress
    }

    /// - Throws: only `offline`. A log that cannot be recovered becomes a finding.
    func run() throws(LogError) -> [RecoveryReport.Finding] {
        let isSynced = try context.synchronizeLeftovers(ofLogs: logs.count)
        let counter = ProgressCounter(logs: logs.count, bytes: bytesToRecover(), showProgress)
        var findings: [RecoveryReport.Finding] = []
        var start = 0
        while start < logs.count {
            let slice = logs[start..<min(start + Self.sliceCount, logs.count)]
            for (log, outcome) in zip(slice, recover(slice, isSynced: isSynced, counter)) {
                findings += outcome.findings.map { .init(partition: log.topicPartition, kind: $0) }
            }
            try context.requireOnline()
            start = slice.endIndex
        }
        return findings
    }

    private func bytesToRecover() -> Int {
        let sum = Atomic<Int>(0)
        context.world.background.concurrently(logs.count) { number in
            sum.add(logs[number].bytesToRecover(), ordering: .relaxed)
        }
        return sum.load(ordering: .relaxed)
    }

    /// Checks some logs and syncs those that are sound.
    private func recover(_ slice: ArraySlice<Log>, isSynced: Bool, _ counter: ProgressCounter)
        -> [Outcome]
    {
        let outcomes = Guarded<[Int: Outcome]>([:])
        // No step throws: a failure is an outcome.
        try? context.syncs.waits.run(slice.count, onAllProcessors: true) { number in
            let log = slice[slice.startIndex + number]
            let outcome = check(log, isSynced: isSynced, counter)
            outcomes.withLock { $0[number] = outcome }
            counter.note(log: log.topicPartition)
        }
        let ordered = outcomes.withLock { outcomes in
            (0..<slice.count).map { outcomes[$0] ?? .recovered([]) }
        }
        let sound = ordered.indices.filter { number in
            if case .recovered = ordered[number] { true } else { false }
        }
        for (log, error) in Log.flush(sound.map { slice[slice.startIndex + $0] }) {
            // A later flush covers it, or the next recovery checks it again.
            context.world.log(.warn, "log \(log.topicPartition) cannot be flushed: \(error)")
        }
        return ordered
    }

    private func check(_ log: Log, isSynced: Bool, _ counter: ProgressCounter) -> Outcome {
        do throws(LogError) {
            return .recovered(
                try log.load(isSynced: isSynced) { counter.note(bytes: $0, of: log.topicPartition) }
            )
        } catch .corrupt(let file, let position, let reason) {
            return .damaged(.corrupt(file: file, position: position, reason: reason))
        } catch {
            context.world.log(.error, "log \(log.topicPartition) cannot be checked: \(error)")
            return .failed(error)
        }
    }
}

/// Adds up the progress of several threads, and reports it from one at a time.
private final class ProgressCounter: Sendable {
    private let progress: Guarded<RecoveryReport.Progress>
    private let showProgress: @Sendable (RecoveryReport.Progress) -> Void

    init(
        logs: Int, bytes: Int, _ showProgress: @escaping @Sendable (RecoveryReport.Progress) -> Void
    ) {
        progress = Guarded(RecoveryReport.Progress(logCount: logs, byteCount: bytes), rank: .branch)
        self.showProgress = showProgress
    }

    func note(bytes: Int, of partition: TopicPartition) {
        note(partition) { $0.bytesDone += bytes }
    }

    func note(log partition: TopicPartition) {
        note(partition) { $0.logsDone += 1 }
    }

    private func note(
        _ partition: TopicPartition, _ change: (inout RecoveryReport.Progress) -> Void
    ) {
        progress.withLock { progress in
            change(&progress)
            progress.partition = partition
            showProgress(progress)
        }
    }
}

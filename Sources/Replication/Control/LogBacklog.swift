internal import ApusPrimitives

/// Orders the file work on a broker's set of logs, and cuts it into short batches. Performs no I/O.
///
/// States: *idle*, *waiting* (there is work, and none of it runs), *running* one batch, and *abandoned*. Inputs: logs
/// to open, to delete or to replace; the start and the end of a batch; callers that wait. Effects: the batches, and the
/// callers whose wait is over.
///
/// Invariants:
/// - Work runs in the order in which it was added. So an old log is gone before a new one takes its name.
/// - A log is not handed out if it was to be deleted after it was asked for.
struct LogBacklog<Replacement: Sendable, Waiter: Sendable>: Sendable {
    enum Batch: Sendable {
        case open([LogName])
        case delete([LogName])
        case replace(Replacement)
    }

    private enum Work: Sendable {
        case open(LogName)
        case delete(LogName)
        case replace(Replacement)
    }

    /// The most logs that a batch opens. A new one takes two syncs.
    static var openLimit: Int { 128 }
    /// The most logs that a batch deletes. They share their syncs.
    static var deleteLimit: Int { 512 }

    private var queue = Queue<Work>()
    /// Work is numbered from 0. All below `finished` is done, and all below `started` has left the queue.
    private var finished: Int64 = 0
    private var started: Int64 = 0
    /// The number of the work that is to open each log.
    private var openings: [TopicPartition: Int64] = [:]
    private var waiters = OffsetWaits<Waiter>()
    private var isAbandoned = false
    private(set) var isRunning = false
    /// Replacements that have not started.
    private(set) var replacementCount = 0

    private var added: Int64 { started + Int64(queue.count) }
    /// The logs that wait for their batch.
    var count: Int { queue.count }
    /// All work that was ever added is done.
    var isIdle: Bool { finished == added && !isAbandoned }

    /// Does nothing if the log is being opened already.
    mutating func open(_ log: LogName) {
        if openings[log.partition] != nil { return }
        openings[log.partition] = added
        queue.append(.open(log))
    }

    mutating func delete(_ log: LogName) {
        openings[log.partition] = nil
        queue.append(.delete(log))
    }

    mutating func replace(_ replacement: Replacement) {
        replacementCount += 1
        queue.append(.replace(replacement))
    }

    /// Adds a waiter for the work that has been added so far. Returns false if there is nothing to wait for.
    mutating func wait(_ waiter: Waiter) -> Bool {
        if finished == added { return false }
        waiters.append(waiter, until: Offset(added))
        return true
    }

    /// Starts the next batch, which may be empty. Returns nil while another one runs, or if no work waits.
    ///
    /// - Parameter isWhole: the batch has no limit.
    mutating func start(isWhole: Bool = false) -> Batch? {
        guard !isRunning, let first = queue.first else { return nil }
        isRunning = true
        var logs: [LogName] = []
        switch first {
        case .open:
            while isWhole || logs.count < Self.openLimit, case .open(let log) = queue.first {
                if openings[log.partition] == started { logs.append(log) }
                removeFirst()
            }
            return .open(logs)
        case .delete:
            while isWhole || logs.count < Self.deleteLimit, case .delete(let log) = queue.first {
                logs.append(log)
                removeFirst()
            }
            return .delete(logs)
        case .replace(let replacement):
            replacementCount -= 1
            removeFirst()
            return .replace(replacement)
        }
    }

    private mutating func removeFirst() {
        _ = queue.popFirst()
        started += 1
    }

    /// The running batch has opened this log, or has failed to. Returns whether the log is still wanted.
    mutating func didOpen(_ partition: TopicPartition) -> Bool {
        guard let number = openings[partition], number < started else { return false }
        openings[partition] = nil
        return true
    }

    /// Ends the running batch. Returns the waiters whose work is done.
    mutating func finish() -> [Waiter] {
        precondition(isRunning, "no batch was running")
        (finished, isRunning) = (started, false)
        return waiters.popAll(upTo: Offset(finished))
    }

    /// Drops the work that waits, because the broker stops. Returns all waiters.
    mutating func abandon() -> [Waiter] {
        precondition(!isRunning, "a batch is running")
        if !queue.isEmpty { isAbandoned = true }
        (queue, openings, replacementCount) = (Queue(), [:], 0)
        return waiters.popAll()
    }
}

package import ApusPrimitives

/// A job in a collection. The collection would allocate a wrapper for a bare closure.
struct QueuedJob: Sendable {
    let run: @Sendable () -> Void
}

/// Jobs by deadline; equal deadlines in the order of scheduling.
///
/// A cancelled job is let go at once, its heap entry stays until it comes up or until such entries
/// are the greater part.
package struct TimerHeap {
    package typealias Job = @Sendable () -> Void

    private struct Entry {
        let deadline: MonotonicTime
        let sequence: UInt64
        let key: UInt64

        func comes(before other: Entry) -> Bool {
            deadline == other.deadline ? sequence < other.sequence : deadline < other.deadline
        }
    }

    private var entries: [Entry] = []
    private var jobs = SlotTable<QueuedJob>()
    private var scheduled: UInt64 = 0

    package init() {}

    /// Jobs that are neither run nor cancelled.
    package var count: Int { jobs.count }

    package mutating func schedule(at deadline: MonotonicTime, _ job: @escaping Job) -> TimerToken {
        let key = jobs.insert(QueuedJob(run: job))
        scheduled += 1
        entries.append(Entry(deadline: deadline, sequence: scheduled, key: key))
        siftUp(entries.count - 1)
        return TimerToken(rawValue: key)
    }

    /// Returns the job that is not to run, if it was still to. Whoever holds the heap lets go of it
    /// afterwards: what it held may cancel others as it goes.
    @discardableResult
    package mutating func cancel(_ token: TimerToken) -> Job? {
        guard let job = jobs.remove(token.rawValue) else { return nil }
        // The usual case: a request's deadline, the latest of all, whose response has come.
        if entries.last?.key == token.rawValue { entries.removeLast() }
        if entries.count > 2 * jobs.count + 64 { dropCancelled() }
        return job.run
    }

    /// The deadline of the first job that is still wanted.
    package mutating func nextDeadline() -> MonotonicTime? {
        while let first = entries.first {
            if jobs[first.key] != nil { return first.deadline }
            removeFirst()
        }
        return nil
    }

    /// Takes out the first job whose deadline is at or before `now`.
    package mutating func popDue(at now: MonotonicTime) -> Job? {
        guard let deadline = nextDeadline(), deadline <= now else { return nil }
        return jobs.remove(removeFirst().key)?.run
    }

    private mutating func dropCancelled() {
        entries = entries.filter { jobs[$0.key] != nil }.sorted { $0.comes(before: $1) }
    }

    @discardableResult
    private mutating func removeFirst() -> Entry {
        let first = entries[0]
        let last = entries.removeLast()
        if !entries.isEmpty {
            entries[0] = last
            siftDown(0)
        }
        return first
    }

    private mutating func siftUp(_ start: Int) {
        var index = start
        while index > 0 {
            let parent = (index - 1) / 2
            guard entries[index].comes(before: entries[parent]) else { return }
            entries.swapAt(index, parent)
            index = parent
        }
    }

    private mutating func siftDown(_ start: Int) {
        var index = start
        while true {
            var least = index
            for child in 2 * index + 1...2 * index + 2
            where child < entries.count && entries[child].comes(before: entries[least]) {
                least = child
            }
            if least == index { return }
            entries.swapAt(index, least)
            index = least
        }
    }
}

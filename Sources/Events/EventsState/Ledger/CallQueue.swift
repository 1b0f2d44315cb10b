internal import ApusEvents
internal import ApusPrimitives

/// What an instance's next batch says about it.
struct LogPosition: Sendable {
    let history: UInt64
    let position: Int64
    let wantsCheckpoint: Bool
}

/// The calls of one instance that wait for the log. It performs no I/O.
///
/// A call is *queued*, then part of the one batch *in flight*, and ends when that batch comes back in the log. An
/// acknowledgement ends nothing: a former leader can give one. So a read has seen all that was committed before it began.
///
/// Bound: each call is a suspended task.
struct CallQueue<Output: Sendable, Waiter: Sendable>: Sendable {
    struct Call: Sendable {
        /// nil for a read.
        let entry: Bytes?
        let isRepeatable: Bool
        let deadline: MonotonicTime
        let waiter: Waiter
        /// Whether the log may have it.
        var mayBeWritten = false
        /// Whether it was in a batch that the instance has jumped over.
        var wasPassed = false
    }

    typealias Endings = [(waiter: Waiter, outcome: Outcome<Output>)]

    private struct Flight {
        var batch: CommandBatch
        /// In the order of the batch's entries.
        var writes: [Int] = []
        var reads: [Int] = []
        /// When it is sent again; nil during an attempt.
        var retry: MonotonicTime?
        /// Whether an attempt that has ended may have written it.
        var mayBeWritten = false
    }

    /// After an acknowledgement, and after an error.
    private static var resendMilliseconds: Int64 { 2000 }
    private static var retryMilliseconds: Int64 { 100 }

    /// Fewer callers than this never wait for each other.
    private static var busyCalls: Int { 8 }

    private let name: String
    /// The header of the next batch.
    private var next: CommandBatch
    private var calls: [Int: Call] = [:]
    private var queued: [Int] = []
    private var flight: Flight?
    /// After an error, when the next batch may leave.
    private var pausedUntil: MonotonicTime?
    /// How many calls were waiting when the last batch came back, and how often the next one may still pause for as many.
    private var gathering = (calls: 0, pauses: 0)
    private var failure: EventLogError?
    /// The last error of the cluster, for the message of a call that times out.
    var trouble: EventLogError?

    init(name: String, writer: UInt64, idLimit: Int) {
        self.name = name
        // The first batch of an empty log asks for a snapshot, which fixes the initial state for all.
        next = CommandBatch(kind: .checkpoint, writer: writer, sequence: 1, idLimit: Int64(idLimit))
    }

    // MARK: Callers

    mutating func add(_ call: Call, id: Int) -> Endings {
        if let failure { return [(call.waiter, .failed(failure))] }
        calls[id] = call
        queued.append(id)
        return []
    }

    mutating func cancel(_ id: Int) -> Endings { end([id], with: CancellationError()) }

    mutating func expire(now: MonotonicTime) -> Endings {
        let late = calls.filter { $0.value.deadline <= now }.keys.sorted()
        if late.isEmpty { return [] }
        let reason = trouble.map { ": \($0.message)" } ?? ""
        defer { queued.removeAll { calls[$0] == nil } }
        return end(
            late,
            with: EventLogError(
                .unavailable, "the log of \(name) did not commit in time\(reason)", cause: trouble))
    }

    /// Ends all calls, now and later.
    mutating func stop(_ error: EventLogError) -> Endings {
        failure = failure ?? error
        return end(calls.keys.sorted(), with: error)
    }

    private mutating func end(_ ids: [Int], with error: any Error) -> Endings {
        ids.compactMap { calls.removeValue(forKey: $0) }.map { call in
            guard call.mayBeWritten else { return (call.waiter, .failed(error)) }
            let reason = (error as? EventLogError)?.message ?? "the call was cancelled"
            let unknown = EventLogError(
                .outcomeUnknown, reason, isOutcomeUnknown: true, cause: error)
            return (call.waiter, .failed(unknown))
        }
    }

    // MARK: The sender

    /// Whether the sender should wait a millisecond. Busy callers come back at once, and a batch costs as much as dozens of calls.
    mutating func takePause() -> Bool {
        guard flight == nil, gathering.pauses > 0, (1..<gathering.calls).contains(queued.count)
        else { return false }
        gathering.pauses -= 1
        return true
    }

    /// The batch to append now, if there is one. `appended` must follow.
    mutating func takeBatch(now: MonotonicTime) -> CommandBatch? {
        if let pausedUntil, now < pausedUntil { return nil }
        if let old = flight {
            let isWanted = [old.writes, old.reads].joined().contains { calls[$0] != nil }
            if isWanted, old.retry.map({ now < $0 }) ?? true { return nil }
            // If a later batch overtakes it, it no longer counts.
            if !isWanted { flight = nil }
        }
        if flight == nil { flight = makeFlight() }
        flight?.retry = nil
        flight?.batch.seen = next.seen
        for id in flight?.writes ?? [] { calls[id]?.mayBeWritten = true }
        return flight?.batch
    }

    private mutating func makeFlight() -> Flight? {
        var flight = Flight(batch: next)
        var entries = ByteWriter()
        var taken = 0
        for id in queued {
            if let entry = calls[id]?.entry {
                if entries.count > 0, entries.count + entry.count > CommandBatch.sizeLimit { break }
                entries.write(raw: entry)
                flight.writes.append(id)
            } else if calls[id] != nil {
                flight.reads.append(id)
            }
            taken += 1
        }
        queued.removeFirst(taken)
        if flight.writes.isEmpty, flight.reads.isEmpty { return nil }
        flight.batch.entries = entries.finish()
        next.sequence += 1
        gathering.pauses = 0
        return flight
    }

    mutating func appended(_ batch: CommandBatch, error: EventLogError?, now: MonotonicTime)
        -> Endings
    {
        trouble = error
        guard var sent = flight, sent.batch.sequence == batch.sequence else { return [] }
        sent.mayBeWritten = sent.mayBeWritten || error?.isOutcomeUnknown ?? true
        sent.retry = now.adding(
            milliseconds: error == nil ? Self.resendMilliseconds : Self.retryMilliseconds)
        flight = sent
        guard let error, error.isPermanent || !sent.mayBeWritten else { return [] }
        // A batch that the log cannot have is taken apart, so that a call which gives up leaves nothing in it.
        flight = nil
        for id in sent.writes where !sent.mayBeWritten && calls[id]?.wasPassed == false {
            calls[id]?.mayBeWritten = false
        }
        if error.isPermanent { return end(sent.writes + sent.reads, with: error) }
        queued = sent.writes + sent.reads + queued
        pausedUntil = sent.retry
        return []
    }

    // MARK: The follower

    /// The instance has applied the log so far. `applied` or `jumped` must be called before the next `takeBatch`.
    mutating func advance(to reached: LogPosition) {
        next.history = reached.history
        next.seen = reached.position
        next.kind = reached.wantsCheckpoint ? .checkpoint : .plain
    }

    mutating func applied(sequence: Int64, _ outcomes: [Outcome<Output>]) -> Endings {
        guard let done = flight, done.batch.sequence == sequence else { return [] }
        flight = nil
        let all = Array(zip(done.writes, outcomes)) + done.reads.map { ($0, .done) }
        let waiting = all.count + queued.count
        gathering = (waiting, waiting >= Self.busyCalls ? 3 : 0)
        return all.compactMap { id, outcome in
            calls.removeValue(forKey: id).map { ($0.waiter, outcome) }
        }
    }

    /// The instance has loaded a snapshot, so it may have passed its own batch without seeing the outcomes.
    mutating func jumped(to ledger: Ledger) -> Endings {
        guard let passed = flight, ledger.writers.mayHaveApplied(passed.batch) else { return [] }
        flight = nil
        let again = (passed.writes + passed.reads).filter { calls[$0]?.isRepeatable == true }
        for id in again { calls[id]?.wasPassed = true }
        queued = again + queued
        return end(
            passed.writes.filter { calls[$0]?.isRepeatable == false },
            with: EventLogError(
                .unavailable,
                "this instance of \(name) fell so far behind that it had to load a snapshot"))
    }
}

extension EventLogError {
    /// Whether trying again does not help.
    var isPermanent: Bool {
        ![.unavailable, .failed, .unknownTopic, .offsetOutOfRange].contains(kind)
    }
}

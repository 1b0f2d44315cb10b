internal import ApusPrimitives
internal import LogCore

/// The worker of a sink's `WorkLoop`. It opens the sink for each assignment. Each round writes what has arrived and
/// flushes, and the loop commits it. A rebalance and a stop wait for the round, so neither repeats a record.
///
/// Invariant: a partition's committed position never passes a record that the sink has taken and not made durable.
///
/// Each position is committed with a stamp, which has the sink's own durable offset. The position may be further on, past
/// markers and dead letters. A position without a stamp has been set by an operator.
final class SinkRounds<Sink: ConnectorSink>: Worker {
    private struct Progress {
        let partition: EventPartition
        /// The offset after the last record that the sink has taken since it was opened.
        var taken: Int64?
        /// The offset that the sink has last named.
        var durable: Int64?
        /// What the next commit has.
        var position: Int64
        /// nil before the first commit since the sink was opened.
        var committed: Int64?
    }

    private static var batchBytes: Int { 1 << 20 }
    /// The least time between two rounds, unless the inbox is full.
    private static var shortestMilliseconds: Int64 { 100 }
    /// The most time between two flushes.
    private static var longestMilliseconds: Int64 { 1000 }

    private let sink: Sink
    private let topics: [EventTopic<Sink.Key, Sink.Value>]
    private let name: String
    private let letters: DeadLetterTopic?
    private let backend: any EventBackend
    private let hooks: ConnectorHooks
    private let round: SinkRound
    /// nil until the sink is opened for this assignment.
    private var progress: [Place: Progress]?
    private var lastFlush: MonotonicTime
    private var hasBacklog = false
    private var hasFlushedLast = false
    private var uncounted = 0
    /// A bad record, which its queue has passed. Its error is thrown once the records before it are committed.
    private var failure: (place: Place, offset: Int64, error: EventLogError)?
    private var commits: CommitWatch
    private var pace = Pace(allowsFixedCost: true)
    private var turn = 0

    let drainsFeed = true

    init(
        _ sink: Sink, _ topics: [EventTopic<Sink.Key, Sink.Value>], name: String,
        _ letters: DeadLetterTopic?,
        _ backend: any EventBackend, _ hooks: ConnectorHooks, _ round: SinkRound
    ) {
        self.sink = sink
        self.topics = topics
        self.name = name
        self.letters = letters
        self.backend = backend
        self.hooks = hooks
        self.round = round
        commits = CommitWatch(hooks)
        lastFlush = backend.runtime.now
    }

    var patience: Int64? {
        progress == nil ? Self.shortestMilliseconds : failure == nil ? max(untilRound, 1) : 0
    }

    var stamps: [Place: String] { (progress ?? [:]).mapValues { SinkStamp.text(for: $0.durable) } }

    private var sinceFlush: Int64 { backend.runtime.now.milliseconds(since: lastFlush) }

    private var untilRound: Int64 {
        (hasBacklog ? Self.shortestMilliseconds : Self.longestMilliseconds) - sinceFlush
    }

    private var hasAdvanced: Bool {
        progress?.values.contains { $0.position != $0.committed } == true
    }

    func reset() {
        progress = nil
        uncounted = 0
        hasFlushedLast = false
        failure = nil
        round.end()
    }

    func hasWork(in inbox: Inbox) -> Bool {
        hasAdvanced || untilRound <= 0 || hasRecords(in: inbox) || owesLastFlush(inbox)
    }

    func isAtTargets(of inbox: Inbox) -> Bool {
        failure == nil && inbox.queues.allSatisfy(\.isAtTarget)
    }

    func positionsToCommit(in inbox: Inbox, with output: EventOutput) -> [Place: Int64]? {
        guard hasAdvanced else {
            round.end()
            return nil
        }
        commits.willCommit()
        return progress?.mapValues(\.position)
    }

    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
    {
        for (place, known) in progress ?? [:] { progress?[place]?.committed = known.position }
        commits.didCommit(records: exchange(&uncounted, with: 0))
        round.end()
    }

    private func hasRecords(in inbox: Inbox) -> Bool {
        inbox.queues.contains { !$0.isEmpty && !$0.isAtTarget }
    }

    private func owesLastFlush(_ inbox: Inbox) -> Bool {
        !hasFlushedLast && !inbox.queues.isEmpty && inbox.queues.allSatisfy(\.isAtTarget)
    }

    // MARK: Opening

    nonisolated(nonsending) func prepare(_ inbox: Inbox, _ feed: any WorkFeed) async throws -> Bool
    {
        if let failure { throw failure.error }
        hasBacklog = hasRecords(in: inbox)
        // A store adds a partition without a new assignment.
        if progress?.count == inbox.queues.count { return true }
        var starts = try await SinkStart.of(
            inbox.queues.map { ($0.place, progress?[$0.place]?.position ?? $0.position) }, as: name,
            backend)
        let kept = try await open(&starts, feed)
        var opened: [Place: Progress] = [:]
        for start in starts {
            let own = start.partition.movedTo ?? kept[start.partition]
            opened[start.partition.place] = Progress(
                partition: start.partition, durable: own,
                position: try await start.offset(given: own, backend, hooks))
        }
        let offsets = opened.mapValues(\.position)
        if offsets != inbox.positions {
            guard try await feed.begin(inbox.assignment, at: offsets) else { return false }
            inbox.restart(at: offsets)
        }
        progress = opened
        hooks.didAssign(!opened.isEmpty)
        return true
    }

    /// Opens the sink, and returns its target's offsets. Where one is past a truncation, it moves the
    /// start back and opens the sink again.
    private nonisolated(nonsending) func open(_ starts: inout [SinkStart], _ feed: any WorkFeed)
        async throws -> [EventPartition: Int64]
    {
        let kept = try await sink.open(starts.map(\.partition))
        // A truncation below the position ends the assignment, and the next position is below it.
        let ahead = starts.filter { kept[$0.partition] ?? 0 > $0.position }
        let truncations = try await feed.truncations(
            in: ahead.map(\.partition.place),
            taken: Dictionary(ahead.map { ($0.partition.place, kept[$0.partition] ?? 0) }) { $1 })
        var hasMoved = false
        for (index, start) in starts.enumerated() where start.partition.movedTo == nil {
            guard let offset = truncations[start.partition.place],
                let taken = kept[start.partition], taken > offset
            else { continue }
            hooks.warn(
                "the target has taken \(start.partition) up to offset \(taken), and the log has lost the records "
                    + "from offset \(offset) on; the sink goes on with the new ones"
            )
            starts[index] = start.moved(to: offset)
            hasMoved = true
        }
        return hasMoved ? try await sink.open(starts.map(\.partition)) : kept
    }

    // MARK: Rounds

    nonisolated(nonsending) func handle(_ inbox: Inbox) async throws -> EventOutput {
        // The stamps come before the first write, so that an operator's move is followed only once.
        if progress?.values.contains(where: { $0.committed == nil }) == true {
            return EventOutput()
        }
        guard untilRound <= 0 || hasBacklog && !inbox.fullPlaces.isEmpty || owesLastFlush(inbox)
        else { return EventOutput() }
        try round.begin()
        lastFlush = backend.runtime.now
        while failure == nil, sinceFlush < Self.longestMilliseconds, hasRecords(in: inbox) {
            turn += 1
            let queue = inbox.queues[turn % inbox.queues.count]
            if !queue.isEmpty, !queue.isAtTarget { try await write(from: queue) }
        }
        if failure != nil || owesLastFlush(inbox) {
            hasFlushedLast = true
            hooks.willFlushLast()
        }
        try await flush(inbox)
        return EventOutput()
    }

    private nonisolated(nonsending) func write(from queue: Inbox.InputQueue) async throws {
        guard let partition = progress?[queue.place]?.partition,
            let codecs = topics.first(where: { $0.name == partition.topic })?.codecs
        else { return }
        var records: [LogRecord] = []
        var bytes = 0
        while records.count < pace.limit ?? .max, bytes < Self.batchBytes, !queue.isAtTarget,
            let record = queue.first
        {
            records.append(record)
            bytes += record.sizeInBytes
            queue.removeFirst()
        }
        let count = records.count
        pace.begin(at: backend.runtime.now)
        var rejected = letters == nil ? [] : try Self.removeUndecodable(from: &records, codecs)
        while !records.isEmpty {
            var end = records.count
            do {
                try await sink.write(EventBatch(records: records, codecs: codecs), of: partition)
            } catch let rejection as RejectedEvent {
                guard let index = records.firstIndex(where: { $0.offset == rejection.offset })
                else {
                    throw rejection.cause
                }
                end = index
                rejected.append((records[index], rejection.cause))
            }
            if end > 0 { progress?[queue.place]?.taken = records[end - 1].offset + 1 }
            uncounted += end
            if end < records.count, letters == nil { break }
            records.removeFirst(min(end + 1, records.count))
        }
        try await setAside(rejected, of: partition)
        pace.didFinish(count, at: backend.runtime.now)
    }

    private static func removeUndecodable(
        from records: inout [LogRecord], _ codecs: Codecs<Sink.Key, Sink.Value>
    ) throws -> [(record: LogRecord, error: any Error)] {
        var undecodable: [(record: LogRecord, error: any Error)] = []
        records = try records.filter { record in
            do {
                // A sink may not ask for keys at all, so a missing one is not an error.
                if record.key != nil { _ = try codecs.key(of: record) }
                if record.value != nil { _ = try codecs.value(of: record) }
                return true
            } catch let error as EventLogError where error.kind == .decodingFailed {
                undecodable.append((record, error))
                return false
            }
        }
        return undecodable
    }

    /// The letters are written at once, because the next flush may move the target's offsets past their records.
    private nonisolated(nonsending) func setAside(
        _ rejected: [(record: LogRecord, error: any Error)], of partition: EventPartition
    ) async throws {
        guard let (record, error) = rejected.first else { return }
        guard let letters else {
            let message = "the record at offset \(record.offset) of \(partition): \(error)"
            failure = (
                partition.place, record.offset, EventLogError(.failed, message, cause: error)
            )
            return
        }
        try await letters.write(
            rejected.map { record, error in
                (
                    NewRecord(deadLetter: record, of: partition.topic, group: name, error: error),
                    "offset \(record.offset) of \(partition)"
                )
            })
    }

    private nonisolated(nonsending) func flush(_ inbox: Inbox) async throws {
        let durable = try await sink.flush()
        for queue in inbox.queues {
            guard var known = progress?[queue.place] else { continue }
            let stop = failure?.place == queue.place ? failure?.offset : nil
            let handled = stop ?? queue.position
            known.durable = durable[known.partition] ?? known.durable
            let isAllDurable = known.taken.map { $0 <= known.durable ?? 0 } ?? true
            known.position = max(
                known.position, isAllDurable ? handled : min(known.durable ?? 0, handled))
            progress?[queue.place] = known
        }
    }
}

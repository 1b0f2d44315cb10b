internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// The copy of one table. One task at a time brings it up to date, for all tasks that had asked before
/// it began. What a cancelled task has copied stays.
final class TableCopy: Sendable {
    /// How far the copy has one partition.
    private struct Position {
        /// Where the partition began when it was first copied.
        let first: Int64
        var next: Int64
        var last: LastCopied?
    }

    private struct Progress {
        let records: CopiedRecords
        let topicID: String
        /// When it last had all of the topic or was empty, in milliseconds since 1970.
        var completeAt: Int64
        var positions: [Position] = []
    }

    /// The records, and where each partition of the topic begins.
    typealias Contents = (records: CopiedRecords, starts: [Int64])

    private struct State {
        var progress: Progress?
        var wasComplete = false
        var isUpdating = false
        /// How many updates have begun.
        var begun = 0
        /// The last that was not cancelled. A `CopyFailure` holds for all later ones too.
        var last: (number: Int, result: Result<Contents, any Error>)?
    }

    /// Its number in the store.
    let number: Int
    let table: SourceCoder
    private let log: EventLog
    private let trustedLag: Int64
    private let state = Watched(State())

    init(_ number: Int, of table: SourceCoder, in log: EventLog, trustedLag: Int64) {
        (self.number, self.table, self.log, self.trustedLag) = (number, table, log, trustedLag)
    }

    var wasComplete: Bool { state.value.wasComplete }

    /// Returns when the copy has all that was committed before the call.
    ///
    /// - Parameter didGrow: gets its size in bytes after each write.
    func caughtUp(in store: CopyStore, didGrow: (Int) async throws -> Void) async throws -> Contents
    {
        let wanted = state.value.begun + 1
        let shared = try await state.wait { state -> Result<Contents, any Error>?? in
            if let last = state.last, last.number >= wanted { return last.result }
            if state.isUpdating { return nil }
            (state.isUpdating, state.begun) = (true, state.begun + 1)
            return .some(nil)
        }
        if let shared { return try shared.get() }
        defer { state.update { $0.isUpdating = false } }
        do {
            let contents = try await update(in: store, didGrow)
            state.update { ($0.last, $0.wasComplete) = (($0.begun, .success(contents)), true) }
            return contents
        } catch {
            if error is CopyFailure || !Task.isCancelled {
                state.update { $0.last = (error is CopyFailure ? .max : $0.begun, .failure(error)) }
            }
            throw error
        }
    }

    private func update(in store: CopyStore, _ didGrow: (Int) async throws -> Void) async throws
        -> Contents
    {
        let (backend, topic, began) = (
            log.backend, table.source.topic, log.backend.runtime.wallTime
        )
        let id = try await backend.describe(topic).id
        let starts = try await backend.offsets(of: topic, at: .earliest)
        let ends = try await backend.offsets(of: topic, at: .latest)
        var progress =
            if let kept = state.value.progress { kept } else {
                Progress(records: try await begin(in: store), topicID: id, completeAt: began)
            }
        defer { state.update { $0.progress = progress } }
        let allowsGaps =
            progress.positions.isEmpty || began - progress.completeAt < trustedLag
            || table.source.isDerived && store.trusts(progress.completeAt)
        progress.positions += starts.dropFirst(progress.positions.count).map {
            Position(first: $0, next: $0)
        }
        guard progress.topicID == id, starts.count == progress.positions.count,
            starts.count == ends.count,
            zip(progress.positions, ends).allSatisfy({ $0.next <= $1 }),
            !Self.isMostlyExpired(progress.positions, starts)
        else { throw CopyFailure.outdated }
        for (index, start) in starts.enumerated()
        where progress.positions[index].last?.offset ?? -1 < start {
            progress.positions[index].last = nil
            progress.positions[index].next = max(progress.positions[index].next, start)
        }
        // Without topic ids, only the last records tell a topic from an earlier one of its name.
        if id.isEmpty || progress.positions.map(\.next) != ends {
            try await copy(upTo: ends, &progress, allowsGaps: allowsGaps, didGrow)
        }
        progress.completeAt = began
        return (progress.records, starts)
    }

    private func begin(in store: CopyStore) async throws -> CopiedRecords {
        let log = try await CopiedRecords.onDisk {
            try await store.perform { [number] in try store.begin(number) }
        }
        log.allowKeyFilters(ofBytes: 1 << 20)
        return CopiedRecords(store: store, log: log)
    }

    /// What retention deletes stays in the copy, unseen, until a new copy is worth its cost.
    private static func isMostlyExpired(_ positions: [Position], _ starts: [Int64]) -> Bool {
        let expired = zip(positions, starts).reduce(Int128(0)) {
            $0 + Int128($1.1) - Int128($1.0.first)
        }
        return 2 * expired > positions.reduce(Int128(0)) { $0 + Int128($1.next) - Int128($1.first) }
    }

    /// Begins at each partition's last copied record, to check that the topic still has it.
    ///
    /// - Parameter allowsGaps: false if an offset without a record may be a tombstone that compaction has removed.
    private func copy(
        upTo ends: [Int64], _ progress: inout Progress, allowsGaps: Bool,
        _ didGrow: (Int) async throws -> Void
    ) async throws {
        var expected = progress.positions.map(\.last)
        let offsets = progress.positions.map { $0.last?.offset ?? $0.next }
        try await log.readBatches(of: table.source.topic, from: offsets, until: .end) { records in
            var (positions, added) = (progress.positions, [LogRecord]())
            for record in records where positions.indices.contains(record.partition) {
                if let last = expected[record.partition].take() {
                    guard LastCopied(record) == last else { throw CopyFailure.outdated }
                    continue
                }
                guard allowsGaps || record.offset == positions[record.partition].next else {
                    throw CopyFailure.outdated
                }
                positions[record.partition].next = record.offset + 1
                added.append(record)
            }
            if added.isEmpty { return true }
            for record in added where record.offset + 1 == positions[record.partition].next {
                positions[record.partition].last = LastCopied(record)
            }
            let size = try await progress.records.append(added, of: table)
            progress.positions = positions
            try await didGrow(size)
            return true
        }
        try Task.checkCancellation()
        guard expected.allSatisfy({ $0 == nil }) else { throw CopyFailure.outdated }
        for (index, end) in ends.enumerated() where progress.positions[index].next < end {
            guard allowsGaps else { throw CopyFailure.outdated }
            progress.positions[index].next = end
        }
    }
}

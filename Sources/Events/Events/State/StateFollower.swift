internal import ApusPrimitives
internal import LogCore

/// A task that keeps copies of one state up to date, in all partitions of one topic of a cluster. It
/// reads without a name, so the job does not notice it.
final class StateFollower: Sendable {
    struct Progress: Sendable {
        /// By partition: the offset up to which the copy has the topic.
        var positions: [Int64]
        /// When the copies last had all of it, in milliseconds since 1970.
        var completeAt: Int64
        /// Why the task has ended.
        var failure: (any Error)?

        func hasReached(_ ends: [Int64]) -> Bool { zip(positions, ends).allSatisfy { $0 >= $1 } }
    }

    let facts: TopicFacts
    /// By partition.
    let logs: [LogPartition]
    let progress: Watched<Progress>
    private let task: Task<Void, any Error>

    /// - Parameter prefix: what the state's keys begin with.
    init(
        of topic: String, _ facts: TopicFacts, prefix: Bytes, into copies: CopyStore,
        _ backend: any EventBackend
    ) async throws {
        let began = backend.runtime.wallTime
        let starts = try await backend.offsets(of: topic, at: .earliest)
        let ends = try await backend.ends(of: topic, partitions: starts.count, includingOpen: true)
        let source = facts.id.isEmpty ? Bytes.empty : Bytes(facts.id + "/" + (prefix.text ?? ""))
        let lasts: [LastCopied?] = try await copies.store.perform {
            starts.indices.map { number in
                guard let (log, checkpoint) = copies.usable(number, of: source),
                    let last = LastCopied(in: log), last.offset >= starts[number],
                    checkpoint.next <= ends[number]
                else { return nil }
                return last
            }
        }
        let agreeing = try await Self.partitions(of: topic, having: lasts, starts: starts, backend)
        let opened = try await copies.store.perform {
            for number in copies.partitions where number >= starts.count {
                try copies.discard(number)
            }
            return try starts.indices.map { number -> (LogPartition, CopyStore.Checkpoint) in
                if agreeing.contains(number), let kept = copies.usable(number, of: source) {
                    return kept
                }
                return (try copies.begin(number), .init(next: starts[number], completeAt: began))
            }
        }
        let logs = opened.map(\.0)
        for log in logs { log.allowKeyFilters(ofBytes: StateLogs.filterBytes / logs.count) }
        let progress = Watched(
            Progress(
                positions: opened.map(\.1.next),
                completeAt: opened.map(\.1.completeAt).min() ?? began))
        (self.logs, self.progress) = (logs, progress)
        self.facts = TopicFacts(id: facts.id, partitions: logs.count)
        task = backend.runtime.task {
            do {
                try await Self.follow(topic, prefix, backend, progress) { number, records, next in
                    let checkpoint = CopyStore.Checkpoint(
                        next: next, completeAt: progress.value.completeAt)
                    try await copies.write(records, checkpoint, of: source, to: logs[number])
                }
                throw EventLogError(.closed, "the reader of \(topic) has ended")
            } catch {
                progress.update { $0.failure = error }
            }
        }
    }

    /// Returns when nothing is written to the copies any more.
    func stop() async {
        task.cancel()
        _ = await task.result
    }

    /// The partitions in which the topic has the last record of the copy.
    private static func partitions(
        of topic: String, having lasts: [LastCopied?], starts: [Int64], _ backend: any EventBackend
    ) async throws -> Set<Int> {
        var (unseen, agreeing) = (Set(lasts.indices.filter { lasts[$0] != nil }), Set<Int>())
        if unseen.isEmpty { return [] }
        let offsets = zip(lasts, starts).map { $0?.offset ?? $1 }
        try await backend.read(ReadRequest(topic: topic, start: .offsets(offsets), stop: .end)) {
            feed in
            while !unseen.isEmpty, let records = try await feed.next(limit: 10_000) {
                for record in records where unseen.remove(record.partition) != nil {
                    if LastCopied(record) == lasts[record.partition] {
                        agreeing.insert(record.partition)
                    }
                }
            }
        }
        return agreeing
    }

    private static func follow(
        _ topic: String, _ prefix: Bytes, _ backend: any EventBackend,
        _ progress: Watched<Progress>,
        write: (_ partition: Int, [NewRecord], _ next: Int64) async throws -> Void
    ) async throws {
        var positions = progress.value.positions
        let request = ReadRequest(topic: topic, start: .offsets(positions), stop: .cancelled)
        try await backend.read(request) { feed in
            while let records = try await feed.next(limit: 10_000) {
                let own = records.filter { $0.key?.bytes.begins(with: prefix) == true }
                let (changes, reached) = (
                    Dictionary(grouping: own, by: \.partition), feed.positions
                )
                for number in positions.indices {
                    let changed = changes[number] ?? []
                    let next = max(reached[number] ?? 0, (changed.last?.offset ?? -1) + 1)
                    guard next > positions[number] else { continue }
                    var copied = changed.map { NewRecord($0.value, key: $0.key) }
                    if let last = records.last(where: { $0.partition == number }) {
                        copied.append(LastCopied(last).record)
                    }
                    try await write(number, copied, next)
                    positions[number] = next
                    progress.update { $0.positions[number] = next }
                }
            }
        }
    }
}

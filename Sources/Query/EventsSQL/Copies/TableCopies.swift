package import ApusEvents
internal import ApusPrimitives
package import ApusSQL

/// Local copies of tables, for pull queries. Usable from any task. It checks nobody's rights.
///
/// A copy is made on first use, caught up before each answer, and lasts no longer than its process. A
/// table for which there is no room is read from its topic.
///
/// Bound: `mostCopies` beside those in use, whose segments pass the limit by one fetch each at most.
/// The files of a deleted copy stay for up to two minutes. While they pass the limit too, no copy begins.
package final class TableCopies: SQLTopics, Sendable {
    private struct Held {
        let copy: TableCopy
        var bytes = 0
        var readers = 0
        /// It gets no further readers, and is deleted after its last.
        var isRetired = false
    }

    private struct State {
        var store: CopyStore?
        var isOpening = false
        /// The least recently used comes first.
        var held: [Held] = []
        var nextNumber = 0
        /// By topic: until when it gets no copy, in milliseconds since 1970.
        var pauses: [String: Int64] = [:]
        /// The deleted copies whose files may still be there.
        var leftovers: [(bytes: Int, until: Int64)] = []
        /// A store stays offline after an I/O error, so it is opened again for the next copy.
        var hasFailed = false
        var isClosed = false

        mutating func change(_ copy: TableCopy, _ body: (inout Held) -> Void) {
            if let index = held.firstIndex(where: { $0.copy === copy }) { body(&held[index]) }
        }
    }

    private static let mostCopies = 128

    private let log: EventLog
    private let limit: (bytes: Int, setting: String)
    private let trustedLag: Int64
    private let state = Watched(State())

    /// - Parameter trustedLag: for how many milliseconds any topic is taken to keep its tombstones. The
    ///   result of a query is trusted for as long as a job's state.
    package init(_ log: EventLog, limit: (bytes: Int, setting: String), trustedLag: Int64 = 60_000)
    {
        (self.log, self.limit, self.trustedLag) = (log, limit, trustedLag)
    }

    /// The size of all copies, without their key indexes.
    package var bytes: Int { state.value.held.reduce(0) { $0 + $1.bytes } }

    package func names() -> [String]? { nil }

    /// If a copy fails halfway, the table's records are delivered again, which changes none of its rows.
    package nonisolated(nonsending) func read(_ scan: SQLScan, _ take: SQLTopics.Take) async throws
    {
        for _ in 0..<2 {
            try Task.checkCancellation()
            guard let copy = scan.table.flatMap(acquire) else { break }
            do {
                let (records, starts) = try await caughtUp(copy)
                if let keys = scan.keys {
                    try await records.lookUp(keys, from: starts, take)
                } else {
                    try await records.scan(from: starts, take)
                }
                return await release(copy)
            } catch {
                if let failure = error as? CopyFailure { retire(copy, after: failure) }
                await release(copy)
                guard error is CopyFailure else { throw error }
            }
        }
        try await LogTopics(log).read(scan, take)
    }

    /// Deletes the copies. Reads that are running or come later use the topics.
    package func close() async {
        // A task of its own, because the waits must not be cancelled.
        let closing = log.backend.runtime.task { [state] in
            state.update { ($0.isClosed, $0.held) = (true, []) }
            try await state.wait { $0.isOpening ? nil : () }
            guard let store = state.update({ $0.store.take() }) else { return }
            await Self.discard(store.partitions, in: store)
            await store.close()
        }
        _ = await closing.result
    }

    private func caughtUp(_ copy: TableCopy) async throws -> TableCopy.Contents {
        do {
            return try await copy.caughtUp(in: openStore()) { size in
                state.update { $0.change(copy) { $0.bytes = size } }
                if size <= limit.bytes { await evict() }
                guard bytes > limit.bytes else { return }
                // An old copy has tombstones and expired rows that a new one may not get.
                throw copy.wasComplete ? CopyFailure.outdated : .tooLarge
            }
        } catch let error as EventLogError
            where [.unknownTopic, .offsetOutOfRange].contains(error.kind)
        {
            throw CopyFailure.outdated
        }
    }

    private func openStore() async throws -> CopyStore {
        let (open, isOpener) = try await state.wait { state -> (CopyStore?, Bool)? in
            if state.isOpening { return nil }
            state.isOpening = (state.store == nil || state.hasFailed) && !state.isClosed
            return (state.store, state.isOpening)
        }
        if let open, !isOpener { return open }
        guard isOpener else { throw CopyFailure.outdated }
        defer { state.update { $0.isOpening = false } }
        state.update { ($0.store, $0.hasFailed) = (nil, false) }
        _ = await log.backend.runtime.task { await open?.closeAndDiscard() }.result
        // No job or view has a name that begins with this character.
        let store = try await CopiedRecords.onDisk {
            try await CopyStore.forReader(named: "@tables", of: log)
        }
        await Self.discard(store.partitions, in: store)
        state.update { $0.store = store }
        return store
    }

    /// nil if the table gets no copy now.
    private func acquire(_ table: SourceCoder) -> TableCopy? {
        let now = log.backend.runtime.wallTime
        return state.update { state in
            state.pauses = state.pauses.filter { $0.value > now }
            if state.isClosed || limit.bytes <= 0 || state.pauses[table.source.topic] != nil {
                return nil
            }
            var held: Held
            if let index = state.held.firstIndex(where: {
                !$0.isRetired && $0.copy.table.source == table.source
            }) {
                held = state.held.remove(at: index)
            } else {
                state.leftovers.removeAll { $0.until <= now }
                if state.leftovers.reduce(0, { $0 + $1.bytes }) > limit.bytes { return nil }
                held = Held(
                    copy: TableCopy(state.nextNumber, of: table, in: log, trustedLag: trustedLag))
                state.nextNumber += 1
            }
            held.readers += 1
            state.held.append(held)
            return held.copy
        }
    }

    private func release(_ copy: TableCopy) async {
        state.update { $0.change(copy) { $0.readers -= 1 } }
        await evict()
    }

    private func retire(_ copy: TableCopy, after failure: CopyFailure) {
        let (source, now) = (copy.table.source, log.backend.runtime.wallTime)
        let reason: String? = state.update { state in
            guard let held = state.held.first(where: { $0.copy === copy }), !held.isRetired else {
                return nil
            }
            state.change(copy) { $0.isRetired = true }
            switch failure {
            case .outdated: return nil
            case .tooLarge:
                // Each attempt to copy a table that alone is too large evicts all others.
                state.pauses[source.topic] = now + (held.bytes > limit.bytes ? 3_600_000 : 60_000)
                return "the copies need more than \(limit.bytes) bytes; raise \(limit.setting)"
            case .disk(let error):
                if (error as? EventLogError)?.kind != .tooLarge {
                    state.hasFailed = true
                    for index in state.held.indices { state.held[index].isRetired = true }
                }
                state.pauses[source.topic] = now + 60_000
                return "its copy has failed: \(error)"
            }
        }
        if let reason {
            log.backend.reportStall(
                "pull queries read all of \(source.title) from its topic, because \(reason)")
        }
    }

    /// Of the copies that nobody reads, deletes the retired ones, and the least recently used beyond the limits.
    private func evict() async {
        let now = log.backend.runtime.wallTime
        let (numbers, store) = state.update { state in
            var numbers: [Int] = []
            while true {
                let isFull =
                    state.held.count > Self.mostCopies
                    || state.held.reduce(0) { $0 + $1.bytes } > limit.bytes
                let index =
                    state.held.firstIndex { $0.readers == 0 && $0.isRetired }
                    ?? state.held.firstIndex { $0.readers == 0 && isFull }
                guard let index else { return (numbers, state.store) }
                state.leftovers.append((state.held[index].bytes, now + 120_000))
                numbers.append(state.held.remove(at: index).copy.number)
            }
        }
        guard let store, !numbers.isEmpty else { return }
        // A task of its own, so that a cancelled query leaves no files.
        _ = await log.backend.runtime.task { await Self.discard(numbers, in: store) }.result
    }

    /// What cannot be deleted now is deleted at the next start.
    private static func discard(_ numbers: [Int], in store: CopyStore) async {
        for number in numbers { try? await store.perform { try store.discard(number) } }
    }
}

package import ApusPrimitives

/// The logs of one directory that have on disk every record that their broker ever confirmed: to a producer as the
/// leader, or to the leader as a follower. A power cut takes no such record from them.
///
/// A log is *unlisted*; *added*, once its broker confirms only what is on disk; or *listed*, once its earlier records
/// are on disk too. The file names the listed logs, and the incarnation that wrote it. The next incarnation takes
/// them over only if no other has come between, because that one may have confirmed records without a flush.
///
/// Invariant: the file names no log for which this is untrue. So a withdrawal writes the file at once, and
/// an addition waits for `store`. Callable from any thread.
package final class SyncedLogs: Sendable {
    private struct Entry: Equatable {
        let topicID: TopicID
        /// Tells one addition from the next; nil once the log is listed.
        var addition: Int?
    }

    private struct Line {
        let incarnation: UUID128
        let id: TopicPartition
        let topicID: TopicID
    }

    private struct State {
        private(set) var entries: [TopicPartition: Entry] = [:]
        /// The logs whose entries have changed since their lines were made. Every added log is among them.
        var changed: Set<TopicPartition> = []
        var additionCount = 0
        /// Withdrawals that have yet to reach the file.
        var withdrawalCount = 0
        /// `store` has something to do.
        var isDue = false
        /// What the file says until `inherit`.
        var found: [Line] = []
        /// The argument of the last `carryOver`.
        var predecessor: UUID128?
        /// Stores since the entries were last searched for deleted logs.
        var storeCount = 0

        @discardableResult mutating func set(_ entry: Entry?, for id: TopicPartition) -> Entry? {
            let old = exchange(&entries[id], with: entry)
            if old != entry { changed.insert(id) }
            return old
        }
    }

    /// A store searches for deleted logs if that costs no more than so many entries for each store since the last search.
    private static let searchedEntries = 256

    private let directory: LogDirectory
    private let incarnation: UUID128
    private let state = Guarded(State())
    /// The lines of the listed logs. Held while the file is written or removed.
    private let file = Guarded(PartitionLines(), rank: .checkpoint)

    private var context: DirectoryContext { directory.context }
    private var path: String { directory.path + "/" + DirectoryContext.syncedLogsName }

    /// Reads the file. One that cannot be read lists nothing.
    package init(of directory: LogDirectory, incarnation: UUID128) {
        (self.directory, self.incarnation) = (directory, incarnation)
        guard let content = try? context.readSmallFile(path) else { return }
        let lines = (try? CheckpointText.decode(content, fields: 4, file: path)) ?? []
        // A log that could not be checked may be damaged too.
        let damaged = directory.damagedAtStart.union(
            directory.report.findings.filter { !$0.kind.isTornEnd }.map(\.partition))
        var found: [Line] = []
        for fields in lines {
            guard let index = Int32(fields[1]), let topicID = TopicID(fields[2]),
                let writer = UUID128(fields[3])
            else { continue }
            let id = TopicPartition(topic: String(fields[0]), partition: PartitionIndex(index))
            if !damaged.contains(id), isWhole(id, of: topicID) {
                found.append(Line(incarnation: writer, id: id, topicID: topicID))
            }
        }
        state.withLock { [found] in $0.found = found }
        // This start may end before it registers, and the next one would not find the loss again.
        if found.count < lines.count { removeFile() }
    }

    /// The logs that `predecessor` had listed. Call it before `inherit`.
    package func logs(listedBy predecessor: UUID128) -> Set<TopicPartition> {
        Set(state.withLock { $0.found }.lazy.filter { $0.incarnation == predecessor }.map(\.id))
    }

    /// Lists the logs of `predecessor` for this incarnation too. Call it before the registration: a power cut may follow
    /// that at once, and the next start looks for the incarnation that is registered. Blocks if the predecessor is another than last time.
    ///
    /// - Parameter predecessor: the incarnation that the metadata has. The registration must fail after any other.
    package func carryOver(from predecessor: UUID128) {
        if state.withLock({ exchange(&$0.predecessor, with: predecessor) }) == predecessor {
            return
        }
        withdrawing { state in
            let count = state.found.count
            state.found.removeAll { $0.incarnation == incarnation }
            return state.found.count < count
        }
        let whole = wholeLogs(listedBy: predecessor)
        if whole.isEmpty { return }
        state.withLock { state in
            let kept = state.found.filter { $0.incarnation == predecessor && whole.contains($0.id) }
            state.found =
                kept + kept.map { Line(incarnation: incarnation, id: $0.id, topicID: $0.topicID) }
        }
        // After a failure the file is as it was.
        _ = write(without: [:])
    }

    /// Takes over the logs that were listed at the start, if `predecessor` listed them. Call it before any addition.
    /// Blocks if others were carried over.
    ///
    /// - Parameter predecessor: the incarnation that the controller had registered before this one.
    package func inherit(from predecessor: UUID128?) {
        let whole = predecessor.map(wholeLogs) ?? []
        withdrawing { state in
            let found = exchange(&state.found, with: [])
            for line in found where line.incarnation == predecessor && whole.contains(line.id) {
                state.set(Entry(topicID: line.topicID), for: line.id)
            }
            state.isDue = !state.entries.isEmpty
            return found.contains { $0.incarnation == incarnation && state.entries[$0.id] == nil }
        }
    }

    private func wholeLogs(listedBy writer: UUID128) -> Set<TopicPartition> {
        let lines = state.withLock { $0.found }
        return Set(
            lines.filter { $0.incarnation == writer && isWhole($0.id, of: $0.topicID) }.map(\.id))
    }

    /// Whether this incarnation has no log to withdraw.
    package var isEmpty: Bool { state.withLock { $0.entries.isEmpty && $0.withdrawalCount == 0 } }
    package var isDue: Bool { state.withLock { $0.isDue } }

    /// Whether the log is listed, and nothing is known to be missing from it.
    package func contains(_ log: Log) -> Bool {
        let id = log.topicPartition
        return state.withLock { $0.entries[id] } == Entry(topicID: log.topicID)
            && directory.log(id) === log && isWhole(id, of: log.topicID)
    }

    /// The caller promises that the log has all committed records, and that nothing is confirmed before it is on
    /// disk until `withdraw` has returned. A log of another directory is ignored.
    package func add(_ log: Log) {
        let (id, topicID) = (log.topicPartition, log.topicID)
        guard directory.log(id) === log else { return }
        state.withLock { state in
            if state.entries[id]?.topicID == topicID { return }
            state.additionCount += 1
            state.set(Entry(topicID: topicID, addition: state.additionCount), for: id)
            state.isDue = true
        }
    }

    /// When it returns, no later start finds these logs listed, or else the directory is offline. Blocks if
    /// the file may name one of them.
    package func withdraw(_ ids: [TopicPartition]) {
        let withdrawn = Set(ids)
        withdrawing { state in
            let count = state.found.count
            state.found.removeAll { withdrawn.contains($0.id) }
            let removed = ids.compactMap { state.set(nil, for: $0) }
            return state.found.count < count || removed.contains { $0.addition == nil }
        }
    }

    /// - Parameter change: returns whether the file names a log that it has withdrawn.
    private func withdrawing(_ change: (inout State) -> Bool) {
        let mayBeInFile = state.withLock { state in
            guard change(&state) || state.withdrawalCount > 0 else { return false }
            state.withdrawalCount += 1
            return true
        }
        guard mayBeInFile else { return }
        // A removal needs no space.
        let isWritten = directory.isLocked && write(without: [:])
        if !isWritten { removeFile() }
        state.withLock { state in
            state.withdrawalCount -= 1
            if !isWritten { state.isDue = true }
        }
    }

    /// Flushes the logs that were added, and writes the file. What fails stays due. Blocks.
    package func store() {
        guard state.withLock({ exchange(&$0.isDue, with: false) }) else { return }
        let entries = state.withLock { state -> [(key: TopicPartition, value: Entry)] in
            state.storeCount += 1
            if state.storeCount * Self.searchedEntries < state.entries.count {
                return state.changed.compactMap { id in state.entries[id].map { (id, $0) } }
            }
            state.storeCount = 0
            return Array(state.entries)
        }
        let gone = entries.inRepeatableOrder(by: \.key).filter {
            directory.log($0.key)?.topicID != $0.value.topicID
        }
        let added = entries.filter { $0.value.addition != nil }.sorted { $0.key < $1.key }
            .compactMap { id, entry in
                directory.log(id).flatMap { $0.topicID == entry.topicID ? ($0, entry) : nil }
            }
        let failed = Set(Log.flush(added.map(\.0)).map(\.log.topicPartition))
        state.withLock { state in
            for (log, entry) in added where !failed.contains(log.topicPartition) {
                let id = log.topicPartition
                if state.entries[id] == entry { state.set(Entry(topicID: entry.topicID), for: id) }
            }
        }
        let isWritten = write(without: Dictionary(uniqueKeysWithValues: gone))
        if !isWritten || !failed.isEmpty { state.withLock { $0.isDue = true } }
    }

    /// - Parameter gone: deleted logs. They are forgotten only once the file no longer names them, so that a
    ///   withdrawal cannot overlook them.
    private func write(without gone: [TopicPartition: Entry]) -> Bool {
        file.withLock { lines in
            let (found, changes) = state.withLock { state in
                let changes = state.changed.union(gone.keys).map { ($0, state.entries[$0]) }
                state.changed = state.changed.filter { state.entries[$0]?.addition != nil }
                return (state.found, changes)
            }
            lines.apply(
                changes.map { id, entry in
                    guard let entry, entry.addition == nil, gone[id] != entry else {
                        return (id, nil)
                    }
                    return (id, "\(entry.topicID) \(incarnation)")
                })
            let text = lines.encoded(
                after: found.map {
                    "\($0.id.topic) \($0.id.partition) \($0.topicID) \($0.incarnation)"
                })
            do throws(LogError) {
                try context.requireOnline()
                guard directory.isLocked else { return true }
                try context.writing { () throws(FileError) in
                    try context.files.replaceDurably(
                        path, with: text, directory: directory.path)
                }
            } catch {
                return false
            }
            state.withLock { state in
                for (id, entry) in gone where state.entries[id] == entry { state.set(nil, for: id) }
            }
            return true
        }
    }

    private func removeFile() {
        file.withLock { _ in
            // A failure is logged, and takes the directory offline. It confirms nothing afterwards.
            try? context.committing { () throws(FileError) in
                try context.files.removeIfPresent([path])
                try context.files.synchronizeDirectory(directory.path)
            }
        }
    }

    private func isWhole(_ id: TopicPartition, of topicID: TopicID) -> Bool {
        guard let log = directory.log(id) else { return false }
        return log.topicID == topicID && log.loss == nil && !log.isDamaged
    }
}

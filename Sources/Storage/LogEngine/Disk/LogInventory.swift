internal import ApusPrimitives
internal import Synchronization

/// What the logs of a broker's or a store's directory had, and what they were found to lack.
///
/// The file `apus-inventory` has a line for each log. While it exists, no segment has been deleted since the log start
/// offsets were checkpointed: retention removes it first, which needs no room on a full disk, and the next checkpoint
/// writes it again. A log that it does not describe is taken as it is.
///
/// Kafka and earlier releases leave the file alone, so it may be out of date. They drop a log from
/// `log-start-offset-checkpoint` if it starts with its first segment, and a line without that entry does not count.
///
/// Further lines have the size of each transaction index. They count only for a segment whose size is unchanged. Their
/// first number is negative, so earlier releases skip them.
///
/// Inputs: the file, each opening of a log, and each checkpoint. Callable from any thread.
final class LogInventory: Sendable {
    struct Entry: Sendable, Equatable {
        /// The log had every record from here on, except those that compaction removed.
        var start: Offset
        /// From here on, each segment began where the one before it ended.
        var gaplessFrom: Offset
        /// Of the closed segments when that was last known. While it is the same, they need not be read.
        var fingerprint: Int64
        /// Of the last flushed record. A leader epoch checkpoint that ends earlier is an old copy.
        var epoch = LeaderEpoch.none

        static let noFingerprint: Int64 = -1

        /// A hash of where the segments begin, and of the sizes of the closed ones. It is never negative.
        static func fingerprint(of segments: [(base: Offset, size: Int)]) -> Int64 {
            var hash: UInt64 = 0xcbf2_9ce4_8422_2325
            for (index, segment) in segments.enumerated() {
                let size = index < segments.count - 1 ? segment.size : 0
                for number in [segment.base.rawValue, Int64(size)] {
                    hash = (hash ^ hash >> 29 ^ UInt64(bitPattern: number)) &* 0x100_0000_01b3
                }
            }
            return Int64(hash >> 1)
        }
    }

    /// What the transaction index of a segment had.
    struct TransactionIndex: Sendable, Equatable {
        let segment: Offset
        let segmentSize: Int
        /// In bytes; `Int.max` if it was waiting to be rebuilt.
        let size: Int

        static let lineMark: Int64 = -2
    }

    private struct State {
        var transactionIndexes: [TopicPartition: [TransactionIndex]] = [:]
        var entries: [TopicPartition: Entry] = [:]
        /// Logs that the file names without describing them, and those that were brought here by hand.
        var undescribed: Set<TopicPartition> = []
        /// The file was read, so a log that it does not name was created here since.
        var namesAll = false
        /// The `StartMark`s of the logs that had no checkpointed start when the file was read.
        var marks: [TopicPartition: Offset] = [:]
        var losses: [TopicPartition: LogLoss] = [:]
        /// The logs of a store that only their entry shows to be damaged.
        var refused: Set<TopicPartition> = []
    }

    private struct Stored {
        /// nil if the file is absent or unreadable.
        var content: Bytes?
        var exists = false
        var withdrawals = 0
    }

    static let fileName = "apus-inventory"
    private static let noDescription = "-1 -1 -1 -1"

    /// nil for a broker, which refills a log or goes on with a gap. Otherwise a log that lacks records is damaged, and
    /// this says what its user can do.
    let lossAdvice: String?

    private let state = Guarded(State())
    private let stored = Guarded(Stored(), rank: .checkpoint)
    /// Spares readers the lock.
    private let hasGaps = Atomic(false)

    init(lossAdvice: String? = nil) { self.lossAdvice = lossAdvice }

    /// The metadata log has stricter rules of its own.
    static func covers(_ partition: TopicPartition) -> Bool {
        partition.topic != PartitionDirectoryName.metadataTopic
    }

    // MARK: The file

    /// Reads the file, before any log is opened. A directory without logs gets an empty one.
    func read(
        _ found: [TopicPartition], _ starts: OffsetCheckpointFile, _ context: DirectoryContext
    ) throws(LogError) {
        let path = context.path + "/" + Self.fileName
        var read = State()
        var file = Stored(exists: true)
        do throws(LogError) {
            file.content = try context.readSmallFile(path)
            if let content = file.content {
                read = try Self.decode(content, file: path) { starts[$0] }
                // An earlier release of the store has created the topic again, and that start would hide its records.
                for (id, entry) in read.entries
                where context.refusesLoss && entry.start != starts[id] {
                    read.entries[id] = nil
                    read.undescribed.insert(id)
                }
            } else {
                let isNew = !found.contains(where: Self.covers)
                file.exists = isNew && (try? context.world.files.open(path, .replace)) != nil
            }
        } catch .corrupt {
            context.world.log(.warn, "\(path) is damaged: the logs are taken as they are")
        }
        for id in found where Self.covers(id) && starts[id] == nil {
            // Opening the log reports a directory that cannot be read.
            read.marks[id] = try? StartMark.all(in: "\(context.path)/\(id)", context.files).last
        }
        state.withLock { [read] in $0 = read }
        stored.withLock { [file] in $0 = file }
    }

    /// Finds the logs that were brought here by hand. Call it after `read`.
    ///
    /// If the directory `isSettled`, by a clean stop or because it is new, these are all that the file does not name, and
    /// another log directory's files may describe them. After a crash, such a log may be new, so another directory's
    /// checkpoint has to list it. One without a description is taken as it is, because retention may have trimmed it.
    ///
    /// - Returns: where each log that is described or has a `StartMark` began, and up to where it was on disk.
    func noteArrivals(
        among found: [TopicPartition], isSettled: Bool, neighbors: [String], _ files: any FileSystem
    ) -> [TopicPartition: (start: Offset?, flushedUpTo: Offset?)] {
        var described: [TopicPartition: (start: Offset?, flushedUpTo: Offset?)] =
            state.withLock { exchange(&$0.marks, with: [:]) }.mapValues { ($0, nil) }
        var arrivals = state.withLock { state in Set(found.filter { state.entries[$0] == nil }) }
        // Not through the context, because a neighbor's failure says nothing about this directory.
        func offsets(_ kind: OffsetCheckpoint, in neighbor: String) -> [TopicPartition: Offset] {
            let path = neighbor + "/" + kind.rawValue
            let bytes = try? files.readAll(path, limit: CheckpointText.sizeLimit)
            return bytes.flatMap { try? OffsetCheckpoint.decode($0, file: path) } ?? [:]
        }
        if !isSettled, !arrivals.isEmpty {
            arrivals.formIntersection(neighbors.flatMap { offsets(.recoveryPoint, in: $0).keys })
        }
        state.withLock { [arrivals] in $0.undescribed.formUnion(arrivals) }
        for neighbor in neighbors where isSettled && arrivals.contains(where: Self.covers) {
            let path = neighbor + "/" + Self.fileName
            let starts = offsets(.logStart, in: neighbor)
            guard let bytes = try? files.readAll(path, limit: CheckpointText.sizeLimit),
                let former = try? Self.decode(bytes, file: path, starts: { starts[$0] })
            else { continue }
            let ends = offsets(.recoveryPoint, in: neighbor)
            for id in arrivals where former.entries[id] != nil {
                described[id] = (max(starts[id] ?? .zero, described[id]?.start ?? .zero), ends[id])
                state.withLock { state in
                    state.entries[id] = former.entries[id]
                    state.transactionIndexes[id] = former.transactionIndexes[id]
                }
            }
        }
        return described
    }

    static func entries(
        _ bytes: Bytes, file: String, starts: [TopicPartition: Offset]
    ) throws(LogError) -> [TopicPartition: Entry] {
        try decode(bytes, file: file) { starts[$0] }.entries
    }

    private static func decode(
        _ bytes: Bytes, file: String, starts: (TopicPartition) -> Offset?
    ) throws(LogError) -> State {
        var state = State(namesAll: true)
        for fields in try CheckpointText.decode(bytes, fields: 6, file: file) {
            let numbers = fields.dropFirst(2).compactMap { Int64($0) }
            guard let index = Int32(fields[1]), numbers.count == 4 else {
                throw .corrupt(file: file, position: 0, reason: "numbers expected")
            }
            let id = TopicPartition(topic: String(fields[0]), partition: PartitionIndex(index))
            if numbers[0] == TransactionIndex.lineMark {
                state.transactionIndexes[id, default: []].append(
                    TransactionIndex(
                        segment: Offset(max(numbers[1], 0)), segmentSize: Int(numbers[2]),
                        size: Int(numbers[3])))
                continue
            }
            guard let start = starts(id), numbers[0] >= 0, numbers[1] >= 0 else {
                state.undescribed.insert(id)
                continue
            }
            state.entries[id] = Entry(
                start: max(start, Offset(numbers[0])), gaplessFrom: Offset(numbers[1]),
                fingerprint: numbers[2], epoch: LeaderEpoch(Int32(clamping: numbers[3])))
        }
        return state
    }

    /// Removes the file durably. Call it after a log's start has moved, and before the segments below it are deleted.
    ///
    /// While the file shows a store's loss, only that log's lines go, if there is room to write the others again.
    func withdraw(_ partition: TopicPartition, _ context: DirectoryContext) throws(LogError) {
        let showsLoss = state.withLock { !$0.refused.isEmpty }
        let path = context.path + "/" + Self.fileName
        try stored.withLock { (stored) throws(LogError) in
            stored.withdrawals += 1
            guard stored.exists else { return }
            var rest = showsLoss ? stored.content.flatMap { Self.without(partition, $0) } : nil
            if let content = rest {
                let isWritten = try context.succeedsUnlessShort { () throws(FileError) in
                    try context.files.replace(path, with: content)
                }
                if !isWritten { rest = nil }
            }
            if rest == nil {
                try context.committing { () throws(FileError) in
                    try context.files.removeIfPresent([path])
                }
            }
            try context.synchronizeNames(in: context.path)
            (stored.content, stored.exists) = (rest, rest != nil)
        }
    }

    /// The file with a line that names the log and does not describe it; nil if the file is damaged.
    private static func without(_ id: TopicPartition, _ content: Bytes) -> Bytes? {
        guard let fields = try? CheckpointText.decode(content, fields: 6, file: fileName) else {
            return nil
        }
        let name = "\(id.topic) \(id.partition) "
        let others = fields.map { $0.joined(separator: " ") }.filter { !$0.hasPrefix(name) }
        return CheckpointText.encode(others + [name + noDescription])
    }

    /// Writes the file after `checkpointStarts`, unless segments were deleted meanwhile. It returns the logs.
    func write(
        _ context: DirectoryContext, after checkpointStarts: () throws(LogError) -> [TopicPartition]
    ) throws(LogError) {
        let withdrawals = stored.withLock { $0.withdrawals }
        let ids = try checkpointStarts().filter(Self.covers).sorted()
        let (entries, indexes) = state.withLock { ($0.entries, $0.transactionIndexes) }
        let content = CheckpointText.encode(
            ids.flatMap { id in
                let numbers = entries[id].map {
                    "\($0.start) \($0.gaplessFrom) \($0.fingerprint) \($0.epoch)"
                }
                let more = (indexes[id] ?? []).map {
                    "\(TransactionIndex.lineMark) \($0.segment) \($0.segmentSize) \($0.size)"
                }
                return ([numbers ?? Self.noDescription] + more).map {
                    "\(id.topic) \(id.partition) \($0)"
                }
            })
        try stored.withLock { (stored) throws(LogError) in
            guard stored.withdrawals == withdrawals, stored.content != content else { return }
            // Without a sync of the directory: the old file, or none, is true as well.
            try context.writingIfRoom("the inventory of \(context.path)") { () throws(FileError) in
                try context.files.replace(context.path + "/" + Self.fileName, with: content)
                (stored.content, stored.exists) = (content, true)
            }
        }
    }

    // MARK: Single logs

    subscript(partition: TopicPartition) -> Entry? { state.withLock { $0.entries[partition] } }

    /// What a log must still have; nil if that is unknown. `start` and `wasFlushed` are from the checkpoints.
    func expectation(of partition: TopicPartition, start: Offset, wasFlushed: Bool) -> Entry? {
        state.withLock { state in
            if let entry = state.entries[partition] { return entry }
            // No checkpoint has seen it, so it was created here and has lost no segment to retention.
            guard state.namesAll, !state.undescribed.contains(partition), !wasFlushed
            else { return nil }
            return Entry(
                start: start, gaplessFrom: .zero, fingerprint: Entry.noFingerprint)
        }
    }

    /// Changes what is known of a log, in one step.
    func update(_ partition: TopicPartition, _ change: (inout Entry?, inout LogLoss) -> Void) {
        state.withLock { state in
            let before = state.losses[partition] ?? LogLoss()
            var loss = before
            change(&state.entries[partition], &loss)
            if loss == before { return }
            state.losses[partition] = loss == LogLoss() ? nil : loss
            let any = !loss.gaps.isEmpty || state.losses.values.contains { !$0.gaps.isEmpty }
            hasGaps.store(any, ordering: .relaxed)
        }
    }

    /// Keeps the entry by which a store's log was found to be damaged, so that every later opening finds the same.
    func noteRefusal(of partition: TopicPartition, by entry: Entry?) {
        state.withLock { state in
            state.entries[partition] = entry
            state.refused.insert(partition)
        }
    }

    /// For logs that take the names of earlier ones.
    func forget(_ partitions: [TopicPartition]) {
        for id in partitions {
            update(id) { entry, loss in (entry, loss) = (nil, LogLoss()) }
            note([], of: id)
            state.withLock { _ = $0.refused.remove(id) }
        }
    }

    func transactionIndexes(of partition: TopicPartition) -> [TransactionIndex] {
        state.withLock { $0.transactionIndexes[partition] ?? [] }
    }

    func note(_ indexes: [TransactionIndex], of partition: TopicPartition) {
        state.withLock { $0.transactionIndexes[partition] = indexes.isEmpty ? nil : indexes }
    }

    /// Those of deleted logs may be among them.
    var losses: [TopicPartition: LogLoss] { state.withLock { $0.losses } }

    func loss(of partition: TopicPartition) -> LogLoss? { state.withLock { $0.losses[partition] } }

    func gaps(of partition: TopicPartition) -> [Range<Offset>] {
        hasGaps.load(ordering: .relaxed) ? loss(of: partition)?.gaps ?? [] : []
    }

    /// Whether the file describes a log that `isPresent` does not know.
    func missesLog(_ isPresent: (TopicPartition) -> Bool) -> Bool {
        !state.withLock { $0.entries.keys }.allSatisfy(isPresent)
    }
}

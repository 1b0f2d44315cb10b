internal import ApusPrimitives

/// One offset checkpoint of a directory. It keeps a copy in memory, and is the file's only writer.
///
/// Its lock may be taken before a log's lock, but never under one.
final class OffsetCheckpointFile: Sendable {
    private struct Stored: Sendable {
        var offsets: [TopicPartition: Offset]
        /// The file is damaged, so it has to be written even if `offsets` has not changed.
        var isLost: Bool
        /// The text of `offsets`; nil until this process has written it.
        var lines: PartitionLines?
    }

    private let kind: OffsetCheckpoint
    private let directory: String
    private let stored: Guarded<Stored>
    /// The file was damaged when the directory was opened, and counted as empty.
    let wasLost: Bool

    /// - Throws: `io` if the file may be intact but cannot be read now.
    init(reading kind: OffsetCheckpoint, in directory: String, _ context: DirectoryContext)
        throws(LogError)
    {
        self.kind = kind
        self.directory = directory
        var offsets: [TopicPartition: Offset]?
        do throws(LogError) {
            let path = directory + "/" + kind.rawValue
            let bytes = try context.readSmallFile(path)
            offsets = try OffsetCheckpoint.decode(bytes ?? .empty, file: path)
        } catch .corrupt(let file, let position, let reason) {
            let error = LogError.corrupt(file: file, position: position, reason: reason)
            context.world.log(
                .warn, "\(error): it is rebuilt from the logs; \(kind.consequence)")
        }
        wasLost = offsets == nil
        stored = Guarded(Stored(offsets: offsets ?? [:], isLost: offsets == nil), rank: .checkpoint)
    }

    subscript(partition: TopicPartition) -> Offset? { stored.withLock { $0.offsets[partition] } }

    var partitions: [TopicPartition] { stored.withLock { Array($0.offsets.keys) } }

    /// Replaces the file with the result of `gather`, unless that is unchanged.
    func replace(
        _ context: DirectoryContext, gather: () -> [TopicPartition: Offset]
    ) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            let offsets = gather()
            if offsets == stored.offsets, !stored.isLost { return }
            stored = Stored(offsets: offsets, isLost: false, lines: try write(offsets, context))
        }
    }

    /// Rewrites the file if it is damaged.
    func replaceIfLost(_ context: DirectoryContext) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            if stored.isLost { try change([], to: nil, &stored, context) }
        }
    }

    /// Sets the offset of one partition.
    ///
    /// - Parameter offset: called under the file's lock, so that an older value cannot overwrite a
    ///   newer one. nil changes nothing.
    func set(
        _ partition: TopicPartition, _ context: DirectoryContext,
        to offset: () throws(LogError) -> Offset?
    ) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            guard let offset = try offset(), stored.offsets[partition] != offset else { return }
            try change([partition], to: offset, &stored, context)
        }
    }

    /// Sets the offset, and calls `apply` under the file's lock to give the log that offset too. So no checkpoint
    /// in between can write the old one back.
    func set<Result: Sendable>(
        _ partition: TopicPartition, to offset: Offset, _ context: DirectoryContext,
        then apply: () throws(LogError) -> Result
    ) throws(LogError) -> Result {
        try stored.withLock { (stored) throws(LogError) in
            if stored.offsets[partition] != offset {
                try change([partition], to: offset, &stored, context)
            }
            return try apply()
        }
    }

    /// Like `set`, but only if the partition's offset is below `offset`.
    func raise(
        _ partition: TopicPartition, to offset: Offset, _ context: DirectoryContext,
        by current: () throws(LogError) -> Offset?
    ) throws(LogError) {
        if let stored = self[partition], stored >= offset { return }
        try set(partition, context, to: current)
    }

    /// Raises the offsets of many partitions, with one write at most.
    ///
    /// - Parameter gather: called under the file's lock, so that an older value cannot overwrite a newer one.
    func raise(
        _ context: DirectoryContext, gather: () -> [TopicPartition: Offset]
    ) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            let raised = gather().filter { stored.offsets[$0.key] ?? .zero < $0.value }
            try change(raised, &stored, context)
        }
    }

    /// Lowers the partition's offset to `offset`, if it is higher.
    func lower(
        _ partition: TopicPartition, to offset: Offset, _ context: DirectoryContext
    ) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            guard let before = stored.offsets[partition], before > offset else { return }
            try change([partition], to: offset, &stored, context)
        }
    }

    /// The same for many partitions, with one write at most.
    func lower(to ends: [TopicPartition: Offset], _ context: DirectoryContext) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            let lowered = ends.filter { stored.offsets[$0.key] ?? .zero > $0.value }
            try change(lowered, &stored, context)
        }
    }

    private func change(
        _ changes: [TopicPartition: Offset], _ stored: inout Stored, _ context: DirectoryContext
    ) throws(LogError) {
        if changes.isEmpty { return }
        let offsets = stored.offsets.merging(changes) { $1 }
        stored = Stored(offsets: offsets, isLost: false, lines: try write(offsets, context))
    }

    /// Removes the entries of partitions whose logs are gone.
    func forget(
        _ partitions: [TopicPartition], _ context: DirectoryContext
    ) throws(LogError) {
        try stored.withLock { (stored) throws(LogError) in
            let known = partitions.filter { stored.offsets[$0] != nil }
            if !known.isEmpty { try change(known, to: nil, &stored, context) }
        }
    }

    /// Changes the offsets in place, and restores them if the file cannot be written.
    private func change(
        _ partitions: [TopicPartition], to offset: Offset?, _ stored: inout Stored,
        _ context: DirectoryContext
    ) throws(LogError) {
        let before = partitions.map { stored.offsets[$0] }
        for partition in partitions { stored.offsets[partition] = offset }
        do throws(LogError) {
            if var lines = stored.lines {
                lines.apply(Set(partitions).map { ($0, offset.map { "\($0)" }) })
                try write(lines, context)
                stored.lines = lines
            } else {
                stored.lines = try write(stored.offsets, context)
            }
            stored.isLost = false
        } catch {
            for (partition, offset) in zip(partitions, before) {
                stored.offsets[partition] = offset
            }
            throw error
        }
    }

    private func write(
        _ offsets: [TopicPartition: Offset], _ context: DirectoryContext
    ) throws(LogError) -> PartitionLines {
        var lines = PartitionLines()
        lines.apply(offsets.map { ($0.key, "\($0.value)") })
        try write(lines, context)
        return lines
    }

    private func write(_ lines: PartitionLines, _ context: DirectoryContext) throws(LogError) {
        try context.writing { () throws(FileError) in
            try context.files.replaceDurably(
                directory + "/" + kind.rawValue, with: lines.encoded(),
                directory: directory)
        }
    }
}

/// The checkpoints that logs and their directory share.
struct DirectoryCheckpoints: Sendable {
    let recoveryPoint: OffsetCheckpointFile
    let logStart: OffsetCheckpointFile
    let highWatermark: OffsetCheckpointFile
    let cleaner: OffsetCheckpointFile

    init(reading directory: String, _ context: DirectoryContext) throws(LogError) {
        recoveryPoint = try OffsetCheckpointFile(
            reading: .recoveryPoint, in: directory, context)
        logStart = try OffsetCheckpointFile(reading: .logStart, in: directory, context)
        highWatermark = try OffsetCheckpointFile(
            reading: .highWatermark, in: directory, context)
        cleaner = try OffsetCheckpointFile(reading: .cleaner, in: directory, context)
    }

    func forget(
        _ partitions: [TopicPartition], _ context: DirectoryContext
    ) throws(LogError) {
        for file in [recoveryPoint, logStart, highWatermark, cleaner] {
            try file.forget(partitions, context)
        }
        context.inventory?.forget(partitions)
    }
}

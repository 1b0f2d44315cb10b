internal import ApusPrimitives

/// A log in a directory, as its name and `partition.metadata` describe it.
struct FoundLog: Sendable {
    let partition: TopicPartition
    /// Zero if that file is missing or damaged.
    let topicID: TopicID

    /// Partitions that one thread reads at a time.
    private static let sliceCount = 512

    /// The logs of the directory, by topic and partition; directories of deleted logs are noted for
    /// removal.
    ///
    /// A directory is a log if its files show that, or if a checkpoint lists it. The latter may have lost them all.
    static func list(
        _ context: DirectoryContext, _ checkpoints: DirectoryCheckpoints
    ) throws(LogError) -> [FoundLog] {
        let names = try context.reading { () throws(FileError) in
            try context.files.list(context.path)
        }
        var partitions: [TopicPartition] = []
        for name in names {
            switch PartitionDirectoryName(name) {
            case .live(let partition):
                let isListed =
                    checkpoints.recoveryPoint[partition] != nil
                    || checkpoints.highWatermark[partition] != nil
                let folder = PartitionFolder(name, in: context.path, context.world.files)
                // After a read error it may be a log, and using it reports the error.
                if isListed || (try? folder.isLog()) != false { partitions.append(partition) }
            case .deleted:
                context.removals.add(
                    .directory(context.path + "/" + name), due: context.world.clock.monotonic())
            case .other: break
            }
        }
        partitions.sort()
        return try readTopicIDs(of: partitions, context)
    }

    /// Reads a small file for each partition, on all processors if there are many.
    private static func readTopicIDs(
        of partitions: [TopicPartition], _ context: DirectoryContext
    ) throws(LogError) -> [FoundLog] {
        typealias Slice = Result<[FoundLog], LogError>
        let starts = Array(stride(from: 0, to: partitions.count, by: sliceCount))
        let slices = Guarded<[Slice?]>(Array(repeating: nil, count: starts.count))
        context.world.background.concurrently(starts.count) { number in
            let end = min(starts[number] + sliceCount, partitions.count)
            let slice = Slice { () throws(LogError) in
                var found: [FoundLog] = []
                for partition in partitions[starts[number]..<end] {
                    guard let topicID = try readTopicID(partition, context) else { continue }
                    found.append(FoundLog(partition: partition, topicID: topicID))
                }
                return found
            }
            slices.withLock { $0[number] = slice }
        }
        var all: [FoundLog] = []
        all.reserveCapacity(partitions.count)
        for case let slice? in slices.withLock({ $0 }) { all += try slice.get() }
        return all
    }

    /// nil if the name is a partition's, but not that of a directory.
    private static func readTopicID(
        _ partition: TopicPartition, _ context: DirectoryContext
    ) throws(LogError) -> TopicID? {
        // A file that is read once needs no place in the pool.
        let files = context.world.files
        let directory = context.path + "/\(partition)"
        let path = directory + "/" + PartitionMetadata.fileName
        let bytes: Bytes
        do throws(FileError) {
            bytes = try files.readAll(path, limit: 4096)
        } catch {
            let kind = try context.reading { () throws(FileError) in
                try files.attributes(directory)?.kind
            }
            guard kind == .directory else { return nil }
            if error.isMissing { return .zero }
            if error.isOutOfDescriptors { throw .io(error) }
            return warnOfMissingID("\(error)", partition, context)
        }
        do throws(LogError) { return try PartitionMetadata.decode(bytes, file: path) } catch {
            return warnOfMissingID("\(error)", partition, context)
        }
    }

    /// Warns about a damaged `partition.metadata`. It must not affect the other partitions.
    private static func warnOfMissingID(
        _ reason: String, _ partition: TopicPartition, _ context: DirectoryContext
    ) -> TopicID {
        context.world.log(
            .warn,
            "\(reason): log \(partition) goes to the topic of its name, whatever its id; move the "
                + "log's directory away if it is of an earlier topic of that name")
        return .zero
    }
}

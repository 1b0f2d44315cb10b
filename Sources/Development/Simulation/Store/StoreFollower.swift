internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// A second process that follows every partition of a store, and remembers what it has read.
final class StoreFollower {
    struct Partition {
        fileprivate var reader: ReadOnlyReader
        /// In the order in which they were read.
        fileprivate(set) var records: [LogRecord] = []
        /// Why the reader has stopped.
        fileprivate var error: LogStoreError?
    }

    let store: ReadOnlyStore
    /// By `LogPartition.name`.
    private(set) var partitions: [String: Partition] = [:]

    /// - Parameter disk: returns the disk that is mounted at the time.
    init(_ path: String, disk: @escaping @Sendable () -> SimulatedDisk) throws {
        let files = WatchedFiles { path, isChange in
            precondition(!isChange, "a read-only store changes \(path)")
            return disk()
        }
        store = try ReadOnlyStore.open(path, files: files)
    }

    /// Reads what is new, also in partitions that are new.
    func poll() throws {
        for partition in try store.topics().flatMap(\.partitions) {
            let name = "\(partition.topic.name)-\(partition.index)"
            if partitions[name] == nil { partitions[name] = Partition(reader: partition.reader()) }
        }
        for name in partitions.keys.sorted() {
            guard var partition = partitions[name], partition.error == nil else { continue }
            do {
                while let record = try partition.reader.next() {
                    try require(
                        record.offset > partition.records.last?.offset ?? -1,
                        "the follower reads \(name) at \(record.offset) out of order")
                    partition.records.append(record)
                }
            } catch let error as LogStoreError {
                partition.error = error
            }
            partitions[name] = partition
        }
    }

    /// Polls while the writer rests, and compares. The follower must have every record of the store, and
    /// no other one unless retention or compaction has removed it.
    ///
    /// - Parameter deleted: topics that have been deleted since the last comparison.
    func compare(with contents: StoreContents, deleted: Set<String> = []) throws {
        try poll()
        for (name, partition) in partitions.sorted(by: { $0.key < $1.key }) {
            let isDeleted = deleted.contains { name.hasPrefix($0 + "-") }
            switch partition.error {
            case nil: continue
            case .unknownTopic where isDeleted: break
            case .offsetOutOfRange(let wanted, _, _)
            where isDeleted || wanted < contents.partitions[name]?.offsets.lowerBound ?? 0:
                break
            case .some(let error): throw Violation("following \(name) fails: \(error)")
            }
            partitions[name] = nil
        }
        try poll()
        try require(
            Set(partitions.keys) == Set(contents.partitions.keys),
            "the follower has \(partitions.keys.sorted()), the store \(contents)")
        for (name, stored) in contents.partitions.sorted(by: { $0.key < $1.key }) {
            let kept = Set(stored.records.map(\.offset))
            let read = (partitions[name]?.records ?? []).filter { record in
                stored.settings.cleanup == .delete
                    ? record.offset >= stored.offsets.lowerBound : kept.contains(record.offset)
            }
            try require(
                read == stored.records && partitions[name]?.error == nil,
                "the follower has \(read.map(\.offset)) of \(name), the store \(contents)")
        }
    }
}

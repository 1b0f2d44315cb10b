internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// Everything that a program can read from a store.
struct StoreContents: Sendable, Equatable {
    struct Partition: Sendable, Equatable {
        let settings: TopicSettings
        let offsets: Range<Int64>
        let records: [LogRecord]
        var cursors: [String: Int64] = [:]
    }

    /// By `LogPartition.name`.
    private(set) var partitions: [String: Partition] = [:]

    /// - Throws: also if a key index disagrees with its log.
    init(_ store: LogStore) throws {
        let cursors = try store.cursorNames().map { try store.cursor(named: $0) }
        for partition in store.topics().flatMap(\.partitions) {
            var found = Partition(
                settings: partition.topic.settings,
                offsets: try partition.startOffset..<partition.endOffset,
                records: try partition.allRecords())
            for cursor in cursors {
                found.cursors[cursor.name] = try cursor.position(of: partition)
            }
            if found.settings.indexesKeys { try partition.checkKeyIndex(against: found.records) }
            partitions[partition.name] = found
        }
    }

    /// What the backup at `path` holds; nil if the first one has not finished. The disk is not changed.
    static func restored(from path: String, on state: DiskState) throws -> StoreContents? {
        guard state.size(path + "/apus-backup") != nil else { return nil }
        let store: LogStore
        do {
            store = try LogStore.open(path, on: SimulatedWorld(disk: SimulatedDisk(state)).world)
        } catch LogStoreError.damaged(_, _, let reason) where reason.hasSuffix("did not finish") {
            return nil
        }
        try require(store.recovery.findings.isEmpty, "the backup has \(store.recovery.findings)")
        return try StoreContents(store)
    }
}

extension StoreContents: CustomStringConvertible {
    var description: String {
        partitions.sorted { $0.key < $1.key }.map { name, partition in
            "\(name) \(partition.offsets) \(partition.records.map(\.offset)) \(partition.cursors)"
        }.joined(separator: "; ")
    }
}

extension LogStore {
    /// Opens a store that has no threads of its own.
    static func open(_ path: String, on world: World) throws -> LogStore {
        var options = Options()
        options.housekeepingInterval = nil
        return try open(path, options: options, world: world)
    }
}

extension LogPartition {
    var name: String { "\(topic.name)-\(index)" }

    /// The keys that the simulations write.
    static let keys: [RecordBytes] = ["0", "1", "2", "3"]

    fileprivate func checkKeyIndex(against records: [LogRecord]) throws {
        for key in Self.keys {
            let (found, expected) = (try history(forKey: key), records.filter { $0.key == key })
            try require(
                found.records == expected && found.version == .init(key: key, after: expected.last),
                "key \(key) of \(name) has \(found.records.map(\.offset)) and \(found.version) by "
                    + "its index, and \(expected.map(\.offset)) in the log")
        }
    }

    func allRecords(from position: ReadPosition = .earliest) throws -> [LogRecord] {
        var reader = reader(from: position)
        var records: [LogRecord] = []
        while let record = try reader.next() { records.append(record) }
        return records
    }
}

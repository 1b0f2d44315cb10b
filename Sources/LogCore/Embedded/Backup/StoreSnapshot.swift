internal import ApusPrimitives
internal import Synchronization

/// How far the files of a store reach at one moment, between two transactions.
///
/// Appends only add to these files. The snapshot is valid as long as retention and compaction do not
/// run, and none of its topics is deleted.
struct StoreSnapshot: Sendable {
    struct Partition: Sendable {
        let core: PartitionCore
        let start: Offset
        let end: Offset
        /// Ascending.
        let segments: [(base: Offset, size: Int)]
        let producerSnapshots: [Offset]
        let epochs: [LeaderEpochs.Entry]

        /// Its directory, relative to the store's.
        var name: String { "\(core.log.topicPartition)" }
    }

    let catalog: TopicCatalog
    /// By topic and partition.
    let partitions: [Partition]

    /// Writers wait while this reads the logs' ends from memory.
    ///
    /// - Precondition: the store's `changes` is held.
    /// - Throws: `damaged` if a partition is damaged or missing; `closed`, `offline`.
    init(of store: LogStore) throws(LogStoreError) {
        let state = try store.withState { $0 }
        var cores: [PartitionCore] = []
        for topic in state.topics.values.sorted(by: { $0.name < $1.name }) {
            if let missing = topic.firstMissing { throw missing }
            // Opens the logs before writers have to wait.
            topic.touch()
            cores += topic.present
        }
        catalog = state.catalog
        // Writes the markers that a full disk has left owing.
        try store.reserve.spend(.all) { () throws(LogStoreError) in
            try store.transactions.between { () throws(LogStoreError) in }
        }
        partitions = try store.transactions.between { () throws(LogStoreError) in
            // With all ends held, no append is in the snapshot without those that returned before it.
            for core in cores { core.log.isEndHeld.store(true, ordering: .sequentiallyConsistent) }
            defer {
                for core in cores {
                    core.log.isEndHeld.store(false, ordering: .sequentiallyConsistent)
                }
            }
            return try cores.map(Partition.init)
        }
    }

    /// Returns when the store has all of the snapshot on disk. From then on no crash makes a closed
    /// segment the active one again, as long as a record follows it.
    func synchronize() throws(LogStoreError) {
        try PartitionCore.synchronize(partitions.map { ($0.core, $0.end.rawValue) })
    }

    /// Why the snapshot is no longer valid: `closed` or `unknownTopic`.
    var ending: LogStoreError? { partitions.lazy.compactMap(\.core.ending).first }
}

extension StoreSnapshot.Partition {
    fileprivate init(_ core: PartitionCore) throws(LogStoreError) {
        self = try core.calling { () throws(LogError) in
            try core.log.withContents { (contents, _) throws(LogError) in
                Self(
                    core: core, start: contents.startOffset, end: contents.endOffset,
                    segments: contents.segments.map { ($0.baseOffset, $0.size) },
                    producerSnapshots: contents.snapshots, epochs: contents.epochs.entries)
            }
        }
    }
}

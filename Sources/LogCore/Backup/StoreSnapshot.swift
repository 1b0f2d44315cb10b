internal import ApusLogEngine
internal import ApusPrimitives

/// How far the files of a store reach at one moment, between two transactions.
///
/// Appends only add to these files. The snapshot is valid as long as retention and compaction do not
/// run, and none of its topics is deleted.
struct StoreSnapshot: Sendable {
    struct Partition: Sendable {
        let core: PartitionCore
        let listing: LogListing
        /// Below the end only if a broker has left a transaction open.
        let stableEnd: Offset

        fileprivate init(_ core: PartitionCore) throws(LogStoreError) {
            self.core = core
            listing = try core.calling { () throws(LogError) in try core.log.listing }
            stableEnd = Offset(try core.stableEnd)
        }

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
    init(of topics: [TopicCore], _ catalog: TopicCatalog, _ gate: TransactionGate)
        throws(LogStoreError)
    {
        var cores: [PartitionCore] = []
        for topic in topics.sorted(by: { $0.name < $1.name }) {
            if let missing = topic.firstMissing { throw missing }
            // Opens the logs before writers have to wait.
            topic.touch()
            cores += topic.present
        }
        self.catalog = catalog
        // Writes the markers that a full disk has left owing.
        try gate.reserve.spend(.all) { () throws(LogStoreError) in
            try gate.between { () throws(LogStoreError) in }
        }
        partitions = try gate.between { () throws(LogStoreError) in
            // With all ends held, no append is in the snapshot without those that returned before it.
            for core in cores { core.log.holdEnd(true) }
            defer {
                for core in cores {
                    core.log.holdEnd(false)
                }
            }
            return try cores.map(Partition.init)
        }
    }

    /// Returns when the store has all of the snapshot on disk. From then on no crash makes a closed
    /// segment the active one again, as long as a record follows it.
    func synchronize() throws(LogStoreError) {
        try PartitionCore.synchronize(partitions.map { ($0.core, $0.listing.end.rawValue) })
    }

    /// Why the snapshot is no longer valid: `closed` or `unknownTopic`.
    var ending: LogStoreError? { partitions.lazy.compactMap(\.core.ending).first }
}

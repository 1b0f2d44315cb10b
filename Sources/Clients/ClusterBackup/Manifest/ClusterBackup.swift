internal import ApusClient
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Why a backup or a restore cannot go on, and what to do about it.
struct BackupFailure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    static func damaged(_ path: String, _ reason: some CustomStringConvertible) -> BackupFailure {
        BackupFailure("\(path) is damaged: \(reason)")
    }

    /// A batch that cannot be read is damaged, unless its codec is missing.
    static func unreadable(_ path: String, _ error: BatchError) -> BackupFailure {
        error.isLibraryFailure
            ? BackupFailure("\(path) cannot be read: \(error)") : damaged(path, error)
    }

    /// The cluster has lost something that the backup in `path` has.
    static func loss(_ what: String, _ path: String) -> BackupFailure {
        BackupFailure(
            "\(what), so the backup is unchanged. To recover, run apus restore \(path) against an "
                + "empty cluster. To back up this cluster as it is, name a new directory, or add "
                + "--accept-loss once, which keeps a copy of the last backup")
    }
}

/// The manifest of a backup: everything but the records, and which bytes of which files hold those.
///
/// Group offsets are the records of `__consumer_offsets`, which is stored like any other topic. That is
/// how offsets that were committed in a transaction stay together with its records. Share groups
/// have no such offsets, so their start offsets are in the manifest.
package struct ClusterBackup: Sendable {
    static let offsetsTopic = "__consumer_offsets"

    package struct Topic: Sendable {
        package var name: String
        var id: TopicID
        package var partitionCount: Int32
        var replicationFactor: Int16
        /// Those that were set on the topic.
        var settings: [String: String] = [:]
        /// The values of `keptDefaults` that the topic had from its cluster.
        var inherited: [String: String] = [:]
        /// When its records were last copied from the start.
        var copiedSince: Timestamp

        /// The settings that decide which records a topic keeps and accepts. Another cluster's
        /// defaults for these could delete what was just restored.
        static let keptDefaults: Set = [
            "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
            "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes",
            "message.timestamp.type",
        ]

        var partitions: [TopicPartition] {
            (0..<partitionCount).map { TopicPartition(topic: name, partition: PartitionIndex($0)) }
        }

        var isCompacted: Bool { hasPolicy("compact") }

        /// Retention deletes the records whose timestamps are before this; nil if it does not go by time.
        func retentionLimit(at now: Timestamp) -> Timestamp? {
            guard hasPolicy("delete"),
                let retention = value(of: "retention.ms").flatMap({ Int64($0) }),
                retention >= 0
            else { return nil }
            return Timestamp(now.rawValue &- retention)
        }

        private func hasPolicy(_ policy: Substring) -> Bool {
            value(of: "cleanup.policy")?.split { !$0.isLetter }.contains(policy) ?? false
        }

        /// Whether the cluster may have removed a tombstone that the backup has never seen. The deleted
        /// key would come back in a restore.
        ///
        /// - Parameter isAtStart: leaves a tenth of `delete.retention.ms` for the run that begins. Otherwise
        ///   a nightly run would often pass the default of one day while it copies.
        func mayLackTombstones(at now: Timestamp, isAtStart: Bool = false) -> Bool {
            var retention = value(of: "delete.retention.ms").flatMap { Int64($0) } ?? 0
            if isAtStart { retention -= retention / 10 }
            return isCompacted
                && (now < copiedSince || now.rawValue &- copiedSince.rawValue >= retention)
        }

        private func value(of name: String) -> String? { settings[name] ?? inherited[name] }
    }

    /// The files hold the batches from `start` to `end` as the leader sent them, without markers and
    /// aborted transactions.
    struct Partition: Sendable {
        var start = Offset.zero
        var end = Offset.zero
        /// The last batch that was read, stored or not. The next backup expects to find it again.
        var lastBatch: BatchIdentity?
        var files: [RecordFile] = []
        /// For each producer, the offset from which its transactions are after the cut. They are
        /// stored, but only the next backup includes them. `ProducerID.none` stands for all batches
        /// outside transactions.
        var excluded: [ProducerID: Offset] = [:]
        /// The first unfinished record of each share group that has started here, and its progress beyond that.
        var shareStarts: [ExactString: CommittedOffset] = [:]

        func includes(_ batch: RecordBatchHeader) -> Bool {
            let producer = batch.attributes.isTransactional ? batch.producerID : .none
            return excluded[producer].map { batch.baseOffset < $0 } ?? true
        }

        /// Forgets the records before `offset`, which the cluster has deleted.
        mutating func advanceStart(to offset: Offset) {
            start = max(start, offset)
            end = max(end, start)
            files.removeAll { [start] in $0.end <= start }
            if let last = lastBatch, last.offset < start { lastBatch = nil }
        }
    }

    struct BatchIdentity: Sendable, Equatable {
        var offset: Offset
        var checksum: UInt32
    }

    /// Only the first `size` bytes count. An interrupted backup may have appended more.
    struct RecordFile: Sendable {
        var number: UInt32
        var size = 0
        /// CRC-32C of those bytes. A batch's own checksum does not cover its offset.
        var checksum: UInt32 = 0
        /// The offset after its last batch.
        var end = Offset.zero
    }

    /// New with every backup.
    var id = UUID128.zero
    var clusterID: String
    /// Everything that was committed before this time is in the backup.
    package var time = Timestamp.none
    /// The number of the next file.
    var nextFile: UInt32 = 0
    package var settings = ClusterSettings()
    var topics: [Topic] = []
    var partitions: [TopicPartition: Partition] = [:]
    /// Oldest first.
    package var kept: [KeptCopy] = []
    /// The number of the next kept copy. No number is used twice.
    var nextKept: UInt32 = 1

    package var userTopics: [Topic] { topics.filter { $0.name != Self.offsetsTopic } }
    /// Without those that only kept copies list.
    var files: [RecordFile] { partitions.values.flatMap(\.files) }

    /// How many bytes count of each file, by its number, including the files of kept copies.
    var fileSizes: [UInt32: Int] {
        let all = files + kept.flatMap(\.backup.files)
        return Dictionary(all.map { ($0.number, $0.size) }, uniquingKeysWith: max)
    }

    package var byteCount: Int64 { fileSizes.values.reduce(0) { $0 + Int64($1) } }

    /// The size of one topic's files.
    package func byteCount(of topic: Topic) -> Int64 {
        topic.partitions.flatMap { self[$0].files }.reduce(0) { $0 + Int64($1.size) }
    }

    /// The backup without kept copies, and with only the wanted topics. The group offsets stay as long
    /// as any topic does.
    func keepingTopics(where isWanted: (Topic) -> Bool) -> ClusterBackup {
        var part = ClusterBackup(id: id, clusterID: clusterID, time: time, settings: settings)
        part.topics = userTopics.filter(isWanted)
        if !part.topics.isEmpty { part.topics += topics.filter { $0.name == Self.offsetsTopic } }
        for partition in part.topics.flatMap(\.partitions) { part[partition] = self[partition] }
        return part
    }

    /// Forgets how far groups of both kinds have come.
    mutating func removeOffsets() {
        topics = userTopics
        for partition in partitions.keys { self[partition].shareStarts = [:] }
    }

    /// The backup with another name for its only topic. nil leaves it as it is.
    func renamingTopic(to name: String?) -> ClusterBackup {
        guard let name, let index = topics.firstIndex(where: { $0.name != Self.offsetsTopic })
        else { return self }
        var renamed = self
        renamed.topics[index].name = name
        for (old, new) in zip(topics[index].partitions, renamed.topics[index].partitions) {
            renamed.partitions[old] = nil
            renamed[new] = self[old]
        }
        return renamed
    }

    subscript(partition: TopicPartition) -> Partition {
        get { partitions[partition] ?? Partition() }
        set { partitions[partition] = newValue }
    }
}

/// A record of `__consumer_offsets` that sets or deletes a group's offset.
struct OffsetCommitRecord {
    let group: String
    let partition: TopicPartition
    /// nil if the offset is deleted.
    let value: OffsetCommitValue?

    /// nil for the topic's other records.
    init?(_ record: Record) throws {
        // Keys of types 0 and 1 are offsets. The values of other types need not be readable.
        guard let key = record.key, key.count >= 2, key.load(at: 0, as: UInt16.self) <= 1,
            case .offsetCommit(let name, let value)? = try GroupRecord(
                key: key, value: record.value)
        else { return nil }
        group = name.group
        partition = TopicPartition(topic: name.topic, partition: PartitionIndex(name.partition))
        self.value = value
    }
}

internal import ApusLogEngine
package import ApusPrimitives
package import LogCore

/// A topic made up from a seed, with a plain model of what readers must find in it.
///
/// The shapes include:
/// - batches of one record and of thousands, in each codec;
/// - batches whose head, middle or tail is compacted, empty batches, and gaps between batches;
/// - committed, aborted, interleaved and open transactions, and markers at the end;
/// - a start inside a batch, or at the end;
/// - quiet partitions, added partitions, and a topic that was deleted and created again.
///
/// `write` leaves a closed store, which a `LogStore`, a `ReadOnlyStore` or a broker can open.
package struct LogShape: Sendable {
    package static let topic = "shaped"
    /// The keys that records have.
    package static let keys = ["ann", "bob", "cy", "di", "ed"]

    package let seed: UInt64
    /// They keep every record, so nothing changes the shape by itself unless it is compacted.
    package let settings: TopicSettings
    package let partitions: [PartitionShape]
    private let initialPartitions: Int
    private let hasPredecessor: Bool

    /// Every fifth seed has a batch of thousands of records.
    package init(seed: UInt64) throws {
        var dice = Dice(seed: seed)
        let largeBatch = seed % 5 == 4 ? 2000 + dice.below(1000) : nil
        let isCompacted = !dice.oneIn(3)
        var settings = TopicSettings()
        settings.cleanup = isCompacted ? .compactAndDelete : .delete
        settings.segmentBytes = largeBatch == nil ? dice.pick([2048, 2048, 1 << 20]) : 1 << 20
        settings.compression = dice.pick(TopicSettings.Compression.allCases)
        settings.indexesKeys = dice.oneIn(2)
        let count = 1 + dice.below(largeBatch == nil ? 3 : 2)
        self.seed = seed
        self.settings = settings
        initialPartitions = 1 + dice.below(count)
        hasPredecessor = dice.oneIn(3)
        partitions = try (0..<count).map { index in
            try PartitionShape(
                index: index, isCompacted: isCompacted, largeBatch: index == 0 ? largeBatch : nil,
                &dice)
        }
    }

    /// The timestamp of the record or marker at `offset`, in November 2023.
    package static func timestamp(of offset: Int64) -> Int64 { 1_699_000_000_000 + 10 * offset }

    /// Adds the topic to the store at `path`, which is created if it is missing.
    package func write(to path: String, world: World) throws {
        var options = LogStore.Options()
        options.housekeepingInterval = nil
        let store = try LogStore.open(path, options: options, world: world)
        if hasPredecessor {
            let predecessor = try store.createTopic(Self.topic, settings: settings)
            for key in Self.keys { try predecessor.append("deleted", key: RecordBytes(key)) }
            try store.cursor(named: "predecessor").reset(to: .latest, in: predecessor)
            try store.deleteTopic(Self.topic)
        }
        try store.createTopic(Self.topic, partitions: initialPartitions, settings: settings)
            .addPartitions(upTo: partitions.count, movingKeys: true)
        try store.close()

        var configuration = LogConfiguration()
        configuration.segmentBytes = settings.segmentBytes
        if settings.cleanup != .delete { configuration.cleanup = .compact }
        let directory = try LogDirectory.open(
            path, world: world, configuration: { _ in configuration })
        for log in directory.logs where log.topicPartition.topic == Self.topic {
            let partition = partitions[Int(log.topicPartition.partition.rawValue)]
            for batch in partition.batches { try log.appendAsFollower(batch) }
            try log.advanceLogStart(to: Offset(partition.model.start))
        }
        try directory.close()
    }
}

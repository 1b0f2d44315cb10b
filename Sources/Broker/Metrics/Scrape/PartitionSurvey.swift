internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication

/// The status of every partition of this broker, read one after another.
///
/// Blocks: a log that nobody has used since a clean stop is opened.
struct PartitionSurvey: Sendable {
    struct Row: Sendable {
        let topic: String
        let image: PartitionImage
        let extent: LogExtent
        let highWatermark: Offset
        let spareInSync: Int
        let producers: ProducerSummary?

        var index: Int32 { image.index.rawValue }
    }

    struct Topic: Sendable {
        let name: String
        let partitionCount: Int
        var traffic = Traffic()
    }

    /// By topic and partition; those that cannot be read are left out.
    private(set) var rows: [Row] = []
    /// By name.
    private(set) var topics: [Topic] = []
    /// Partitions of the cluster.
    private(set) var partitionCount = 0
    /// Replicas that this broker is to have.
    private(set) var replicaCount = 0
    private(set) var leaderCount = 0
    private(set) var underReplicated = 0
    /// Led here, and getting other replicas.
    private(set) var reassigning = 0
    private(set) var underMinimum = 0
    /// Replicas of this broker that cannot be used: their directory is offline, or they are
    /// damaged.
    private(set) var offlineReplicas = 0
    /// Partitions without a leader that could serve them.
    private(set) var leaderless = 0
    /// High watermarks by topic and partition, of the partitions in `rows`.
    private var marks: [ExactString: [Int32: Offset]] = [:]
    /// Of the partitions in `rows` that have any.
    private var gaps: [TopicPartition: OffsetGaps] = [:]

    init(_ view: ClusterView, node: BrokerID) {
        for topic in view.image.topicsByName {
            let held = view.partitions(of: topic.name)
            var entry = Topic(name: topic.name, partitionCount: topic.partitions.count)
            for (position, image) in topic.partitions.enumerated() {
                let partition = position < held.count ? held[position] : nil
                if let meter = partition?.meter { entry.traffic.add(meter) }
                count(image, of: topic.name, partition, node)
            }
            topics.append(entry)
        }
    }

    func highWatermark(_ partition: TopicPartition) -> Offset? {
        marks[partition.topic]?[partition.partition.rawValue]
    }

    func gaps(of partition: TopicPartition) -> OffsetGaps { gaps[partition] ?? .none }

    private mutating func count(
        _ image: PartitionImage, of topic: String, _ partition: Partition?, _ node: BrokerID
    ) {
        partitionCount += 1
        let isLeader = image.leader == node
        if isLeader { leaderCount += 1 }
        // Those that are being added are not missed yet.
        let expected = image.replicas.count - image.addingReplicas.count
        if isLeader, image.isr.count < expected { underReplicated += 1 }
        if isLeader, image.isBeingReassigned { reassigning += 1 }
        var canServe = true
        if image.replicas.contains(node) {
            replicaCount += 1
            canServe = addRow(partition, of: topic, image, isLeader: isLeader)
            if !canServe { offlineReplicas += 1 }
        }
        if image.leader == .none || isLeader && !canServe { leaderless += 1 }
    }

    /// Returns whether the replica can be used.
    private mutating func addRow(
        _ partition: Partition?, of topic: String, _ image: PartitionImage, isLeader: Bool
    ) -> Bool {
        guard let partition else { return false }
        do throws(LogError) {
            let status = try partition.status()
            if isLeader, status.spareInSync < 0 { underMinimum += 1 }
            rows.append(
                Row(
                    topic: topic, image: image, extent: status.extent,
                    highWatermark: status.highWatermark, spareInSync: status.spareInSync,
                    producers: status.producers))
            marks[topic, default: [:]][image.index.rawValue] = status.highWatermark
            if OffsetGaps.mayExist(below: status.highWatermark) {
                gaps[partition.id] = partition.offsetGaps
            }
            return true
        } catch .closed {
            // Deleted meanwhile.
            return true
        } catch {
            return false
        }
    }
}

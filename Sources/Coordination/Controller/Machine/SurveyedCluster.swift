internal import ApusBalancing
internal import ApusMetadata
internal import ApusPrimitives

/// The metadata together with what the brokers report of their disks: what one round of the `Balancer` sees.
struct SurveyedCluster {
    /// Percentage points below the limit: to which a full disk is relieved, and to which another may be filled.
    /// The gap between them keeps a disk that was relieved from being filled again.
    static let (reliefMargin, fillMargin) = (5, 10)

    let image: MetadataImage
    /// The brokers that have replicas, by ascending id.
    let holders: [BrokerID]
    let reassigning: [TopicPartition: PartitionImage]
    private let disks: [BrokerID: [DiskReport]]
    /// Of each partition's largest replica.
    private let sizes: [TopicPartition: Int64]

    init(_ image: MetadataImage, disks: [BrokerID: [DiskReport]]) {
        (self.image, self.disks) = (image, disks)
        var (holders, reassigning) = (Set<BrokerID>(), [TopicPartition: PartitionImage]())
        for topic in image.topics.values {
            for partition in topic.partitions {
                holders.formUnion(partition.replicas)
                guard partition.isBeingReassigned else { continue }
                reassigning[TopicPartition(topic: topic.name, partition: partition.index)] =
                    partition
            }
        }
        (self.holders, self.reassigning) = (holders.sorted(), reassigning)
        sizes = disks.values.joined().reduce(into: [:]) {
            $0.merge($1.sizes, uniquingKeysWith: max)
        }
    }

    /// How many more moves may start. A reassignment without a leader copies nothing, so it does not count.
    func freeSlots(
        _ settings: BalanceSettings, counting isCounted: (PartitionImage) -> Bool = { _ in true }
    ) -> Int {
        max(settings.maxMoves - reassigning.values.count { $0.leader != .none && isCounted($0) }, 0)
    }

    /// The cluster as it will be when the reassignments under way have ended.
    ///
    /// - Parameter restrict: says of each partition whether and where it may move.
    func layout(
        leaving: Set<BrokerID>, diskPercent: Int,
        restrict: (TopicPartition, PartitionImage, inout ClusterLayout.Partition) -> Void
    ) -> ClusterLayout {
        let topics = image.topicsByName.map { topic in
            let partitions = topic.partitions.map { image in
                let id = TopicPartition(topic: topic.name, partition: image.index)
                var partition = ClusterLayout.Partition(
                    image.index, replicas: image.targetReplicas, bytes: sizes[id] ?? 0)
                restrict(id, image, &partition)
                return partition
            }
            return ClusterLayout.Topic(topic.name, partitions: partitions)
        }
        let brokers = Set(holders).union(image.brokers.keys).sorted().map { id in
            let known = image.broker(id)
            let isOpen = known.map { $0.isActive && !image.isCordoned($0) } ?? false
            var broker = ClusterLayout.Broker(
                id, rack: known?.rack,
                state: leaving.contains(id) ? .leaving : isOpen ? .open : .closed)
            addDisks(to: &broker, diskPercent: diskPercent)
            return broker
        }
        return ClusterLayout(brokers: brokers, topics: topics)
    }

    /// The broker chooses a new replica's directory, so its fullest disk sets the limits.
    private func addDisks(to broker: inout ClusterLayout.Broker, diskPercent: Int) {
        guard let reports = disks[broker.id] else { return }
        var incoming: Int64 = 0
        for (id, partition) in reassigning where partition.addingReplicas.contains(broker.id) {
            let copied = reports.compactMap { $0.sizes[id] }.max() ?? 0
            incoming = min(incoming + (sizes[id] ?? 0) - copied, 1 << 61)
        }
        for disk in reports {
            guard let room = disk.bytes(untilPercent: diskPercent),
                let spare = disk.bytes(untilPercent: diskPercent - Self.fillMargin),
                let relieved = disk.bytes(untilPercent: diskPercent - Self.reliefMargin)
            else { continue }
            broker.freeBytes = min(broker.freeBytes, room - incoming)
            broker.spareBytes = min(broker.spareBytes, spare - incoming)
            if room < 0 {
                broker.fullDisks.append(
                    .init(excessBytes: -relieved, partitions: Set(disk.sizes.keys)))
            }
        }
    }
}

extension PartitionImage {
    /// The replicas that it has when its reassignment, if any, has ended.
    var targetReplicas: [BrokerID] { replicas.filter { !removingReplicas.contains($0) } }
}

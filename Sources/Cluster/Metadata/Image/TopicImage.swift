package import ApusPrimitives
package import ApusWireProtocol

/// A topic and its partitions, as of one image.
package struct TopicImage: Equatable, Sendable {
    package let id: TopicID
    package let name: String
    /// Ascending by index. Without gaps in any log a controller writes, but while a log is being
    /// read the records of a topic may come in any order.
    package private(set) var partitions: [PartitionImage] = []
    /// nil unless the topic is tiered.
    package internal(set) var archive: TopicArchive?
    /// It has the minimum of `ReplicationDefaults`, which is not among its own settings.
    package internal(set) var hasImpliedMinimum = false

    package func has(_ index: PartitionIndex) -> Bool { position(of: index) != nil }

    package subscript(index: PartitionIndex) -> PartitionImage? {
        position(of: index).map { partitions[$0] }
    }

    /// nil where there is no such partition; `BrokerID.none` where nobody leads it.
    package func leader(of index: PartitionIndex) -> BrokerID? {
        position(of: index).map { partitions[$0].leader }
    }

    /// Changes a partition in place; false when there is none of that index.
    package mutating func update<Failure: Error>(
        _ index: PartitionIndex, _ body: (inout PartitionImage) throws(Failure) -> Void
    ) throws(Failure) -> Bool {
        guard let position = position(of: index) else { return false }
        try body(&partitions[position])
        return true
    }

    /// Adds a partition, or replaces the one of that index.
    package mutating func set(_ partition: PartitionImage) {
        if let last = partitions.last, last.index >= partition.index {
            if let position = position(of: partition.index) {
                partitions[position] = partition
            } else {
                let position =
                    partitions.firstIndex { $0.index > partition.index } ?? partitions.count
                partitions.insert(partition, at: position)
            }
        } else {
            partitions.append(partition)
        }
    }

    mutating func clearEligibleLeaders() {
        for position in partitions.indices {
            partitions[position].eligibleLeaderReplicas = []
            partitions[position].lastKnownEligibleLeaderReplicas = []
        }
    }

    /// Its place among `partitions`; nil where there is no such partition.
    package func position(of index: PartitionIndex) -> Int? {
        let guess = Int(index.rawValue)
        if partitions.indices.contains(guess), partitions[guess].index == index { return guess }
        // Without gaps there is no other place, and one request may name a million that do not exist.
        if partitions.last?.index.rawValue == Int32(clamping: partitions.count - 1) { return nil }
        return partitions.firstIndex { $0.index == index }
    }
}

/// Whether a partition's leader may lack committed records, and has not dealt with that yet.
package enum LeaderRecoveryState: Int8, Sendable {
    case recovered = 0
    case recovering = 1
}

/// One partition, as of one image: where it lies, who leads it, who is in sync.
package struct PartitionImage: Equatable, Sendable {
    package let index: PartitionIndex
    /// In assignment order: the first is the preferred leader.
    package var replicas: [BrokerID]
    /// The log directory of each replica, in the order of `replicas`.
    package var directories: [UUID128]
    /// The in-sync set. Empty only where the cluster has eligible leader replicas, and the partition no leader.
    package var isr: [BrokerID]
    package var removingReplicas: [BrokerID]
    package var addingReplicas: [BrokerID]
    /// `BrokerID.none` while no replica may lead.
    package var leader: BrokerID
    package var leaderRecoveryState: LeaderRecoveryState
    /// Nobody has chosen the number of replicas, and it is below that of `ReplicationDefaults`.
    package var grows = false
    package var recoveryDetails = RecoveryDetails()
    package var leaderEpoch: LeaderEpoch
    package var partitionEpoch: PartitionEpoch
    /// KIP-966: replicas out of sync that still have everything up to the high watermark.
    package var eligibleLeaderReplicas: [BrokerID]
    /// Replicas that would be eligible had they not restarted uncleanly. While nobody leads, the last leader comes first.
    package var lastKnownEligibleLeaderReplicas: [BrokerID]

    /// The log directory of the broker's replica; nil where it has none.
    package func directory(on broker: BrokerID) -> UUID128? {
        replicas.firstIndex(of: broker).map { directories[$0] }
    }
}

/// The ids that stand for something else than a directory (KIP-858).
package enum DirectoryID {
    /// A replica from before directories were recorded, or on a broker that names none.
    package static let migrating = UUID128(high: 0, low: 0)
    /// The broker has yet to choose a directory.
    package static let unassigned = UUID128(high: 0, low: 1)
    /// The directory is offline, which one is not known.
    package static let lost = UUID128(high: 0, low: 2)

    /// The first hundred ids never name a directory.
    package static func isReserved(_ id: UUID128) -> Bool { id.high == 0 && id.low < 100 }
}

package import ApusPrimitives

/// The reassignments that bring a layout to its goals. The goals, most important first:
///
/// 1. Every partition has its number of replicas, and none on a broker that is leaving.
/// 2. A partition's replicas are in as many racks as possible.
/// 3. Full disks are relieved.
/// 4. Each topic's replicas are spread evenly over the open brokers.
/// 5. The brokers' bytes are within a tolerance of their mean.
/// 6. The brokers have equally many replicas, as far as moving small ones achieves that.
/// 7. Each topic's leaders are spread evenly, and then all leaders. This copies nothing.
///
/// A move is made only if it brings a goal closer and no earlier one further away. So planning ends, and the
/// plan for its result is empty. It is greedy: the bytes that it moves are few, not provably the fewest.
package struct BalancePlan: Sendable {
    package enum Reason: Equatable, Sendable {
        case replicaCount
        case replaces(BrokerID)
        case rack
        case fullDisk(BrokerID)
        case topicSpread
        case bytes
        case brokerReplicaCounts
        case leaders
    }

    package struct Move: Equatable, Sendable {
        package let partition: TopicPartition
        package let current: [BrokerID]
        package let target: [BrokerID]
        /// Of one replica.
        package let bytes: Int64
        /// The most important one, if there are several.
        package let reason: Reason

        /// The brokers that have to copy the partition.
        package var added: [BrokerID] { target.filter { !current.contains($0) } }
        package var removed: [BrokerID] { current.filter { !target.contains($0) } }
    }

    package enum Goals: Sendable {
        /// Only the first.
        case replicas
        /// All, with this fraction of the mean as the tolerance for bytes.
        case all(tolerance: Double)
    }

    /// The tolerance that evening out aims for.
    package static let tolerance = 0.05

    /// Urgent ones first. At most one for a partition.
    package let moves: [Move]
    /// Partitions for whose replicas there are too few brokers with room. They stay as they are.
    package let unplaced: [TopicPartition]

    package init(_ layout: ClusterLayout, _ goals: Goals = .all(tolerance: tolerance)) {
        var placement = Placement(layout)
        unplaced = placement.restoreReplicas()
        if case .all(let tolerance) = goals {
            placement.separateRacks()
            placement.relieveDisks()
            placement.evenReplicas(tolerance: tolerance)
            placement.evenLeaders()
        }
        moves = placement.moves
    }
}

extension BalancePlan.Reason: CustomStringConvertible {
    /// Completes "the partition moves …".
    package var description: String {
        switch self {
        case .replicaCount: "to change its replication factor"
        case .replaces(let broker): "to replace broker \(broker)"
        case .rack: "to be in more racks"
        case .fullDisk(let broker): "because a disk of broker \(broker) is nearly full"
        case .topicSpread: "to spread its topic evenly"
        case .bytes: "to even out the brokers' bytes"
        case .brokerReplicaCounts: "to even out the brokers' replica counts"
        case .leaders: "to even out leaders"
        }
    }
}

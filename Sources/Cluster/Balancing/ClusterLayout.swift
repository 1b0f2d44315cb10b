package import ApusPrimitives

/// Where a cluster's replicas are, and what may change.
package struct ClusterLayout: Sendable {
    package struct Broker: Sendable {
        package enum State: Sendable {
            /// It may gain and lose replicas.
            case open
            /// It keeps its replicas and gets no more: it is cordoned, or down for now.
            case closed
            /// All of its replicas move elsewhere.
            case leaving
        }

        package let id: BrokerID
        package var rack: String?
        package var state: State
        /// What its disks can take before they count as full. Limits the moves that restore a partition's replicas.
        package var freeBytes = Int64.max
        /// Limits all other moves to it.
        package var spareBytes = Int64.max
        package var fullDisks: [FullDisk] = []

        package init(_ id: BrokerID, rack: String? = nil, state: State = .open) {
            (self.id, self.rack, self.state) = (id, rack, state)
        }
    }

    package struct FullDisk: Sendable {
        /// How much has to leave it.
        package let excessBytes: Int64
        package let partitions: Set<TopicPartition>

        package init(excessBytes: Int64, partitions: Set<TopicPartition>) {
            (self.excessBytes, self.partitions) = (excessBytes, partitions)
        }
    }

    package struct Partition: Sendable {
        package let index: PartitionIndex
        /// The first is the preferred leader. During a reassignment, those that it will have.
        package var replicas: [BrokerID]
        /// Of one replica.
        package var bytes: Int64
        /// How many replicas it is to have.
        package var replicaCount: Int
        /// If false, it only counts towards its brokers' load.
        package var isMovable = true
        /// Brokers that get it only if it lacks a replica.
        package var avoided: [BrokerID] = []

        package init(_ index: PartitionIndex, replicas: [BrokerID], bytes: Int64 = 0) {
            (self.index, self.replicas, self.bytes) = (index, replicas, bytes)
            replicaCount = replicas.count
        }
    }

    package struct Topic: Sendable {
        package let name: String
        package var partitions: [Partition]

        package init(_ name: String, partitions: [Partition]) {
            (self.name, self.partitions) = (name, partitions)
        }
    }

    /// A broker that has replicas and is not listed counts as leaving.
    package var brokers: [Broker]
    package var topics: [Topic]

    package init(brokers: [Broker], topics: [Topic]) {
        (self.brokers, self.topics) = (brokers, topics)
    }
}

internal import ApusPrimitives
internal import ApusWireProtocol

extension KafkaAdmin {
    /// A cluster at one moment.
    public struct ClusterInfo: Sendable {
        /// nil if the cluster is too old to have one.
        public let id: String?
        /// The brokers that are up, in the order of their ids.
        public let brokers: [BrokerInfo]

        init(_ response: MetadataResponse) {
            id = response.clusterId
            brokers = response.brokers.map {
                BrokerInfo(id: $0.nodeId, host: $0.host, port: Int($0.port), rack: $0.rack)
            }.sorted { $0.id < $1.id }
        }
    }

    /// A broker, with the address that it advertises.
    public struct BrokerInfo: Sendable, Hashable {
        /// Its `node.id`.
        public let id: Int32
        /// Its host name or address.
        public let host: String
        /// Its port.
        public let port: Int
        /// Its `broker.rack`, if it has one.
        public let rack: String?
    }

    /// A topic at one moment.
    public struct TopicInfo: Sendable, Hashable {
        /// Its name.
        public let name: String
        /// A topic that is created again gets a new id. nil if the cluster is too old to have ids.
        public let id: String?
        /// Whether it is one of the cluster's own, such as `__consumer_offsets`.
        public let isInternal: Bool
        /// In the order of their numbers.
        public let partitions: [PartitionInfo]

        init(_ topic: ClusterMetadata.Topic) {
            (name, isInternal) = (topic.name, topic.isInternal)
            id = topic.id == .zero ? nil : topic.id.description
            partitions = topic.partitions.map {
                PartitionInfo(
                    partition: $0.index.rawValue, leader: $0.leader?.rawValue,
                    replicas: $0.replicas.map(\.rawValue), inSyncReplicas: $0.inSync.map(\.rawValue)
                )
            }
        }
    }

    /// The brokers of one partition.
    public struct PartitionInfo: Sendable, Hashable {
        /// The partition's number.
        public let partition: Int32
        /// nil while it has no leader.
        public let leader: Int32?
        /// The brokers that hold it, the preferred leader first.
        public let replicas: [Int32]
        /// The replicas that keep up with the leader.
        public let inSyncReplicas: [Int32]
    }

    /// A consumer group, a share group or a streams group at one moment.
    public struct GroupInfo: Sendable, Hashable {
        /// Its id.
        public let id: String
        /// As Kafka names it, such as `Stable` or `Empty`.
        public let state: String
        /// `classic`, `consumer` for KIP-848, `share`, or `streams` for KIP-1071.
        public let groupProtocol: String
        /// The assignor in use. Empty while there is none.
        public let assignor: String
        /// In the order of their ids.
        public let members: [MemberInfo]

        init(_ group: GroupDescription) {
            (id, state, assignor) = (group.id, group.state, group.assignor)
            groupProtocol = group.kind.rawValue
            members = group.members.map {
                MemberInfo(
                    id: $0.id, instanceID: $0.instanceID, clientID: $0.clientID, host: $0.host,
                    assignment: ($0.assignment ?? []).map { KafkaPartition($0) })
            }
        }
    }

    /// A member of a group.
    public struct MemberInfo: Sendable, Hashable {
        /// Its member id.
        public let id: String
        /// The `group.instance.id` of a static member.
        public let instanceID: String?
        /// Its `client.id`.
        public let clientID: String
        /// The address from which it connects.
        public let host: String
        /// The partitions that it reads, in order.
        public let assignment: [KafkaPartition]
    }
}

internal import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// What a cluster told about its brokers and topics at one moment.
package struct ClusterMetadata: Sendable {
    package struct Broker: Sendable {
        package let id: BrokerID
        /// Host and port as the broker advertises them.
        package let address: String
        package let rack: String?
    }

    /// nil where the cluster is too old to have one.
    package let clusterID: String?
    /// Whom to send changes to; in a KRaft cluster any broker, which passes them on.
    package let controller: BrokerID?
    /// In the order of their ids.
    package let brokers: [Broker]
    /// In the order of their names.
    package let topics: [Topic]
    /// Why topics that were asked for by name are not among them.
    let refusals: [ExactString: ClientError]

    /// A topic that was asked for by name; throws why it is not there.
    package func topic(_ name: String) throws -> Topic {
        if let topic = topics.first(where: { $0.name.exact == name.exact }) { return topic }
        throw refusals[name] ?? .missing(.topic(name))
    }

    package struct Topic: Sendable, Equatable {
        package let name: String
        /// Zero where the cluster is too old to give topics ids.
        package let id: TopicID
        package let isInternal: Bool
        /// In the order of their numbers.
        package let partitions: [Partition]

        package var partitionIDs: [TopicPartition] {
            partitions.map { TopicPartition(topic: name, partition: $0.index) }
        }
    }

    package struct Partition: Sendable, Equatable {
        package let index: PartitionIndex
        /// nil while there is none.
        package let leader: BrokerID?
        package let replicas: [BrokerID]
        package let inSync: [BrokerID]
        package var leaderEpoch = LeaderEpoch.none
    }
}

extension ClusterMetadata {
    init(_ response: MetadataResponse) {
        clusterID = response.clusterId
        controller = response.controllerId < 0 ? nil : BrokerID(response.controllerId)
        brokers = response.brokers.map { broker in
            Broker(
                id: BrokerID(broker.nodeId), address: broker.endpoint.description,
                rack: broker.rack)
        }.sorted { $0.id < $1.id }
        topics = response.topics.compactMap { topic in
            topic.errorCode == 0 ? topic.name.map { Topic(topic, name: $0) } : nil
        }.sorted { $0.name < $1.name }
        refusals = response.refusals
    }
}

extension ClusterMetadata.Topic {
    fileprivate init(_ topic: MetadataResponse.MetadataResponseTopic, name: String) {
        self.name = name
        id = topic.topicId
        isInternal = topic.isInternal
        partitions = topic.partitions.map { partition in
            ClusterMetadata.Partition(
                index: PartitionIndex(partition.partitionIndex),
                leader: partition.leaderId < 0 ? nil : BrokerID(partition.leaderId),
                replicas: partition.replicaNodes.map { BrokerID($0) },
                inSync: partition.isrNodes.map { BrokerID($0) },
                leaderEpoch: LeaderEpoch(partition.leaderEpoch))
        }.sorted { $0.index < $1.index }
    }
}

extension MetadataResponse {
    /// Throws unless each topic's partitions are numbered from 0 without a gap or a repetition, so
    /// that a partition's number is its position.
    func checkPartitions(from address: String) throws {
        for topic in topics where topic.errorCode == 0 {
            let numbers = topic.partitions.map { Int($0.partitionIndex) }.sorted()
            if numbers.elementsEqual(numbers.indices) { continue }
            // Retriable: a broker that is catching up may know only some of them.
            throw ClientError.refused(
                .leaderNotAvailable, "\(ClientError.Subject.topic(topic.name ?? ""))",
                reason: "\(address) lists its partitions with gaps or repetitions")
        }
    }

    var lacksTopics: Bool {
        topics.isEmpty
            || topics.contains { $0.errorCode == ErrorCode.unknownTopicOrPartition.rawValue }
    }

    fileprivate var refusals: [ExactString: ClientError] {
        var refusals: [ExactString: ClientError] = [:]
        for topic in topics {
            guard let name = topic.name,
                let error = ClientError(topic: name, topic.errorCode)
            else { continue }
            refusals[name] = error
        }
        return refusals
    }
}

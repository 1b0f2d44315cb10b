internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension AssignReplicasToDirsRequest {
    /// Replicas in one request, as many as Kafka's brokers send. Kafka's controllers refuse a request
    /// that leads to more than 10,000 records.
    private static let replicaLimit = 2250

    /// A request for the first replicas, as many as may be sent at once, and one for the rest, if any.
    package func split() -> (first: Self, rest: Self?) {
        var (first, rest) = (self, self)
        (first.directories, rest.directories) = ([], [])
        var room = Self.replicaLimit
        for directory in directories {
            for topic in directory.topics {
                let count = min(room, topic.partitions.count)
                first.append(topic.partitions.prefix(count), of: topic.topicId, in: directory.id)
                rest.append(topic.partitions.dropFirst(count), of: topic.topicId, in: directory.id)
                room -= count
            }
        }
        return (first, rest.directories.isEmpty ? nil : rest)
    }

    private mutating func append(
        _ partitions: ArraySlice<PartitionData>, of topicID: TopicID, in directoryID: UUID128
    ) {
        if partitions.isEmpty { return }
        if directories.last?.id != directoryID {
            directories.append(.with { $0.id = directoryID })
        }
        var topic = TopicData()
        (topic.topicId, topic.partitions) = (topicID, Array(partitions))
        directories[directories.count - 1].topics.append(topic)
    }
}

extension AssignReplicasToDirsRequest {
    /// Tells where replicas of a broker lie.
    package init(_ places: ReplicaPlaces, of broker: BrokerID, _ epoch: BrokerEpoch) {
        self.init()
        (brokerId, brokerEpoch) = (broker.rawValue, epoch.rawValue)
        directories = places.sorted { $0.key < $1.key }.map { id, replicas in
            var directory = DirectoryData()
            directory.id = id
            for (topic, index) in replicas {
                if directory.topics.last?.topicId != topic {
                    directory.topics.append(.with { $0.topicId = topic })
                }
                var partition = PartitionData()
                partition.partitionIndex = index.rawValue
                directory.topics[directory.topics.count - 1].partitions.append(partition)
            }
            return directory
        }
    }
}

package import ApusPrimitives

/// Where a replica's log ends. The greater of two has the higher rank, or else the higher offset.
package struct ReplicaLogEnd: Comparable, Sendable {
    /// The later of the last record's leader epoch and the one that the replica has noted; `.none` without either.
    package let rank: LeaderEpoch
    package let offset: Offset

    package init(rank: LeaderEpoch, offset: Offset) {
        (self.rank, self.offset) = (rank, offset)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.rank, left.offset) < (right.rank, right.offset)
    }

    /// The replica with the greatest end, the first of equals. One whose end is unknown is chosen only
    /// if no end is known.
    package static func best(of replicas: [BrokerID], _ ends: [BrokerID: Self]) -> BrokerID? {
        let greatest = replicas.compactMap { ends[$0] }.max()
        return replicas.first { ends[$0] == greatest }
    }
}

extension ListOffsetsRequest {
    /// With this `replicaId` any replica responds from its own log, whether it leads or not.
    package static var debuggingReplicaID: Int32 { -2 }
}

/// Asks one broker where its logs of leaderless partitions end. Performs no I/O: send `nextRequest`
/// and pass the response to `receive`, until there is no next request.
///
/// The first ListOffsets asks for the latest offset. Apus responds with the log's rank.
/// Kafka responds with the partition's current epoch, in which nobody has written. A second request
/// then asks for the record with the largest timestamp, and its epoch stands in for the last one.
package struct LogEndQuery: Sendable {
    private static let (latest, largestTimestamp): (Int64, Int64) = (-1, -3)
    /// Partitions in one request.
    private static let requestLimit = 1000

    /// Partitions for which the broker responded with an error are missing.
    package private(set) var ends: [TopicPartition: ReplicaLogEnd] = [:]
    /// Of the replicas that have kept on disk every record that they ever confirmed.
    package private(set) var syncedHighWatermarks: [TopicPartition: Offset] = [:]
    private let epochs: [TopicPartition: LeaderEpoch]
    private var unasked: ArraySlice<TopicPartition>
    /// End offsets whose last epoch takes the second request.
    private var withoutEpoch: [TopicPartition: Offset] = [:]

    /// - Parameter epochs: the current leader epoch of each partition. A broker that does not know it
    ///   yet could still append, so it responds with an error.
    package init(_ epochs: [TopicPartition: LeaderEpoch]) {
        self.epochs = epochs
        unasked = epochs.keys.sorted()[...]
    }

    package var nextRequest: ListOffsetsRequest? {
        var request = ListOffsetsRequest()
        request.replicaId = ListOffsetsRequest.debuggingReplicaID
        for id in nextPartitions {
            if request.topics.last?.name != id.topic {
                var topic = ListOffsetsRequest.ListOffsetsTopic()
                topic.name = id.topic
                request.topics.append(topic)
            }
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            partition.partitionIndex = id.partition.rawValue
            partition.currentLeaderEpoch = (epochs[id] ?? .none).rawValue
            partition.timestamp = withoutEpoch.isEmpty ? Self.latest : Self.largestTimestamp
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        return request.topics.isEmpty ? nil : request
    }

    private var nextPartitions: [TopicPartition] {
        withoutEpoch.isEmpty ? Array(unasked.prefix(Self.requestLimit)) : withoutEpoch.keys.sorted()
    }

    package mutating func receive(_ response: ListOffsetsResponse) {
        let (asked, offsets) = (Set(nextPartitions), withoutEpoch)
        if offsets.isEmpty { unasked = unasked.dropFirst(asked.count) }
        withoutEpoch = [:]
        for topic in response.topics {
            for result in topic.partitions where result.errorCode == 0 {
                let index = PartitionIndex(result.partitionIndex)
                let id = TopicPartition(topic: topic.name, partition: index)
                guard asked.contains(id) else { continue }
                let (epoch, end) = (LeaderEpoch(result.leaderEpoch), Offset(result.offset))
                syncedHighWatermarks[id] = result.syncedHighWatermark
                if let offset = offsets[id] {
                    ends[id] = ReplicaLogEnd(rank: epoch, offset: offset)
                } else if end == .zero {
                    ends[id] = ReplicaLogEnd(rank: .none, offset: end)
                } else if end > .zero, epoch == epochs[id] {
                    withoutEpoch[id] = end
                } else if end > .zero {
                    ends[id] = ReplicaLogEnd(rank: epoch, offset: end)
                }
            }
        }
    }
}

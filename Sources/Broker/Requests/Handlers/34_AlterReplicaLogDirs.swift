internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// AlterReplicaLogDirs, versions 0 to 2 (KIP-113): moves replicas between this broker's log directories.
/// Answered when the move is noted on disk; DescribeLogDirs shows how far it is. Named with the directory that it is in,
/// a replica stays there.
///
/// A replica that is not here yet is REPLICA_NOT_AVAILABLE: no directory is remembered for later.
struct AlterReplicaLogDirsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let moves: ReplicaMoves

    func handle(_ request: AlterReplicaLogDirsRequest, _ call: Call<AlterReplicaLogDirsResponse>) {
        var response = AlterReplicaLogDirsResponse()
        var named = NamedOnce<TopicPartition>()
        for directory in request.dirs {
            response.results += directory.topics.messages { result, topic in
                result.topicName = topic.name
                let distinct = topic.partitions.filter { named.insert(topic.name, $0) }
                result.partitions = distinct.messages { partition, index in
                    let id = TopicPartition(topic: topic.name, partition: PartitionIndex(index))
                    partition.partitionIndex = index
                    partition.errorCode = moves.begin(id, to: directory.path).rawValue
                }
            }
        }
        moves.save { [response] in call.answer(response) }
    }
}

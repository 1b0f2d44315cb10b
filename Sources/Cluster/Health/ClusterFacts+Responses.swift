package import ApusPrimitives
package import ApusWireProtocol

/// Reads facts from Kafka's responses.
extension ClusterFacts {
    package mutating func addPartitions(of metadata: MetadataResponse) {
        brokerCount = metadata.brokers.count
        for topic in metadata.topics {
            for partition in topic.partitions {
                addPartition(
                    of: topic.name ?? "", hasLeader: partition.leaderId >= 0,
                    replicas: partition.replicaNodes.count, inSync: partition.isrNodes.count)
            }
        }
    }

    /// A user who may not describe the quorum learns nothing of it.
    package mutating func addQuorum(_ response: DescribeQuorumResponse) {
        guard let partition = response.topics.first?.partitions.first else { return }
        hasController = partition.errorCode != ErrorCode.notLeaderOrFollower.rawValue
        // The leader's last fetch is the time of its response.
        let now = partition.currentVoters.first { $0.replicaId == partition.leaderId }?
            .lastFetchTimestamp
        func member(_ state: DescribeQuorumResponse.ReplicaState) -> QuorumMember {
            let last = state.lastFetchTimestamp
            let node = response.nodes.first { $0.nodeId == state.replicaId }
            var member = QuorumMember(
                BrokerID(state.replicaId), hasFetched: state.logEndOffset >= 0,
                sinceFetch: now.flatMap { $0 < 0 || last < 0 ? nil : $0 - last },
                unrecordedAddress: node?.unrecordedAddress)
            member.isCatchingUp =
                last >= 0 && state.lastCaughtUpTimestamp < 0
                && state.logEndOffset < partition.highWatermark
            member.hasVacatedSeat =
                node != nil && !partition.currentVoters.contains { $0.replicaId == state.replicaId }
            return member
        }
        voters = partition.currentVoters.map(member)
        observers = partition.observers.map(member)
    }

    package mutating func addDirectories(_ response: DescribeLogDirsResponse, of broker: BrokerID) {
        if response.errorCode != 0 { uncheckedBrokers.append(broker) }
        troubles.append((broker, response.troubles))
        for result in response.results {
            var directory = Directory(result.logDir, of: broker)
            directory.isOffline = result.errorCode != 0
            directory.freeBytes = result.usableBytes < 0 ? nil : result.usableBytes
            directory.totalBytes = result.totalBytes
            directory.truncatedTails = result.truncatedTails
            directories.append(directory)
        }
    }
}

package import ApusClient
package import ApusPrimitives
package import ApusWireProtocol

/// Where the replicas of leaderless partitions end, and which replica an unclean election chooses.
package struct UncleanElectionPlan {
    package struct Replica {
        package let broker: BrokerID
        package let isLive: Bool
        /// nil if the broker is down, or did not report it.
        package let end: ReplicaLogEnd?
    }

    package private(set) var replicas: [TopicPartition: [Replica]] = [:]
    /// Partitions without a live replica are left out.
    package private(set) var leaders: [TopicPartition: BrokerID] = [:]
    /// The leaders that the controller is told. If an end is unknown here, the controller compares the
    /// logs itself.
    package private(set) var namedLeaders: [TopicPartition: BrokerID] = [:]

    /// - Parameter named: the operator's choice.
    package init(
        _ partitions: [TopicPartition: ClusterMetadata.Partition], live: Set<BrokerID>,
        named: BrokerID?, _ admin: Admin
    ) async throws {
        var epochs: [BrokerID: [TopicPartition: LeaderEpoch]] = [:]
        for (id, partition) in partitions.sorted(by: { $0.key < $1.key }) {
            if let named, !live.contains(named) || !partition.replicas.contains(named) {
                throw ClientError.invalid("broker \(named) has no live replica of \(id)")
            }
            for broker in partition.replicas where live.contains(broker) {
                epochs[broker, default: [:]][id] = partition.leaderEpoch
            }
        }
        let allEnds = try await admin.logEnds(epochs)
        var firstLive: [TopicPartition: BrokerID] = [:]
        for (id, partition) in partitions {
            let (ends, candidates) = (allEnds[id] ?? [:], partition.replicas.filter(live.contains))
            replicas[id] = partition.replicas.map {
                Replica(broker: $0, isLive: live.contains($0), end: ends[$0])
            }
            firstLive[id] = candidates.first
            leaders[id] = named ?? ReplicaLogEnd.best(of: candidates, ends)
            if named != nil || ends.count == candidates.count { namedLeaders[id] = leaders[id] }
        }
        // A user who may not elect still gets a plan.
        guard leaders != firstLive, (try? await admin.followsNamedLeaders()) == false else {
            return
        }
        if let named {
            throw ClientError.invalid(
                "this cluster's controller always elects the first live replica; put broker "
                    + "\(named) first with apus partition reassign")
        }
        (leaders, namedLeaders) = (firstLive, [:])
    }
}

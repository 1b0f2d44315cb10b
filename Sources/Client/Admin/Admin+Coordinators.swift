package import ApusPrimitives
internal import ApusWireProtocol

extension Admin {
    /// The partitions of the group and transaction coordinators that their leaders have not loaded.
    ///
    /// No request reports that, so each leader is asked to describe an id that belongs to the
    /// partition. Brokers that do not respond, and ids that this user may not describe, are left out.
    package func unloadedCoordinators(
        in metadata: ClusterMetadata
    ) async throws -> [(broker: BrokerID, partition: TopicPartition)] {
        let groups = try await unloaded("__consumer_offsets", metadata) {
            [deadline] ids, connection in
            var request = DescribeGroupsRequest()
            request.groups = ids
            return try await connection.call(request, by: deadline).groups.map {
                ($0.groupId, $0.errorCode)
            }
        }
        let transactions = try await unloaded("__transaction_state", metadata) {
            [deadline] ids, connection in
            var request = DescribeTransactionsRequest()
            request.transactionalIds = ids
            return try await connection.call(request, by: deadline).transactionStates.map {
                ($0.transactionalId, $0.errorCode)
            }
        }
        return groups + transactions
    }

    private func unloaded(
        _ name: String, _ metadata: ClusterMetadata,
        describe: @escaping @Sendable ([String], BrokerConnection) async throws -> [(String, Int16)]
    ) async throws -> [(broker: BrokerID, partition: TopicPartition)] {
        guard let partitions = try? metadata.topic(name).partitions, !partitions.isEmpty else {
            return []
        }
        let ids = Self.probeIDs(partitionCount: partitions.count)
        let errors = [ErrorCode.notCoordinator, .coordinatorLoadInProgress].map(\.rawValue)
        return try await askBrokers { share -> Outcome<[(BrokerID, TopicPartition)]> in
            let led = partitions.filter { $0.leader == share.broker }.compactMap { ids[$0.index] }
            if led.isEmpty { return .success([]) }
            // Without a response there is nothing to report, and no reason to retry.
            let responses = (try? await describe(led, share.connection)) ?? []
            return .success(
                responses.filter { errors.contains($0.1) }.map { id, _ in
                    let index = PartitionIndex(coordinating: id, of: partitions.count)
                    return (share.broker, TopicPartition(topic: name, partition: index))
                })
        }.elements
    }

    /// An id for each partition. The search is bounded, and may leave some out.
    private static func probeIDs(partitionCount: Int) -> [PartitionIndex: String] {
        var ids: [PartitionIndex: String] = [:]
        for number in 0..<100 * partitionCount where ids.count < partitionCount {
            let id = "apus-health-\(number)"
            ids[PartitionIndex(coordinating: id, of: partitionCount)] = id
        }
        return ids
    }
}

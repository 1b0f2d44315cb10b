internal import ApusHealth
package import ApusPrimitives
internal import ApusWireProtocol

extension Admin {
    /// The partitions of the group and transaction coordinators that their leaders have not loaded.
    ///
    /// Brokers that do not respond, and ids that this user may not describe, are left out.
    package func unloadedCoordinators(
        in metadata: ClusterMetadata
    ) async throws -> [(broker: BrokerID, partition: TopicPartition)] {
        let groups = try await unloaded(CoordinatorProbe.groupTopic, metadata) {
            [deadline] ids, connection in
            var request = DescribeGroupsRequest()
            request.groups = ids
            return try await connection.call(request, by: deadline).groups.map {
                ($0.groupId, $0.errorCode)
            }
        }
        let transactions = try await unloaded(CoordinatorProbe.transactionTopic, metadata) {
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
        let probe = CoordinatorProbe(topic: name, partitionCount: partitions.count)
        return try await askBrokers { share -> Outcome<[(BrokerID, TopicPartition)]> in
            let led = partitions.filter { $0.leader == share.broker }.compactMap {
                probe.ids[$0.index]
            }
            if led.isEmpty { return .success([]) }
            // Without a response there is nothing to report, and no reason to retry.
            let responses = (try? await describe(led, share.connection)) ?? []
            return .success(probe.unloaded(responses).map { (share.broker, $0) })
        }.elements
    }
}

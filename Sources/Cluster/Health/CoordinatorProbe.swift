package import ApusPrimitives
package import ApusWireProtocol

/// Finds the partitions of a coordinator's topic that their leaders have not loaded.
///
/// No request reports that, so each leader is asked to describe an id that belongs to the partition.
package struct CoordinatorProbe<Request: RequestMessage>: Sendable {
    package let topic: String
    let version: Int16
    let request: @Sendable (_ ids: [String]) -> Request
    let errors: @Sendable (Request.Response) -> [(id: String, errorCode: Int16)]

    /// One question for each broker that leads any partition.
    ///
    /// - Parameter leaders: of all partitions of `topic`.
    package func questions(for leaders: [(partition: PartitionIndex, broker: BrokerID?)])
        -> [BrokerID: HealthQuestion<Request>]
    {
        let count = leaders.count
        let ids = Self.ids(forPartitions: count)
        var led: [BrokerID: [String]] = [:]
        for (partition, broker) in leaders {
            if let broker, let id = ids[partition] { led[broker, default: []].append(id) }
        }
        let unloaded = [ErrorCode.notCoordinator, .coordinatorLoadInProgress].map(\.rawValue)
        var questions: [BrokerID: HealthQuestion<Request>] = [:]
        for (broker, ids) in led {
            questions[broker] = HealthQuestion(request: request(ids), version: version) {
                response, facts in
                guard let response else { return }
                for result in errors(response) where unloaded.contains(result.errorCode) {
                    let index = PartitionIndex(coordinating: result.id, of: count)
                    facts.unloaded.append((broker, TopicPartition(topic: topic, partition: index)))
                }
            }
        }
        return questions
    }

    /// An id for each partition. The search is bounded, and may leave some out.
    private static func ids(forPartitions count: Int) -> [PartitionIndex: String] {
        var ids: [PartitionIndex: String] = [:]
        for number in 0..<100 * count {
            if ids.count == count { break }
            let id = "apus-health-\(number)"
            ids[PartitionIndex(coordinating: id, of: count)] = id
        }
        return ids
    }
}

extension HealthSurvey {
    package static var groupCoordinators: CoordinatorProbe<DescribeGroupsRequest> {
        CoordinatorProbe(topic: "__consumer_offsets", version: 5) { ids in
            var request = DescribeGroupsRequest()
            request.groups = ids
            return request
        } errors: { (response: DescribeGroupsResponse) in
            response.groups.map { (id: $0.groupId, errorCode: $0.errorCode) }
        }
    }

    package static var transactionCoordinators: CoordinatorProbe<DescribeTransactionsRequest> {
        CoordinatorProbe(topic: "__transaction_state", version: 0) { ids in
            var request = DescribeTransactionsRequest()
            request.transactionalIds = ids
            return request
        } errors: { (response: DescribeTransactionsResponse) in
            response.transactionStates.map { (id: $0.transactionalId, errorCode: $0.errorCode) }
        }
    }
}

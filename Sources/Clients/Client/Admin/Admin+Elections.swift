package import ApusPrimitives
package import ApusWireProtocol

/// What an operator needs to know before an unclean election.
extension Admin {
    /// How long a broker is asked for its log ends, in milliseconds.
    private static let logEndPatience: Int64 = 10_000

    /// Where the logs of leaderless partitions end. Replicas that do not respond in time are left out.
    ///
    /// - Parameter epochs: for each broker, its partitions with their current leader epochs.
    package func logEnds(
        _ epochs: [BrokerID: [TopicPartition: LeaderEpoch]]
    ) async throws -> [TopicPartition: [BrokerID: ReplicaLogEnd]] {
        let limit = min(
            deadline, cluster.clock.monotonic().adding(milliseconds: Self.logEndPatience))
        let responses: [BrokerID: Outcome<LogEndQuery>] = try await cluster.scatter(
            epochs.keys.sorted(), by: limit,
            route: { keys in Dictionary(uniqueKeysWithValues: keys.map { ($0, .success($0)) }) },
            ask: { share in
                var query = LogEndQuery(epochs[share.broker] ?? [:])
                while let request = query.nextRequest {
                    let response = try await share.connection.call(request, by: limit)
                    // The broker's metadata is behind. That passes, so it is asked again.
                    for result in response.topics.flatMap(\.partitions)
                    where result.errorCode == ErrorCode.unknownLeaderEpoch.rawValue {
                        try ClientError.check(result.errorCode, "broker \(share.broker)")
                    }
                    query.receive(response)
                }
                return [share.broker: .success(query)]
            })
        var ends: [TopicPartition: [BrokerID: ReplicaLogEnd]] = [:]
        for case (let broker, .success(let query)) in responses {
            for (partition, end) in query.ends { ends[partition, default: [:]][broker] = end }
        }
        return ends
    }

    /// Whether the controller elects the replica that it is told to. Kafka's takes the first live one.
    /// Asks with an election of no partitions.
    package func followsNamedLeaders() async throws -> Bool {
        try await change { timeout in
            var request = ElectLeadersRequest()
            (request.electionType, request.timeoutMs) = (1, timeout)
            (request.topicPartitions, request.namedLeaders) = ([], [:])
            return request
        } _: { response in
            try ClientError.check(response.errorCode, "the election")
            return response.followsNamedLeaders
        }
    }
}

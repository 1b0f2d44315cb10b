internal import ApusNetworking
package import ApusPrimitives
package import ApusWireProtocol

// Who answers for what: partitions have leaders, groups have coordinators.

/// What a coordinator is in charge of, by Kafka's numbers.
enum CoordinatorKind: Int8, Sendable {
    case groups = 0
    case transactions = 1

    func subject(_ id: String) -> String {
        switch self {
        case .groups: "group \"\(id)\""
        case .transactions: "transaction \"\(id)\""
        }
    }
}

extension Cluster {
    /// Asks the leader of each partition.
    nonisolated func askLeaders<Answer: Sendable>(
        of partitions: [TopicPartition], by deadline: MonotonicTime,
        _ ask:
            @escaping @Sendable (BrokerShare<TopicPartition>) async throws
            -> [TopicPartition: Answered<Answer>]
    ) async throws -> [TopicPartition: Answered<Answer>] {
        let turns = Turns()
        return try await scatter(
            partitions, by: deadline,
            route: { try await self.leaders(of: $0, turn: turns.next(), by: deadline) }, ask: ask)
    }

    /// Asks the coordinator of each group, or of each transactional id.
    nonisolated func askCoordinators<Answer: Sendable>(
        of ids: [String], kind: CoordinatorKind = .groups, by deadline: MonotonicTime,
        _ ask:
            @escaping @Sendable (BrokerShare<ExactString>) async throws
            -> [ExactString: Answered<Answer>]
    ) async throws -> [ExactString: Answered<Answer>] {
        try await scatter(
            ids.map(\.exact), by: deadline,
            route: { try await self.coordinators(of: $0.map(\.text), kind, by: deadline) },
            ask: ask)
    }

    /// Sends a request as it is to the leader of a partition and gives its answer, whatever that
    /// says; only what keeps it from being asked is tried again.
    package nonisolated func callLeader<Request: RequestMessage>(
        of partition: TopicPartition, _ request: Request, atMost limit: Int16 = .max
    ) async throws -> Request.Response {
        let deadline = deadline
        let answers: [TopicPartition: Answered<Request.Response>] = try await askLeaders(
            of: [partition], by: deadline
        ) { share in
            [
                partition: .success(
                    try await share.connection.call(request, atMost: limit, by: deadline))
            ]
        }
        return try (answers[partition] ?? .failure(.missing(.partition(partition)))).get()
    }

    /// As `callLeader`, for requests that leave in order on one connection, without waiting for each other.
    package nonisolated func callLeader<Request: RequestMessage>(
        of partition: TopicPartition, pipelining requests: [Request], atMost limit: Int16 = .max
    ) async throws -> [Request.Response] {
        let deadline = deadline
        let answers: [TopicPartition: Answered<[Request.Response]>] = try await askLeaders(
            of: [partition], by: deadline
        ) { share in
            let (results, sink) = AsyncStream<Result<Request.Response, ClientError>>.makeStream()
            for request in requests {
                try share.connection.send(request, atMost: limit, by: deadline) { sink.yield($0) }
            }
            var responses: [Request.Response] = []
            for await result in results.prefix(requests.count) {
                responses.append(try result.get())
            }
            try Task.checkCancellation()
            return [partition: .success(responses)]
        }
        return try (answers[partition] ?? .failure(.missing(.partition(partition)))).get()
    }

    /// Sends a request once to one broker, over a connection that only `owner` uses.
    package nonisolated func call<Request: RequestMessage>(
        _ request: Request, at broker: BrokerID, for owner: ObjectIdentifier
    ) async throws -> Request.Response {
        let deadline = deadline
        return try await connection(to: broker, for: .dedicated(owner), by: deadline)
            .call(request, by: deadline)
    }

    /// Sends a request as it is to the coordinator of a group and gives its answer, whatever that
    /// says; only what keeps it from being asked is tried again.
    package nonisolated func callCoordinator<Request: RequestMessage>(
        of group: String, _ request: Request
    ) async throws -> Request.Response {
        let deadline = deadline
        let answers: [ExactString: Answered<Request.Response>] = try await askCoordinators(
            of: [group], by: deadline
        ) { share in
            [group.exact: .success(try await share.connection.call(request, by: deadline))]
        }
        return try (answers[group] ?? .failure(.missing(.group(group)))).get()
    }

    private func leaders(
        of partitions: [TopicPartition], turn: Int, by deadline: MonotonicTime
    ) async throws -> [TopicPartition: Routed] {
        let names = partitions.map(\.topic).exactSet.sortedTexts
        let response = try await metadata(of: names, turn: turn, by: deadline)
        let metadata = ClusterMetadata(response)
        var leaders: [TopicPartition: BrokerID?] = [:]
        for topic in metadata.topics {
            for partition in topic.partitions {
                let key = TopicPartition(topic: topic.name, partition: partition.index)
                leaders[key] = .some(partition.leader)
            }
        }
        var routes: [TopicPartition: Routed] = [:]
        for partition in partitions {
            switch leaders[partition] {
            case .some(let leader?): routes[partition] = .success(leader)
            case .some(nil):
                routes[partition] = .failure(
                    .refused(.leaderNotAvailable, "partition \(partition)"))
            case nil:
                routes[partition] = .failure(
                    metadata.refusals[partition.topic] ?? .missing(.partition(partition)))
            }
        }
        return routes
    }

    /// One attempt. Each call asks another broker.
    nonisolated func coordinators(
        of ids: [String], _ kind: CoordinatorKind = .groups, by deadline: MonotonicTime
    ) async throws -> [ExactString: Routed] {
        let turn = coordinatorTurns.next()
        // A new client may know no other broker than the one that keeps naming itself.
        if turn > 0, await !brokers.knowsAll { _ = try? await metadata(of: [], by: deadline) }
        return try await askAnyBroker(for: .shared, turn: turn, by: deadline) {
            try await coordinators(of: ids, kind, over: $0, by: deadline)
        }
    }

    private func coordinators(
        of ids: [String], _ kind: CoordinatorKind, over connection: BrokerConnection,
        by deadline: MonotonicTime
    ) async throws -> [ExactString: Routed] {
        if try connection.version(of: FindCoordinatorRequest.self) >= 4 {
            var request = FindCoordinatorRequest()
            (request.coordinatorKeys, request.keyType) = (ids, kind.rawValue)
            let response = try await connection.call(request, by: deadline)
            return route(response.coordinators, kind)
        }
        var routes: [ExactString: Routed] = [:]
        for id in ids {
            var request = FindCoordinatorRequest()
            (request.key, request.keyType) = (id, kind.rawValue)
            let response = try await connection.call(request, by: deadline)
            var found = FindCoordinatorResponse.Coordinator()
            found.key = id
            found.nodeId = response.nodeId
            found.host = response.host
            found.port = response.port
            found.errorCode = response.errorCode
            found.errorMessage = response.errorMessage
            routes.merge(route([found], kind)) { $1 }
        }
        return routes
    }

    private func route(
        _ coordinators: [FindCoordinatorResponse.Coordinator], _ kind: CoordinatorKind
    ) -> [ExactString: Routed] {
        var routes: [ExactString: Routed] = [:]
        for found in coordinators {
            if let error = ClientError(
                found.errorCode, kind.subject(found.key), reason: found.errorMessage)
            {
                routes[found.key] = .failure(error)
            } else {
                let id = BrokerID(found.nodeId)
                learn(id, Endpoint(host: found.host, port: UInt16(clamping: found.port)))
                routes[found.key] = .success(id)
            }
        }
        return routes
    }
}

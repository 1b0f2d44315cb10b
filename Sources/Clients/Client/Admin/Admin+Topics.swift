package import ApusPrimitives
internal import ApusWireProtocol

/// A topic to be made.
package struct NewTopic: Sendable {
    package var name: String
    /// nil for the cluster's default (Kafka 2.4 and later).
    package var partitions: Int32?
    package var replicationFactor: Int16?
    package var settings: [(name: String, value: String)]
    /// The replicas of each partition, in place of the two numbers. Empty lets the cluster choose.
    package var assignment: [[BrokerID]] = []

    package init(
        name: String, partitions: Int32? = nil, replicationFactor: Int16? = nil,
        settings: [(name: String, value: String)] = []
    ) {
        self.name = name
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.settings = settings
    }

    fileprivate var wire: CreateTopicsRequest.CreatableTopic {
        var wanted = CreateTopicsRequest.CreatableTopic()
        wanted.name = name
        wanted.numPartitions = partitions ?? -1
        wanted.replicationFactor = replicationFactor ?? -1
        wanted.assignments = assignment.enumerated().map { index, brokers in
            var replicas = CreateTopicsRequest.CreatableReplicaAssignment()
            replicas.partitionIndex = Int32(index)
            replicas.brokerIds = brokers.map(\.rawValue)
            return replicas
        }
        wanted.configs = settings.map { name, value in
            var setting = CreateTopicsRequest.CreatableTopicConfig()
            setting.name = name
            setting.value = value
            return setting
        }
        return wanted
    }
}

/// A topic that was made, as far as the cluster told.
package struct CreatedTopic: Sendable {
    package let name: String
    package let id: TopicID
    package let partitions: Int32?
    package let replicationFactor: Int16?
}

extension Admin {
    /// The count to ask for so that a new topic gets at least so many replicas. nil if the cluster's default does, because
    /// on Apus only such a topic grows as brokers join.
    package func replicationFactor(atLeast count: Int, ofNew name: String) async -> Int? {
        if count >= 3 { return count }
        let planned = try? await create(NewTopic(name: name, partitions: 1), validatesOnly: true)
        return Int(planned?.replicationFactor ?? 0) >= count ? nil : count
    }

    package func create(_ topic: NewTopic, validatesOnly: Bool = false) async throws -> CreatedTopic
    {
        try await change { timeout in
            var request = CreateTopicsRequest()
            request.topics = [topic.wire]
            request.timeoutMs = timeout
            request.validateOnly = validatesOnly
            return request
        } _: { response in
            let answer = response.topics.first
            try Self.check(topic.name, answer.map { ($0.errorCode, $0.errorMessage) })
            let made = answer ?? CreateTopicsResponse.CreatableTopicResult()
            return CreatedTopic(
                name: topic.name, id: made.topicId,
                partitions: made.numPartitions < 0 ? topic.partitions : made.numPartitions,
                replicationFactor: made.replicationFactor < 0
                    ? topic.replicationFactor : made.replicationFactor)
        }
    }

    /// Creates topics with one request, and returns the names of those that it has created. `create` says why another is refused.
    package func createTogether(_ topics: [NewTopic]) async throws -> Set<ExactString> {
        try await change { timeout in
            var request = CreateTopicsRequest()
            request.topics = topics.map(\.wire)
            request.timeoutMs = timeout
            return request
        } _: { response in
            Set(response.topics.filter { $0.errorCode == 0 }.map(\.name.exact))
        }
    }

    /// Deletes a topic with all its records.
    package func delete(topic: String) async throws {
        try await change { timeout in
            var named = DeleteTopicsRequest.DeleteTopicState()
            named.name = topic
            var request = DeleteTopicsRequest()
            request.topics = [named]
            request.topicNames = [topic]
            request.timeoutMs = timeout
            return request
        } _: { response in
            try Self.check(
                topic, response.responses.first.map { ($0.errorCode, $0.errorMessage) })
        }
    }

    /// Adds partitions to a topic, so that it has `count` in all.
    ///
    /// - Parameter assignment: the replicas of each new partition; nil lets the cluster choose.
    package func setPartitions(
        of topic: String, to count: Int32, assignment: [[BrokerID]]? = nil
    ) async throws {
        try await change { timeout in
            var wanted = CreatePartitionsRequest.CreatePartitionsTopic()
            wanted.name = topic
            wanted.count = count
            wanted.assignments = assignment?.map { brokers in
                var replicas = CreatePartitionsRequest.CreatePartitionsAssignment()
                replicas.brokerIds = brokers.map(\.rawValue)
                return replicas
            }
            var request = CreatePartitionsRequest()
            request.topics = [wanted]
            request.timeoutMs = timeout
            return request
        } _: { response in
            try Self.check(
                topic, response.results.first.map { ($0.errorCode, $0.errorMessage) })
        }
    }

    /// Throws for a refusal of what was asked about a topic.
    ///
    /// - Parameter answer: code and reason; nil where the answer left the topic out.
    static func check(_ topic: String, _ answer: (code: Int16, reason: String?)?) throws {
        guard let answer else {
            throw ClientError.refused(
                .unknownServerError, "topic \"\(topic)\"", reason: "missing from the response")
        }
        if let error = ClientError(topic: topic, answer.code, reason: answer.reason) {
            throw error
        }
    }
}

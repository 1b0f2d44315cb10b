internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol

extension Node {
    /// Creates a topic unless it exists, and returns when this node knows it. Every node of a cluster may
    /// call this at its start. If the cluster has fewer brokers than replicas are wanted, it waits for more.
    ///
    /// - Parameters:
    ///   - partitions: nil for the cluster's `num.partitions`.
    ///   - replicationFactor: nil for its default: three, or one on each broker and more as brokers join.
    ///   - settings: Kafka's topic settings, such as `min.insync.replicas`.
    /// - Returns: false if the topic existed, which is then left as it is. If the controller changes during
    ///   the call, a topic that this call created may count as existing.
    /// - Throws: `invalidSettings`, `timedOut`; `rejected` for a name that is not allowed.
    @discardableResult
    public func createTopic(
        _ name: String, partitions: Int? = nil, replicationFactor: Int? = nil,
        settings: [String: String] = [:]
    ) async throws -> Bool {
        if TopicName.isInternal(name) {
            throw NodeError(.rejected, "the topic \(name) is created by the brokers themselves")
        }
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        // In the request, -1 stands for the default.
        topic.numPartitions = partitions.map { Int32(clamping: max($0, 0)) } ?? -1
        topic.replicationFactor = replicationFactor.map { Int16(clamping: max($0, 0)) } ?? -1
        topic.configs = settings.sorted { $0.key < $1.key }.map { name, value in
            .with { ($0.name, $0.value) = (name, value) }
        }
        let deadline = deadline
        let mayGrow = try calls.broker.view.now.settings.canHavePeers
        while try calls.broker.view.now.image.topic(named: name) == nil {
            let result = try await submit(topic, validateOnly: false, deadline)
            switch ErrorCode(rawValue: result.errorCode) {
            case .noError, .topicAlreadyExists:
                _ = try await image(of: name, deadline)
                return result.errorCode == 0
            case .invalidReplicationFactor
            where mayGrow && topic.replicationFactor != 0 && .now < deadline:
                try await BrokerCalls.pause()
            default: throw NodeError(response: result.errorCode, result.errorMessage)
            }
        }
        return false
    }

    /// A partition of a topic, to append to and to follow. If the topic was just created through another
    /// node, this waits until this node knows it.
    ///
    /// - Throws: `unknownPartition`, `timedOut`.
    public func partition(_ index: Int, of topic: String) async throws -> ReplicatedPartition {
        var known = try calls.broker.view.now.image.topic(named: topic)
        let deadline = deadline
        if known == nil, try await exists(topic, deadline) {
            known = try await image(of: topic, deadline)
        }
        guard let known else { throw NodeError(.unknownPartition, "there is no topic \(topic)") }
        guard let number = Int32(exactly: index), number >= 0, known[PartitionIndex(number)] != nil
        else { throw NodeError(.unknownPartition, "the topic \(topic) has no partition \(index)") }
        return ReplicatedPartition(topic: topic, index: index, node: self, topicID: known.id)
    }

    var deadline: ContinuousClock.Instant { .now + .milliseconds(timeoutMilliseconds) }

    /// Asks the controller, whose metadata is the newest.
    private func exists(_ name: String, _ deadline: ContinuousClock.Instant) async throws -> Bool {
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = (name, 1, 1)
        let result = try await submit(topic, validateOnly: true, deadline)
        return result.errorCode == ErrorCode.topicAlreadyExists.rawValue
    }

    private func submit(
        _ topic: CreateTopicsRequest.CreatableTopic, validateOnly: Bool,
        _ deadline: ContinuousClock.Instant
    ) async throws -> CreateTopicsResponse.CreatableTopicResult {
        var request = CreateTopicsRequest()
        (request.topics, request.validateOnly) = ([topic], validateOnly)
        request.timeoutMs = timeoutMilliseconds
        let result: Result<CreateTopicsResponse, Refusal> = try await calls.call(until: deadline) {
            [request] broker, answer in
            LocalCall(start: { broker.controller.ask(request, answer) })
        }
        switch result {
        case .failure(let refusal):
            throw NodeError(response: refusal.code.rawValue, refusal.message)
        case .success(let response):
            guard let topic = response.topics.first else {
                throw NodeError(.rejected, "the controller's response names no topic")
            }
            return topic
        }
    }

    /// Waits until this node's metadata has the topic.
    private func image(
        of name: String, _ deadline: ContinuousClock.Instant
    ) async throws -> TopicImage {
        while true {
            if let topic = try calls.broker.view.now.image.topic(named: name) { return topic }
            guard .now < deadline else {
                throw NodeError(.timedOut, "this node has not heard of the topic \(name) in time")
            }
            try await BrokerCalls.pause()
        }
    }
}

extension BrokerCalls {
    /// As `call`, but throws `timedOut` at the deadline: a controller that is silent may be waited for longer.
    fileprivate func call<Value: Sendable>(
        until deadline: ContinuousClock.Instant,
        _ prepare:
            @escaping @Sendable (LocalBroker, @escaping @Sendable (Value) -> Void) ->
            LocalCall
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Value?.self) { group in
            group.addTask { try await self.call(prepare) }
            group.addTask {
                // In short steps: a cancelled sleep keeps its memory until it would have ended.
                while .now < deadline { try await Self.pause() }
                return nil
            }
            defer { group.cancelAll() }
            guard case let value?? = try await group.next() else {
                throw NodeError(.timedOut, "the cluster's controller did not respond in time")
            }
            return value
        }
    }
}

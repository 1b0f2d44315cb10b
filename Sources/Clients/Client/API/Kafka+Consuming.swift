internal import ApusPrimitives

extension Kafka {
    /// Reads a topic as a member of a group, for as long as `body` runs.
    ///
    ///     try await kafka.consume(orders, group: "billing") { records in
    ///         for try await record in records { try await charge(record.value) }
    ///     }
    ///
    /// Each record is processed at least once. When `body` returns, throws or is cancelled, the
    /// member commits what is done and leaves the group, within `closeTimeout`. The record at which
    /// the loop was left is not done, unless you commit it.
    ///
    /// - Parameters:
    ///   - end: with an end, the loop finishes once the member's partitions have been read that far.
    ///   - settings: nil for those of the client.
    /// - Throws: the error of `body`, or else a `KafkaError` if the last commit fails.
    public nonisolated(nonsending) func consume<Key, Value, Result>(
        _ topic: KafkaTopic<Key, Value>, group: String, until end: ReadEnd = .never,
        settings: ConsumerSettings? = nil, hooks: ConsumerHooks = ConsumerHooks(),
        _ body: nonisolated(nonsending) (ConsumerRecords<Key, Value>) async throws -> Result
    ) async throws -> Result {
        try await consume(
            .topics([topic.name]), key: topic.key, value: topic.value, group: group, until: end,
            settings: settings, hooks: hooks, body)
    }

    /// Like `consume(_:group:)`, for several topics that have the same codecs.
    public nonisolated(nonsending) func consume<Key, Value, Result>(
        _ subscription: TopicSubscription, key: RecordCodec<Key>, value: RecordCodec<Value>,
        group: String, until end: ReadEnd = .never, settings: ConsumerSettings? = nil,
        hooks: ConsumerHooks = ConsumerHooks(),
        _ body: nonisolated(nonsending) (ConsumerRecords<Key, Value>) async throws -> Result
    ) async throws -> Result {
        let machine = try member(of: group, subscription, until: end, settings)
        return try await run(machine, hooks, Codecs(key, value), body)
    }

    /// Reads a topic without a group, for as long as `body` runs. Nothing is committed.
    ///
    ///     try await kafka.read(orders, until: .end) { records in
    ///         for try await record in records { print(try record.value) }
    ///     }
    ///
    /// - Parameters:
    ///   - partitions: nil for all. Without an end, that includes partitions that are added later.
    ///   - settings: nil for those of the client.
    ///   - hooks: only `dataLost` is ever called.
    /// - Throws: the error of `body`, or `unknownTopic` if the topic or a partition does not exist.
    public nonisolated(nonsending) func read<Key, Value, Result>(
        _ topic: KafkaTopic<Key, Value>, partitions: [Int32]? = nil,
        from start: ReadStart = .earliest, until end: ReadEnd = .never,
        settings: ConsumerSettings? = nil, hooks: ConsumerHooks = ConsumerHooks(),
        _ body: nonisolated(nonsending) (ConsumerRecords<Key, Value>) async throws -> Result
    ) async throws -> Result {
        let machine = try await reader(
            of: topic.name, partitions, from: start, until: end, settings)
        return try await run(machine, hooks, Codecs(topic.key, topic.value), body)
    }

    /// Like `read(_:partitions:)`, for partitions of any topics, each from its own place. It waits
    /// for a partition that does not exist.
    public nonisolated(nonsending) func read<Key, Value, Result>(
        _ starts: [KafkaPartition: ReadStart], key: RecordCodec<Key>, value: RecordCodec<Value>,
        until end: ReadEnd = .never, settings: ConsumerSettings? = nil,
        hooks: ConsumerHooks = ConsumerHooks(),
        _ body: nonisolated(nonsending) (ConsumerRecords<Key, Value>) async throws -> Result
    ) async throws -> Result {
        try await run(try reader(of: starts, until: end, settings), hooks, Codecs(key, value), body)
    }

    private nonisolated(nonsending) func run<Key, Value, Result>(
        _ machine: ConsumerMachine, _ hooks: ConsumerHooks, _ codecs: Codecs<Key, Value>,
        _ body: nonisolated(nonsending) (ConsumerRecords<Key, Value>) async throws -> Result
    ) async throws -> Result {
        let driver = ConsumerDriver(
            machine, hooks: hooks, preparing: RecordPreparation(codecs.key, codecs.value), cluster)
        driver.start()
        let result: Result
        do {
            result = try await body(
                ConsumerRecords(consumer: KafkaConsumer(driver: driver), codecs: codecs))
        } catch {
            _ = await driver.close(within: settings.closeTimeout)
            throw error
        }
        switch await driver.close(within: settings.closeTimeout) {
        // After a rebalance, the records are simply read again.
        case nil, .rebalanced?: return result
        case .other(.closed)?:
            throw KafkaError(
                .timedOut, "the last commit was not acknowledged within closeTimeout",
                isOutcomeUnknown: true)
        case let failure?: throw KafkaError(failure)
        }
    }

    private func member(
        of group: String, _ subscription: TopicSubscription, until end: ReadEnd,
        _ given: ConsumerSettings?
    ) throws -> ConsumerMachine {
        ConsumerMachine(
            group: group, memberID: try newMemberID(in: group, subscription), subscription,
            until: end, try completed(given))
    }

    /// Checks the group's name and the subscription first.
    func newMemberID(in group: String, _ subscription: TopicSubscription) throws -> String {
        guard (1...Int(Int16.max)).contains(group.utf8.count) else {
            throw KafkaError(.invalidArgument, "a group's name must have 1 to \(Int16.max) bytes")
        }
        try subscription.validate()
        return UUID128.random(cluster.world.random).description
    }

    private func reader(
        of name: String, _ partitions: [Int32]?, from start: ReadStart, until end: ReadEnd,
        _ given: ConsumerSettings?
    ) async throws -> ConsumerMachine {
        let settings = try completed(given)
        try TopicSubscription.topics([name]).validate()
        try await cluster.awaitStart(within: settings.outageTimeout)
        let all: [Int32]
        do { all = try await cluster.topic(name).partitions.map(\.index.rawValue) } catch {
            throw KafkaError.wrapping(error)
        }
        if let missing = Set(partitions ?? []).subtracting(all).min() {
            throw KafkaError(ClientError.missing(.partition(TopicPartition(name, missing))))
        }
        let starts = Dictionary((partitions ?? all).map { (TopicPartition(name, $0), start) }) {
            $1
        }
        return ConsumerMachine(
            starts, following: partitions == nil ? [name] : [], until: end, settings)
    }

    private func reader(
        of starts: [KafkaPartition: ReadStart], until end: ReadEnd, _ given: ConsumerSettings?
    ) throws -> ConsumerMachine {
        if !starts.isEmpty { try TopicSubscription.topics(starts.keys.map(\.topic)).validate() }
        let settings = try completed(given)
        return ConsumerMachine(
            Dictionary(starts.map { ($0.base, $1) }) { $1 },
            following: settings.followsPartitions
                ? starts.keys.map(\.topic).exactSet.sortedTexts : [],
            until: end, settings)
    }

    /// Checks the settings, and adds what they take from the client's.
    func completed(_ given: ConsumerSettings?) throws -> ConsumerSettings {
        if cluster.timers.isClosed { throw KafkaError(ClientError.closed) }
        var result = given ?? settings.consumer
        try result.validate()
        let configuration = cluster.configuration
        result.metadataInterval = .milliseconds(configuration.metadataAgeMilliseconds)
        if result.followsPartitions {
            result.metadataInterval = min(result.metadataInterval, .seconds(2))
        }
        result.commitTimeout = .milliseconds(configuration.timeoutMilliseconds)
        result.retryDelays = configuration.backoffMilliseconds
        return result
    }
}

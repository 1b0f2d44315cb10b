internal import ApusPrimitives
internal import LogCore

extension EventLog {
    /// Runs a source under a name, and writes what it sends exactly once. It returns when the source does.
    ///
    /// The source's position is kept in the topic `NAME-position`. Of all instances with this name one reads, and another
    /// takes over when it stops. The topics that the source writes to must exist.
    ///
    /// On Apus that topic is synced, so that a power cut changes no commit. The cluster then syncs all its transactions
    /// and offset commits.
    ///
    /// - Throws: the source's error, after what it has sent is committed, or an `EventLogError`. A later call goes on
    ///   without losing or repeating records.
    public func run(_ source: some ConnectorSource, as name: String) async throws {
        try await run(source, as: name, ConnectorHooks(warn: backend.reportLoss))
    }

    package func run(_ source: some ConnectorSource, as name: String, _ hooks: ConnectorHooks)
        async throws
    {
        let topic = SourceTopic(of: try Self.checked(name), backend)
        try await topic.ensure()
        var request = connectorRequest(reading: [topic.name], as: name)
        request.isLease = true
        try await backend.work(request) { feed in
            try await SourceRun(source, topic, feed, hooks).run()
        }
    }

    /// Gives a sink the committed records of some topics, as the consumer `name`.
    ///
    /// Instances with this name share the partitions. The name's positions follow what the sink has made durable.
    ///
    /// - Parameter deadLetters: the topic for records that cannot be decoded, or that the sink rejects. It is created if
    ///   it is missing. Without it, such a record ends the call, and is read again at the next start.
    /// - Throws: the sink's error, or an `EventLogError`.
    public func run<Key, Value>(
        _ sink: some ConnectorSink<Key, Value>, from topics: [EventTopic<Key, Value>],
        as name: String, deadLetters: String? = nil, until stop: StopPoint = .cancelled
    ) async throws {
        var letters: DeadLetterTopic?
        if let deadLetters {
            letters = try await deadLetterTopic(deadLetters, for: topics.map(\.name))
        }
        try await run(
            sink, from: topics, as: name, letters, until: stop,
            ConnectorHooks(warn: backend.reportLoss))
    }

    package func run<Key, Value>(
        _ sink: some ConnectorSink<Key, Value>, from topics: [EventTopic<Key, Value>],
        as name: String, _ letters: DeadLetterTopic?, until stop: StopPoint, _ hooks: ConnectorHooks
    ) async throws {
        let names = topics.map(\.name)
        guard !names.isEmpty, Set(names).count == names.count else {
            throw EventLogError(.invalidArgument, "a sink needs topics, and each only once")
        }
        for topic in topics { try topic.codecs.requireReadable() }
        _ = try await backend.describe(names)
        let preparations = topics.compactMap { topic in
            topic.codecs.preparation.map { (topic: topic.name, step: $0) }
        }
        var request = connectorRequest(reading: names, as: try Self.checked(name))
        request.stopsAtEnd = stop.isAtEnd
        let round = SinkRound()
        try await round.shield(backend.runtime) { [request] in
            try await backend.work(request, preparing: preparations) { feed in
                let rounds = SinkRounds(sink, topics, name: name, letters, backend, hooks, round)
                var loop = WorkLoop(feed, rounds, until: stop, backend.runtime)
                try await loop.run(rounds.handle)
            }
        }
    }

    /// Creates the topic if it is missing.
    package func deadLetterTopic(_ name: String, for sources: [String]) async throws
        -> DeadLetterTopic
    {
        try await ensureSideTopic(name, partitions: 1, sources: sources)
        return DeadLetterTopic(name: name, backend: backend)
    }

    /// A group gives a topic of one partition to the member whose name comes first. With a checksum in front, that is
    /// another instance for each connector.
    private func connectorRequest(reading topics: [String], as name: String) -> WorkRequest {
        let rotated = instance.map {
            "\(String(Bytes("\(name) \($0)").murmur2, radix: 16))-\($0)"
        }
        return WorkRequest(
            topics: topics, name: name, instance: rotated, stateDirectory: stateDirectory)
    }
}

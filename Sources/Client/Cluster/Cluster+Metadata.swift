package import ApusPrimitives
internal import ApusWireProtocol

extension Cluster {
    /// Asks for the brokers and for topics by name; nil for all topics.
    ///
    /// - Parameter creating: the cluster may create topics that do not exist.
    func metadata(
        of names: [String]?, creating: Bool = false, by deadline: MonotonicTime
    ) async throws -> MetadataResponse {
        var request = MetadataRequest()
        request.topics = names?.map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            return topic
        }
        request.allowAutoTopicCreation = creating
        let connection = try await anyConnection(by: deadline)
        let address = connection.address
        do {
            // Version 0 has no way to ask for no topic: an empty list means all.
            let response = try await connection.call(request, by: deadline)
            try ClientError.check(response.errorCode, "metadata")
            try response.checkPartitions(from: address)
            try brokers.accept(response, from: address)
            topics.apply(ClusterMetadata(response), askedFor: names)
            return response
        } catch let error as ClientError {
            if error.isRefusal(.rebootstrapRequired) {
                rebootstrap(because: "\(address) asks for it")
                throw ClientError.connectionLost(address: address, reason: "\(error)")
            }
            if case .wrongCluster = error { rebootstrap(because: "\(error)") }
            if brokers.noteFailure(at: address, now: clock.monotonic()) {
                rebootstrap(because: "no metadata for \(configuration.rebootstrapMilliseconds) ms")
            }
            throw error
        }
    }

    /// A topic as it was listed last; nil if it was not asked for, or was missing.
    func knownTopic(_ name: String) -> ClusterMetadata.Topic? {
        topics.problem(of: name) == nil ? topics[name] : nil
    }

    /// Ids of topics; zero for those that have none or were not asked for.
    func knownIDs(of names: Set<String>) -> [String: TopicID] {
        Dictionary(
            names.map { ($0, knownTopic($0)?.id ?? .zero) }, uniquingKeysWith: { first, _ in first }
        )
    }

    /// Asks for a topic; throws `missing` if there is none.
    ///
    /// - Parameter creating: the cluster may create it.
    func topic(_ name: String, creating: Bool = false) async throws -> ClusterMetadata.Topic {
        let deadline = deadline
        return try await retrying(by: deadline) {
            let response = try await self.metadata(of: [name], creating: creating, by: deadline)
            let topic = try ClusterMetadata(response).topic(name)
            if topic.partitions.isEmpty { throw ClientError.missing(.topic(name)) }
            return topic
        }
    }

    /// The brokers, and topics by name; nil for all.
    ///
    /// - Parameter limit: nil for the cluster's time limit.
    package func describe(
        topics: [String]?, by limit: MonotonicTime? = nil
    ) async throws -> ClusterMetadata {
        let deadline = limit ?? deadline
        return try await retrying(by: deadline) {
            ClusterMetadata(try await self.metadata(of: topics, by: deadline))
        }
    }

    // MARK: Tracked topics

    /// Keeps the metadata of these topics fresh in `topics`, until the client closes.
    ///
    /// - Parameter creating: the cluster may create those that do not exist.
    nonisolated func track(_ names: [String], creating: Bool = false) {
        if topics.track(names, creating: creating, all: false) { startRefreshing() }
    }

    /// The same for all topics of the cluster, for subscriptions by pattern.
    nonisolated func trackAll() {
        if topics.track([], creating: false, all: true) { startRefreshing() }
    }

    /// Tracks a topic and returns it, at once if it is known. Waits until `deadline` for one that
    /// is missing, since it may be on its way, and then throws why it is missing.
    nonisolated func trackedTopic(
        _ name: String, creating: Bool = false, by deadline: MonotonicTime
    ) async throws -> ClusterMetadata.Topic {
        track([name], creating: creating)
        var problem = ClientError.noTimeLeft(request: "Metadata", address: "the cluster")
        while true {
            if let topic = topics[name] { return topic }
            do {
                guard try await timers.wait(for: topics.requestRefresh(), until: deadline) != nil
                else { break }
                problem = topics.problem(of: name) ?? problem
            } catch let error as ClientError {
                problem = error
            }
            if case .missing = problem { continue }
            if topics[name] == nil, !problem.isRetriable { break }
        }
        throw problem
    }

    private nonisolated func startRefreshing() {
        tasks.start { try? await self.keepRefreshing() }
    }

    private nonisolated func keepRefreshing() async throws {
        var backoff = backoff
        while true {
            let (round, version) = (topics.beginRound(), topics.version)
            do {
                if !round.creatable.isEmpty {
                    _ = try await metadata(of: round.creatable, creating: true, by: deadline)
                }
                if round.asksForAll { _ = try await metadata(of: nil, by: deadline) }
                _ = try await metadata(of: round.names, by: deadline)
                round.done.succeed()
            } catch {
                round.done.finish(.failure(timers.isClosed ? ClientError.closed : error))
                if timers.isClosed { return }
                events.post(.metadataFailed, .warning, "cannot refresh metadata: \(error)")
                topics.requestRefresh()
            }
            let due = clock.monotonic().adding(milliseconds: configuration.metadataAgeMilliseconds)
            if topics.version != version { backoff.reset() }
            try await timers.sleep(milliseconds: backoff.next())
            if topics.wanted.outcome == nil { backoff.reset() }
            try await timers.wait(for: topics.wanted, until: due)
        }
    }
}

package import ApusPrimitives
internal import ApusWireProtocol

extension Cluster {
    /// One attempt to get the metadata that a producer or a consumer keeps.
    ///
    /// After three requests it is another broker's turn. One that is cut off from its controller
    /// still responds, but never names a new leader.
    func refresh(_ names: [String]?, creating: Bool = false) async -> Result<
        ClusterMetadata, ClientError
    > {
        do {
            let response = try await metadata(
                of: names, creating: creating, turn: metadataTurns.next(), by: deadline)
            return .success(ClusterMetadata(response))
        } catch {
            return .failure(ClientError(wrapping: error))
        }
    }

    /// Asks for the brokers and for topics by name; nil for all topics.
    ///
    /// A broker that is starting lists no brokers, and does not know every topic yet. Such a response
    /// never proves that a topic is missing, so it is an error that may pass.
    ///
    /// - Parameters:
    ///   - creating: the cluster may create topics that do not exist.
    ///   - needsBrokers: a response without brokers is such an error, whatever its topics.
    func metadata(
        of names: [String]?, creating: Bool = false, needsBrokers: Bool = false, turn: Int = 0,
        by deadline: MonotonicTime
    ) async throws -> MetadataResponse {
        var request = MetadataRequest()
        request.topics = names?.map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            return topic
        }
        request.allowAutoTopicCreation = creating
        let connection = try await anyConnection(turn: turn, by: deadline)
        let address = connection.address
        do {
            // Version 0 has no way to ask for no topic: an empty list means all.
            let response = try await connection.call(request, by: deadline)
            try ClientError.check(response.errorCode, "metadata")
            try response.checkPartitions(from: address)
            if response.brokers.isEmpty, needsBrokers || names != [] && response.lacksTopics {
                throw ClientError.noServer(["\(address) lists no brokers"], wasReached: true)
            }
            try brokers.accept(response, from: address)
            return response
        } catch let error as ClientError {
            if error.isRefusal(.rebootstrapRequired) {
                rebootstrap(because: "\(address) asks for it")
                throw ClientError.connectionLost(address: address, reason: "\(error)")
            }
            events.post(.metadataFailed, .warning, "cannot get metadata: \(error)")
            if case .wrongCluster = error { rebootstrap(because: "\(error)") }
            if brokers.noteFailure(at: address, now: clock.monotonic()) {
                rebootstrap(because: "no metadata for \(configuration.rebootstrapMilliseconds) ms")
            }
            throw error
        }
    }

    /// Asks for a topic; throws `missing` if there is none.
    ///
    /// - Parameter creating: the cluster may create it.
    package func topic(_ name: String, creating: Bool = false) async throws -> ClusterMetadata.Topic
    {
        let deadline = deadline
        return try await retrying(by: deadline) {
            let response = try await self.metadata(of: [name], creating: creating, by: deadline)
            let topic = try ClusterMetadata(response).topic(name)
            if topic.partitions.isEmpty { throw ClientError.missing(.topic(name)) }
            return topic
        }
    }

    /// The cluster's id, which is asked for only once. Empty if the cluster is too old to have one.
    package func identifier() async throws -> String {
        if let known = brokers.clusterID { return known }
        return try await describe(topics: []).clusterID ?? ""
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
}

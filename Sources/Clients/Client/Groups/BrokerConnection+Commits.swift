internal import ApusPrimitives
internal import ApusWireProtocol

// TxnOffsetCommit names topics only by name, and so does OffsetCommit before version 10. The
// coordinator's own metadata says which topic it takes a name to mean.

extension BrokerConnection {
    /// Responds with UNKNOWN_TOPIC_ID for a topic that is gone, in every version. Before version 10,
    /// a topic that is replaced between the check and the commit goes unnoticed.
    func commit(
        _ request: OffsetCommitRequest, atMost limit: Int16, by deadline: MonotonicTime
    ) async throws -> OffsetCommitResponse {
        if try version(of: OffsetCommitRequest.self, atMost: limit) >= 10 {
            return try await call(request, atMost: limit, by: deadline)
        }
        let gone = try await goneTopics(
            among: request.topics.map { ($0.name, $0.topicId) }, by: deadline)
        var rest = request
        rest.topics.removeAll { gone.contains($0.topicId) }
        var response = OffsetCommitResponse()
        if !rest.topics.isEmpty { response = try await call(rest, atMost: limit, by: deadline) }
        for asked in request.topics where gone.contains(asked.topicId) {
            var topic = OffsetCommitResponse.OffsetCommitResponseTopic()
            (topic.name, topic.topicId) = (asked.name, asked.topicId)
            topic.partitions = asked.partitions.map {
                var part = OffsetCommitResponse.OffsetCommitResponsePartition()
                part.partitionIndex = $0.partitionIndex
                part.errorCode = ErrorCode.unknownTopicId.rawValue
                return part
            }
            response.topics.append(topic)
        }
        return response
    }

    /// Throws `missing` if the topic of an offset is gone. Call it after TxnOffsetCommit: a topic
    /// that is deleted later takes its pending offsets with it.
    func requireTopics(
        of offsets: [KafkaPartition: GroupOffset], by deadline: MonotonicTime
    ) async throws {
        let topics = offsets.sorted { $0.key < $1.key }.map { (name: $0.topic, id: $1.topicID) }
        let gone = try await goneTopics(among: topics, by: deadline)
        if let topic = topics.first(where: { gone.contains($0.id) }) {
            throw ClientError.missing(.topic(topic.name))
        }
    }

    /// The ids of the topics that were deleted or replaced. Sends nothing for topics without ids.
    private func goneTopics(
        among topics: [(name: String, id: TopicID)], by deadline: MonotonicTime
    ) async throws -> Set<TopicID> {
        let identified = topics.filter { $0.id != .zero }
        if identified.isEmpty { return [] }
        var request = MetadataRequest()
        request.allowAutoTopicCreation = false
        request.topics = identified.map(\.name).exactSet.sortedTexts.map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = name
            return topic
        }
        let described = try await call(request, by: deadline).topics
        let current = Dictionary(described.map { (($0.name ?? "").exact, $0) }) { $1 }
        var gone: Set<TopicID> = []
        for (name, id) in identified {
            guard let topic = current[name] else { throw ClientError.omitted("topic \"\(name)\"") }
            let error = ClientError(topic.errorCode, "topic \"\(name)\"")
            if error?.isUnknownTopic == true || topic.topicId != .zero && topic.topicId != id {
                gone.insert(id)
            } else if let error, topic.topicId == .zero {
                throw error
            }
        }
        return gone
    }
}

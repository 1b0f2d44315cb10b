package import ApusPrimitives
package import ApusWireProtocol

extension Admin {
    /// A share group's start offsets with their lag. Partitions in which it has not started are left
    /// out, and so are those of deleted topics.
    package func shareOffsets(of group: String) async throws -> [TopicPartition: CommittedOffset] {
        try await sharePartitions(of: group).filter { $0.value.offset >= .zero }
    }

    /// The same, and with offset -1 the partitions that the group has, but has not started in.
    package func sharePartitions(
        of group: String, withProgress: Bool = false
    ) async throws -> [TopicPartition: CommittedOffset] {
        var asked = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup()
        (asked.groupId, asked.topics) = (group, nil)
        var request = DescribeShareGroupOffsetsRequest()
        (request.groups, request.includesProgress) = ([asked], withProgress)
        return try await askShareCoordinator(of: group, request) { response in
            guard let found = response.groups.first else {
                throw ClientError.omitted("group \"\(group)\"")
            }
            if let error = ClientError(group: group, found.errorCode, reason: found.errorMessage) {
                throw error
            }
            var offsets: [TopicPartition: CommittedOffset] = [:]
            for topic in found.topics {
                for part in topic.partitions {
                    let partition = TopicPartition(topic.topicName, part.partitionIndex)
                    if part.errorCode == ErrorCode.unknownTopicOrPartition.rawValue { continue }
                    try ClientError.check(
                        part.errorCode, "partition \(partition)", reason: part.errorMessage)
                    offsets[partition] = CommittedOffset(
                        offset: Offset(part.startOffset), lag: part.lag < 0 ? nil : part.lag)
                    offsets[partition]?.backlog = ShareBacklog(part)
                    offsets[partition]?.progress = ShareProgress(part.progress)
                }
            }
            return offsets
        }
    }

    /// Sets the start offsets of a share group without members, and creates the group if necessary.
    ///
    /// - Returns: the error of each partition whose offset was not set.
    package func setShareOffsets(
        of group: String, to offsets: [TopicPartition: Offset],
        progress: [TopicPartition: ShareProgress] = [:]
    ) async throws -> [TopicPartition: ClientError] {
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = group
        request.topics = offsets.sorted { $0.key < $1.key }.byTopic(\.key.topic).map { name, all in
            var topic = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic()
            topic.topicName = name
            topic.partitions = all.map { partition, offset in
                var part = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition()
                part.partitionIndex = partition.partition.rawValue
                part.startOffset = offset.rawValue
                part.progress = progress[partition]?.bytes ?? .empty
                return part
            }
            return topic
        }
        return try await askShareCoordinator(of: group, request) { response in
            try ClientError.check(
                response.errorCode, "group \"\(group)\"", reason: response.errorMessage)
            try Self.expect(
                offsets.count, in: response.responses.flatMap(\.partitions),
                about: "group \"\(group)\"")
            return try Self.failures(
                response.responses.flatMap { topic in
                    topic.partitions.map { (topic.topicName, $0.partitionIndex, $0.errorCode) }
                }, of: group)
        }
    }

    /// Deletes what a share group without members has stored about a topic.
    package func deleteShareOffsets(of group: String, topic: String) async throws {
        var named = DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic()
        named.topicName = topic
        var request = DeleteShareGroupOffsetsRequest()
        (request.groupId, request.topics) = (group, [named])
        try await askShareCoordinator(of: group, request) { response in
            let errors =
                [ClientError(group: group, response.errorCode, reason: response.errorMessage)]
                + response.responses.map {
                    ClientError(topic: topic, $0.errorCode, reason: $0.errorMessage)
                }
            for case let error? in errors { throw error }
            try Self.expect(1, in: response.responses, about: "topic \"\(topic)\"")
        }
    }

    /// - Parameter read: throws an error in the response. One that is retriable is retried.
    private func askShareCoordinator<Request: RequestMessage, Answer: Sendable>(
        of group: String, _ request: Request,
        _ read: @escaping @Sendable (Request.Response) throws -> Answer
    ) async throws -> Answer {
        do {
            return try await askCoordinator(of: group) { connection, deadline in
                try read(try await connection.call(request, by: deadline))
            }
        } catch let error as ClientError {
            throw error.explained(forShareGroup: group)
        }
    }
}

internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

// The requests of backup and restore. Both work with whole batches, markers and producer ids, which
// the consumer and the producer hide.

extension Cluster {
    struct FetchPosition {
        let partition: TopicPartition
        let topicID: TopicID
        let offset: Offset
    }

    /// One fetch that does not wait, sent to the leader of the first partition.
    nonisolated func fetch(
        _ positions: [FetchPosition], readsCommitted: Bool = true
    ) async throws -> [TopicPartition: FetchResponse.PartitionData] {
        guard let first = positions.first else { return [:] }
        var request = FetchRequest()
        (request.isolationLevel, request.maxBytes) = (readsCommitted ? 1 : 0, 16 << 20)
        var names: [TopicID: String] = [:]
        for position in positions {
            if request.topics.last?.topic != position.partition.topic {
                var topic = FetchRequest.FetchTopic()
                (topic.topic, topic.topicId) = (position.partition.topic, position.topicID)
                request.topics.append(topic)
                names[topic.topicId] = topic.topic
            }
            var part = FetchRequest.FetchPartition()
            part.partition = position.partition.partition.rawValue
            (part.fetchOffset, part.partitionMaxBytes) = (position.offset.rawValue, 4 << 20)
            request.topics[request.topics.count - 1].partitions.append(part)
        }
        // From version 13 on topics are named by id, so a new topic of the same name is not read.
        let response = try await callLeader(
            of: first.partition, request, atMost: names[.zero] == nil ? .max : 12)
        if let error = ClientError.refusal(response.errorCode, of: "a fetch") { throw error }
        var fetched: [TopicPartition: FetchResponse.PartitionData] = [:]
        for topic in response.responses {
            let name = topic.topic.isEmpty ? names[topic.topicId] ?? "" : topic.topic
            for part in topic.partitions {
                fetched[
                    TopicPartition(topic: name, partition: PartitionIndex(part.partitionIndex))] =
                    part
            }
        }
        return fetched
    }

    private static func request(_ batch: Bytes, to partition: TopicPartition) -> ProduceRequest {
        var part = ProduceRequest.PartitionProduceData()
        (part.index, part.records) = (partition.partition.rawValue, .bytes(batch))
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = (partition.topic, [part])
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 20_000, [topic])
        return request
    }

    /// Appends consecutive batches of an idempotent producer, and returns their offsets.
    ///
    /// - Precondition: there are at most five, and the partition knows the producer unless there is one.
    ///   Only then does it refuse a batch that overtakes another, and recognise each one that is sent again.
    nonisolated func produce(_ batches: [Bytes], to partition: TopicPartition) async throws
        -> [Offset]
    {
        let requests = batches.map { Self.request($0, to: partition) }
        let responses = try? await callLeader(of: partition, pipelining: requests, atMost: 12)
        var offsets = (responses ?? []).map { $0.responses.first?.partitionResponses.first }
            .prefix { $0?.errorCode == 0 }.map { Offset($0?.baseOffset ?? -1) }
        // From the first failure on, one at a time and with retries.
        for request in requests[offsets.count...] {
            offsets.append(try await produce(request, to: partition))
        }
        return offsets
    }

    private nonisolated func produce(
        _ request: ProduceRequest, to partition: TopicPartition
    ) async throws -> Offset {
        try await untilSettled {
            let response = try await callLeader(of: partition, request, atMost: 12)
            let result = response.responses.first?.partitionResponses.first
            if let error = ClientError.refusal(
                result?.errorCode ?? ErrorCode.unknownServerError.rawValue,
                of: "partition \(partition)", reason: result?.errorMessage)
            {
                throw error
            }
            return Offset(result?.baseOffset ?? -1)
        }
    }

    /// A new id for an idempotent producer, whose epoch is 0.
    nonisolated func newProducerID() async throws -> ProducerID {
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (nil, .max)
        return try await untilSettled {
            // Any broker will do.
            let response = try await callCoordinator(of: "apus-restore", request)
            if let error = ClientError.refusal(response.errorCode, of: "a producer id") {
                throw error
            }
            return ProducerID(response.producerId)
        }
    }

    /// Commits offsets in one topic, with their metadata, for a group without members.
    nonisolated func commit(
        _ offsets: [PartitionIndex: CommittedOffset], in topic: ClusterMetadata.Topic,
        for group: String
    ) async throws {
        var entry = OffsetCommitRequest.OffsetCommitRequestTopic()
        (entry.name, entry.topicId) = (topic.name, topic.id)
        entry.partitions = offsets.sorted { $0.key < $1.key }.map { index, committed in
            var part = OffsetCommitRequest.OffsetCommitRequestPartition()
            (part.partitionIndex, part.committedOffset) = (
                index.rawValue, committed.offset.rawValue
            )
            part.committedMetadata = committed.metadata
            return part
        }
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (group, [entry])
        try await untilSettled {
            let response = try await callCoordinator(of: group, request)
            for code in response.topics.flatMap(\.partitions).map(\.errorCode) {
                let hasMembers = code == ErrorCode.unknownMemberId.rawValue
                if let error = ClientError.refusal(
                    code, of: "group \"\(group)\"",
                    reason: hasMembers ? "it has members; stop them first" : nil)
                {
                    throw error
                }
            }
        }
    }

    /// One offset of each partition. Throws unless all are known.
    nonisolated func offsets(
        of partitions: [TopicPartition], at query: OffsetQuery
    ) async throws -> [TopicPartition: Offset] {
        try await Admin(self).offsets(of: partitions, at: query).mapValues { try $0.get() ?? .zero }
    }
}

extension ClientError {
    /// nil for "no error".
    static func refusal(_ code: Int16, of subject: String, reason: String? = nil) -> ClientError? {
        code == 0 ? nil : .refused(Refusal(subject, code: code, reason: reason))
    }
}

extension FetchResponse.PartitionData {
    var aborted: AbortedTransactions {
        AbortedTransactions(
            (abortedTransactions ?? []).map { (ProducerID($0.producerId), Offset($0.firstOffset)) })
    }

    var batches: RecordBatches {
        if case .bytes(let bytes)? = records { RecordBatches(bytes) } else { RecordBatches(.empty) }
    }
}

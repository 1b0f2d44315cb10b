internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ProduceRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<ProduceResponse> {
        if let id = transactionalId, !access.allows(.write, .transactionalID(id)) {
            let all = answers(to: topicData, .transactionalIdAuthorizationFailed)
            return refusal("to write with the transactional id '\(id)'") { $0.responses = all }
        }
        let refused = access.takeRefused(from: &topicData, .write) {
            access.topic($0.name, $0.topicId)
        }
        if refused.isEmpty { return .allowed }
        let answers = answers(to: refused, .topicAuthorizationFailed)
        if acks == 0 {
            return .closed("the client is not authorized to write to \(refused[0].name)")
        }
        return .partly { $0.responses += answers }
    }

    private func refusal(
        _ what: String, _ fill: (inout ProduceResponse) -> Void
    ) -> Verdict<ProduceResponse> {
        if acks == 0 { return .closed("the client is not authorized \(what)") }
        var response = ProduceResponse()
        fill(&response)
        return .refused(response)
    }

    private func answers(
        to topics: [TopicProduceData], _ code: ErrorCode
    ) -> [ProduceResponse.TopicProduceResponse] {
        topics.map { topic in
            var answer = ProduceResponse.TopicProduceResponse()
            (answer.name, answer.topicId) = (topic.name, topic.topicId)
            answer.partitionResponses = topic.partitionData.results { part, data in
                part.index = data.index
                part.fill(Refusal(code, "Authorization failed."))
            }
            return answer
        }
    }
}

extension FetchRequest: GuardedRequest {
    /// In a session the client names a partition once, and leave may be taken back later: then the session goes
    /// on until it is recreated, as in Kafka each fetch is checked. So what is answered is checked, too.
    mutating func restrict(to access: Access) -> Verdict<FetchResponse> {
        if replicaId >= 0 || replicaState.replicaId >= 0 {
            if access.allows(.clusterAction, .cluster) { return .allowed }
            return .refused(.notAllowed(.clusterAuthorizationFailed))
        }
        let refused = access.takeRefused(from: &topics, .read) {
            access.topic($0.topic, $0.topicId)
        }
        let answers = refused.map { topic in
            var answer = FetchResponse.FetchableTopicResponse()
            (answer.topic, answer.topicId) = (topic.topic, topic.topicId)
            answer.partitions = topic.partitions.map {
                FetchResponse.PartitionData.refused($0.partition)
            }
            return answer
        }
        if answers.isEmpty, sessionId == 0 { return .allowed }
        if !answers.isEmpty {
            // A session would forget what was refused: who is in one makes it again, and until leave is given
            // there is none. Nobody waits for records to hear of a refusal.
            if sessionId != 0 { return .refused(.notAllowed(.fetchSessionIdNotFound)) }
            (sessionEpoch, maxWaitMs) = (-1, 0)
        }
        return .partly { response in
            for index in response.responses.indices {
                let topic = response.responses[index]
                let resource = access.topic(topic.topic, topic.topicId)
                if resource.map({ access.allows(.read, $0) }) ?? true { continue }
                response.responses[index].partitions = topic.partitions.map {
                    FetchResponse.PartitionData.refused($0.partitionIndex)
                }
            }
            response.responses += answers
        }
    }
}

extension FetchResponse.PartitionData {
    fileprivate static func refused(_ index: Int32) -> Self {
        var part = Self()
        part.partitionIndex = index
        part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
        (part.highWatermark, part.records) = (-1, .bytes(.empty))
        return part
    }
}

extension ListOffsetsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<ListOffsetsResponse> {
        // The controller compares the replicas' logs.
        if replicaId == Self.debuggingReplicaID, access.allows(.clusterAction, .cluster) {
            return .allowed
        }
        return access.restrict(
            &topics, to: .describe, on: { .topic($0.name) }, results: \.topics,
            deny: { answer, topic in
                answer.name = topic.name
                answer.partitions = topic.partitions.results { part, asked in
                    part.partitionIndex = asked.partitionIndex
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}

extension OffsetForLeaderEpochRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<OffsetForLeaderEpochResponse> {
        if access.allows(.clusterAction, .cluster) { return .allowed }
        return access.restrict(
            &topics, to: .describe, on: { .topic($0.topic) }, results: \.topics,
            deny: { answer, topic in
                answer.topic = topic.topic
                answer.partitions = topic.partitions.results { part, asked in
                    part.partition = asked.partition
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}

extension DeleteRecordsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DeleteRecordsResponse> {
        access.restrict(
            &topics, to: .delete, on: { .topic($0.name) }, results: \.topics,
            deny: { answer, topic in
                answer.name = topic.name
                answer.partitions = topic.partitions.results { part, asked in
                    (part.partitionIndex, part.lowWatermark) = (asked.partitionIndex, -1)
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}

extension DescribeProducersRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DescribeProducersResponse> {
        access.restrict(
            &topics, to: .read, on: { .topic($0.name) }, results: \.topics,
            deny: { answer, topic in
                answer.name = topic.name
                answer.partitions = topic.partitionIndexes.results { part, index in
                    part.partitionIndex = index
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}

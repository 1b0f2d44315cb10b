internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ProduceRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<ProduceResponse> {
        if let id = transactionalId, !access.allows(.write, .transactionalID(id)) {
            if acks == 0 {
                return .closed(
                    "the client is not authorized to write with the transactional id '\(id)'")
            }
            let refusal = Refusal(.transactionalIdAuthorizationFailed, "Authorization failed.")
            return .refused(.with { $0.responses = topicData.answers(refusal) })
        }
        let refused = access.takeRefused(from: &topicData, .write) {
            access.topic($0.name, $0.topicId)
        }
        if refused.isEmpty { return .allowed }
        let answers = refused.answers(Refusal(.topicAuthorizationFailed, "Authorization failed."))
        if acks == 0 {
            return .closed("the client is not authorized to write to \(refused[0].name)")
        }
        return .partly { $0.responses += answers }
    }

}

extension [ProduceRequest.TopicProduceData] {
    /// The same error for each partition.
    func answers(_ refusal: Refusal) -> [ProduceResponse.TopicProduceResponse] {
        messages { answer, topic in
            (answer.name, answer.topicId) = (topic.name, topic.topicId)
            answer.partitionResponses = topic.partitionData.messages { part, data in
                part.index = data.index
                part.fill(refusal)
            }
        }
    }
}

extension FetchRequest: GuardedRequest {
    /// In a session the client names a partition once, and leave may be taken back later: then the session goes
    /// on until it is recreated, as in Kafka each fetch is checked. So what is answered is checked, too.
    mutating func restrict(to access: Access) -> Verdict<FetchResponse> {
        if replicaId >= 0 || replicaState.replicaId >= 0 {
            if access.allows(.clusterAction, .cluster) { return .allowed }
            return .refused(.error(.clusterAuthorizationFailed))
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
            if sessionId != 0 { return .refused(.error(.fetchSessionIdNotFound)) }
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
                answer.partitions = topic.partitions.messages { part, asked in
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
                answer.partitions = topic.partitions.messages { part, asked in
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
                answer.partitions = topic.partitions.messages { part, asked in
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
                answer.partitions = topic.partitionIndexes.messages { part, index in
                    part.partitionIndex = index
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}

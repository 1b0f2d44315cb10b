internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension InitProducerIdRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<InitProducerIdResponse> {
        if let id = transactionalId {
            return access.allows(.write, .transactionalID(id))
                ? .allowed : .refused(.error(.transactionalIdAuthorizationFailed))
        }
        // Who may write anywhere may do so without duplicates (KIP-679).
        return access.allows(.idempotentWrite, .cluster)
            || access.allowsSomewhere(.write, with: .topic)
            ? .allowed : .refused(.error(.clusterAuthorizationFailed))
    }
}
extension InitProducerIdResponse: RefusableResponse {}

extension AddOffsetsToTxnRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<AddOffsetsToTxnResponse> {
        if !access.allows(.write, .transactionalID(transactionalId)) {
            return .refused(.error(.transactionalIdAuthorizationFailed))
        }
        return access.allows(.read, .group(groupId))
            ? .allowed : .refused(.error(.groupAuthorizationFailed))
    }
}
extension AddOffsetsToTxnResponse: RefusableResponse {}

extension EndTxnRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<EndTxnResponse> {
        access.allows(.write, .transactionalID(transactionalId))
            ? .allowed : .refused(.error(.transactionalIdAuthorizationFailed))
    }
}
extension EndTxnResponse: RefusableResponse {}

extension AddPartitionsToTxnRequest: GuardedRequest {
    /// From version 4 on brokers ask, for several transactions at once. A client's request is refused as a whole:
    /// with some of its partitions missing, nothing may be written.
    func restrict(to access: Access) -> Verdict<AddPartitionsToTxnResponse> {
        if !transactions.isEmpty {
            return access.allows(.clusterAction, .cluster)
                ? .allowed : .refused(.error(.clusterAuthorizationFailed))
        }
        let mayHaveID = access.allows(.write, .transactionalID(v3AndBelowTransactionalId))
        let refused = v3AndBelowTopics.map(\.name).filter { !access.allows(.write, .topic($0)) }
            .exactSet
        if mayHaveID, refused.isEmpty { return .allowed }
        var response = AddPartitionsToTxnResponse()
        response.resultsByTopicV3AndBelow = v3AndBelowTopics.map { topic in
            let code: ErrorCode =
                !mayHaveID
                ? .transactionalIdAuthorizationFailed
                : refused.contains(topic.name) ? .topicAuthorizationFailed : .operationNotAttempted
            var answer = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult()
            answer.name = topic.name
            answer.resultsByPartition = topic.partitions.messages { part, index in
                (part.partitionIndex, part.partitionErrorCode) = (index, code.rawValue)
            }
            return answer
        }
        return .refused(response)
    }
}
extension AddPartitionsToTxnResponse: RefusableResponse {}

extension TxnOffsetCommitRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<TxnOffsetCommitResponse> {
        let whole: ErrorCode? =
            if !access.allows(.write, .transactionalID(transactionalId)) {
                .transactionalIdAuthorizationFailed
            } else {
                access.allows(.read, .group(groupId)) ? nil : .groupAuthorizationFailed
            }
        let refused =
            whole == nil ? access.takeRefused(from: &topics, .read) { .topic($0.name) } : topics
        let code = whole ?? .topicAuthorizationFailed
        let answers = refused.answers(code)
        if whole != nil { return .refused(.with { $0.topics = answers }) }
        return answers.isEmpty ? .allowed : .partly { $0.topics += answers }
    }
}

extension DescribeTransactionsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DescribeTransactionsResponse> {
        let refused = access.takeRefused(from: &transactionalIds, .describe) {
            .transactionalID($0)
        }
        let answers = refused.map { id in
            var answer = DescribeTransactionsResponse.TransactionState()
            answer.transactionalId = id
            answer.errorCode = ErrorCode.transactionalIdAuthorizationFailed.rawValue
            return answer
        }
        return .partly { response in
            for index in response.transactionStates.indices {
                response.transactionStates[index].topics.removeAll {
                    !access.allows(.describe, .topic($0.topic))
                }
            }
            response.transactionStates += answers
        }
    }
}

extension ListTransactionsRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ListTransactionsResponse> {
        // Whoever may write markers must see every transaction, or a hidden one would seem to hang.
        // Brokers also ask each other before `__transaction_state` is deleted.
        if access.allows(.clusterAction, .cluster) || access.allows(.alter, .cluster) {
            return .allowed
        }
        return .partly { response in
            response.transactionStates.removeAll {
                !access.allows(.describe, .transactionalID($0.transactionalId))
            }
        }
    }
}

extension [TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic] {
    /// The same error for each partition.
    func answers(_ code: ErrorCode) -> [TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic] {
        if isEmpty { return [] }
        return messages { answer, topic in
            answer.name = topic.name
            answer.partitions = topic.partitions.messages { part, asked in
                (part.partitionIndex, part.errorCode) = (asked.partitionIndex, code.rawValue)
            }
        }
    }
}

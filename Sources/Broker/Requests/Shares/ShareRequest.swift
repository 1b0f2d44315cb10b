internal import ApusGroupsAndTransactions
internal import ApusPrimitives
internal import ApusWireProtocol

/// What ShareFetch and ShareAcknowledge have in common.
struct ShareRequest: Sendable {
    struct Acknowledged: Sendable {
        let key: SharePartitionKey
        var acknowledgements: Result<Acknowledgements, Refusal>
    }

    let member: ShareMember
    let epoch: Int32
    /// One for each partition, however often the request names it.
    private(set) var acknowledged: [Acknowledged] = []
    private var positions: [SharePartitionKey: Int] = [:]
    /// To the session's partitions; nil for a ShareAcknowledge.
    private(set) var changes: (added: [SharePartitionKey], forgotten: [SharePartitionKey])?

    init(_ request: ShareFetchRequest) throws(Refusal) {
        member = try ShareMember(group: request.groupId, id: request.memberId)
        epoch = request.shareSessionEpoch
        try check(request.topics.reduce(0) { $0 + $1.partitions.count })
        try check(request.forgottenTopicsData.reduce(0) { $0 + $1.partitions.count })
        var added: [SharePartitionKey] = []
        for topic in request.topics {
            for partition in topic.partitions {
                let key = key(topic.topicId, partition.partitionIndex)
                added.append(key)
                if partition.acknowledgementBatches.isEmpty { continue }
                add(partition.acknowledgementBatches, of: key, isRenewal: request.isRenewAck)
            }
        }
        let forgotten = request.forgottenTopicsData.flatMap { topic in
            topic.partitions.map { key(topic.topicId, $0) }
        }
        changes = (added, forgotten)

        if epoch == 0, !acknowledged.isEmpty {
            throw Refusal(
                .invalidRequest, "a request that opens a share session cannot acknowledge")
        }
        guard (0...1).contains(request.shareAcquireMode) else {
            throw Refusal(.invalidRequest, "unknown acquire mode \(request.shareAcquireMode)")
        }
        if request.isRenewAck,
            (request.maxBytes, request.minBytes, request.maxRecords, request.maxWaitMs) != (
                0, 0, 0, 0
            )
        {
            throw Refusal(.invalidRequest, "a request that renews locks cannot fetch or wait")
        }
    }

    init(_ request: ShareAcknowledgeRequest) throws(Refusal) {
        member = try ShareMember(group: request.groupId, id: request.memberId)
        epoch = request.shareSessionEpoch
        if epoch == 0 {
            throw Refusal(.invalidShareSessionEpoch, "only a ShareFetch opens a share session")
        }
        try check(request.topics.reduce(0) { $0 + $1.partitions.count })
        for topic in request.topics {
            for partition in topic.partitions {
                add(
                    partition.acknowledgementBatches,
                    of: key(topic.topicId, partition.partitionIndex),
                    isRenewal: request.isRenewAck)
            }
        }
    }

    private func check(_ partitionCount: Int) throws(Refusal) {
        if partitionCount <= member.partitionLimit { return }
        throw Refusal(
            .invalidRequest,
            "a request may list \(member.partitionLimit) partitions at most")
    }

    private func key(_ topic: TopicID, _ index: Int32) -> SharePartitionKey {
        SharePartitionKey(group: member.group, topic: topic, partition: PartitionIndex(index))
    }

    private mutating func add(
        _ batches: [some AcknowledgedBatch], of key: SharePartitionKey, isRenewal: Bool
    ) {
        let position = positions[key] ?? acknowledged.count
        if position == acknowledged.count {
            positions[key] = position
            acknowledged.append(
                Acknowledged(key: key, acknowledgements: .success(.init(isRenewal: isRenewal))))
        }
        let parsed = Result { () throws(Refusal) in
            // Taken out, so that adding to it does not copy it.
            var all = try exchange(
                &acknowledged[position].acknowledgements, with: .success(.init())
            ).get()
            for batch in batches {
                try all.add(
                    first: batch.firstOffset, last: batch.lastOffset, types: batch.acknowledgeTypes)
            }
            return all
        }
        acknowledged[position].acknowledgements = parsed
    }
}

private protocol AcknowledgedBatch {
    var firstOffset: Int64 { get }
    var lastOffset: Int64 { get }
    var acknowledgeTypes: [Int8] { get }
}
extension ShareFetchRequest.AcknowledgementBatch: AcknowledgedBatch {}
extension ShareAcknowledgeRequest.AcknowledgementBatch: AcknowledgedBatch {}

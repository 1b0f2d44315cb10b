import ApusPrimitives
import ApusSimulation
import ApusWireProtocol

@testable import ApusSimulation

// Groups of one member, and the transactions of one producer.

extension ModelLog {
    func group(_ request: any RequestMessage, _ codes: ResponseCodes)
        -> (any ResponseMessage)?
    {
        switch request {
        case let request as JoinGroupRequest:
            var response = JoinGroupResponse()
            (response.errorCode, response.protocolName) = (codes.whole, "range")
            if codes.isRefused { return response }
            generation += 1
            (response.generationId, response.memberId, response.leader) = (generation, "m", "m")
            response.members = [
                make { ($0.memberId, $0.metadata) = ("m", request.protocols[0].metadata) }
            ]
            return response
        case let request as SyncGroupRequest:
            var response = SyncGroupResponse()
            response.errorCode = codes.whole
            if codes.isRefused { return response }
            response.assignment = request.assignments.first?.assignment ?? .empty
            return response
        case is HeartbeatRequest: return make { $0.errorCode = codes.whole } as HeartbeatResponse
        case is LeaveGroupRequest: return make { $0.errorCode = codes.whole } as LeaveGroupResponse
        case is ConsumerGroupHeartbeatRequest:
            var response = ConsumerGroupHeartbeatResponse()
            response.errorCode = codes.whole
            if codes.isRefused { return response }
            (response.memberEpoch, response.heartbeatIntervalMs) = (1, 1000)
            response.assignment = .init()
            response.assignment?.topicPartitions = [
                make { ($0.topicId, $0.partitions) = (Self.topicID, [0]) }
            ]
            return response
        case is OffsetFetchRequest: return committedOffsets(codes)
        case let request as OffsetCommitRequest:
            if !codes.isRefused { committed = request.topics[0].partitions[0].committedOffset }
            var topic = OffsetCommitResponse.OffsetCommitResponseTopic()
            (topic.name, topic.topicId) = ("t", Self.topicID)
            topic.partitions = [make { $0.errorCode = codes.part }]
            return make { $0.topics = [topic] } as OffsetCommitResponse
        default: return nil
        }
    }

    /// In the layouts of all versions.
    private func committedOffsets(_ codes: ResponseCodes) -> OffsetFetchResponse {
        var response = OffsetFetchResponse()
        response.errorCode = codes.whole
        response.groups = [make { ($0.groupId, $0.errorCode) = ("g", codes.whole) }]
        if codes.whole != 0 { return response }
        let isUnstable = transaction.offset != nil && !codes.isRefused
        let code = isUnstable ? ErrorCode.unstableOffsetCommit.rawValue : codes.part
        let found: (Int16, Int64, Int32) = (code, code == 0 ? committed : -1, 0)
        response.topics = [make { $0.name = "t" }]
        response.topics[0].partitions = [
            make { ($0.errorCode, $0.committedOffset, $0.committedLeaderEpoch) = found }
        ]
        response.groups[0].topics = [make { ($0.name, $0.topicId) = ("t", Self.topicID) }]
        response.groups[0].topics[0].partitions = [
            make { ($0.errorCode, $0.committedOffset, $0.committedLeaderEpoch) = found }
        ]
        return response
    }

    // MARK: Share groups

    private static let lockMilliseconds: Int32 = 4500

    func share(_ request: any RequestMessage, _ codes: ResponseCodes) throws
        -> (any ResponseMessage)?
    {
        switch request {
        case is ShareGroupHeartbeatRequest:
            var response = ShareGroupHeartbeatResponse()
            response.errorCode = codes.whole
            if codes.isRefused { return response }
            (response.memberEpoch, response.heartbeatIntervalMs) = (1, 1000)
            response.assignment = .init()
            response.assignment?.topicPartitions = [
                make { ($0.topicId, $0.partitions) = (Self.topicID, [0]) }
            ]
            return response
        case let request as ShareFetchRequest: return try acquire(request, codes)
        case let request as ShareAcknowledgeRequest:
            var response = ShareAcknowledgeResponse()
            response.errorCode = codes.whole
            if codes.whole != 0 { return response }
            response.responses = [make { $0.topicId = Self.topicID }]
            response.responses[0].partitions = [make { $0.errorCode = codes.part }]
            for batch in request.topics.flatMap(\.partitions).flatMap(\.acknowledgementBatches)
            where codes.part == 0 {
                acknowledge(batch.firstOffset...batch.lastOffset, batch.acknowledgeTypes)
            }
            return response
        default: return nil
        }
    }

    private func acknowledge(_ offsets: ClosedRange<Int64>, _ types: [Int8]) {
        if types == [AcknowledgeType.accept.rawValue] { accepted.formUnion(offsets) }
    }

    private func acquire(_ request: ShareFetchRequest, _ codes: ResponseCodes) throws
        -> ShareFetchResponse
    {
        var response = ShareFetchResponse()
        response.errorCode = codes.whole
        if codes.whole != 0 { return response }
        var part = ShareFetchResponse.PartitionData()
        part.errorCode = codes.part
        for batch in request.topics.flatMap(\.partitions).flatMap(\.acknowledgementBatches) {
            part.acknowledgeErrorCode = codes.acknowledgement
            if part.acknowledgeErrorCode != 0 { break }
            acknowledge(batch.firstOffset...batch.lastOffset, batch.acknowledgeTypes)
        }
        let now = agenda.now
        let free = readable.first { !accepted.contains($0) && locks[$0] ?? now <= now }
        isIdle = free == nil
        if let free, part.errorCode == 0 {
            locks[free] = now.adding(milliseconds: Int64(Self.lockMilliseconds))
            part.records = .bytes(try batch(at: free))
            part.acquiredRecords = [
                make { ($0.firstOffset, $0.lastOffset, $0.deliveryCount) = (free, free, 1) }
            ]
        }
        response.acquisitionLockTimeoutMs = Self.lockMilliseconds
        response.responses = [make { ($0.topicId, $0.partitions) = (Self.topicID, [part]) }]
        return response
    }

    // MARK: Transactions

    func transact(_ request: any RequestMessage, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        switch request {
        case is InitProducerIdRequest:
            var response = InitProducerIdResponse()
            response.errorCode = codes.whole
            if codes.isRefused { return response }
            // An idempotent producer raises its own epoch, so they are far apart.
            (epoch, transaction) = (epoch + 100, ([], nil))
            (response.producerId, response.producerEpoch) = (7, epoch)
            return response
        case is AddPartitionsToTxnRequest:
            var response = AddPartitionsToTxnResponse()
            response.resultsByTopicV3AndBelow = [make { $0.name = "t" }]
            response.resultsByTopicV3AndBelow[0].resultsByPartition = [
                make { $0.partitionErrorCode = codes.part }
            ]
            return response
        case is AddOffsetsToTxnRequest:
            return make { $0.errorCode = codes.whole } as AddOffsetsToTxnResponse
        case let request as TxnOffsetCommitRequest:
            if !codes.isRefused {
                transaction.offset = request.topics[0].partitions[0].committedOffset
            }
            var response = TxnOffsetCommitResponse()
            response.topics = [make { $0.name = "t" }]
            response.topics[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case let request as EndTxnRequest:
            var response = EndTxnResponse()
            response.errorCode = codes.whole
            if codes.isRefused { return response }
            if request.committed {
                written += transaction.values
                committed = transaction.offset ?? committed
            }
            transaction = ([], nil)
            if release == .newest { epoch += 1 }
            (response.producerId, response.producerEpoch) = (7, epoch)
            return response
        default: return nil
        }
    }
}

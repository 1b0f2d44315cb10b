internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// TxnOffsetCommit, versions 0 to 5: stores how far a group has read, as part of a transaction
/// (KIP-447). Until that ends, whoever asks for stable offsets hears UNSTABLE_OFFSET_COMMIT.
///
/// - Member and generation are checked from 3 on, where they are given.
/// - Before the first offsets of a transaction its coordinator is asked (KIP-890); from 5 on the group's
///   partition is added to the transaction so, and no AddOffsetsToTxn comes before.
struct TxnOffsetCommitHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    let view: CurrentView
    let groups: GroupCoordinator
    let verifier: TransactionVerifier

    static func writtenTopic(_: TxnOffsetCommitRequest) -> String? { CoordinatorTopic.offsets }

    func handle(_ request: TxnOffsetCommitRequest, _ call: Call<TxnOffsetCommitResponse>) {
        let call = call.holdingConnection()
        let cluster = view.now
        let writer = TransactionalWriter(
            id: ProducerID(request.producerId), epoch: ProducerEpoch(request.producerEpoch))
        let adds = call.version >= 5
        guard adds || cluster.settings.verifiesTransactions else {
            return commit(request, by: writer, .unneeded, call)
        }
        // The group may come here in the next moment: nothing is taken for it without a proof.
        guard let id = groups.partition(of: request.groupId, in: cluster.image),
            let partition = try? cluster.partition(id.topic, id.partition.rawValue),
            let proof = try? partition.proofNeeded(by: writer)
        else { return call.answer(TxnOffsetCommitResponse(request, .notCoordinator)) }
        if case .open = proof { return commit(request, by: writer, proof, call) }
        let question = TransactionVerifier.Question(
            transactionalID: request.transactionalId, writer: writer, partitions: [id],
            adds: adds)
        let finish: TransactionVerifier.Answer = { codes in
            let code = codes.first ?? .unknownServerError
            if code == .noError { return commit(request, by: writer, proof, call) }
            call.answer(
                TxnOffsetCommitResponse(request, code.ofOffsetCommit(call.version)))
        }
        let codes = verifier.verify(
            question, in: cluster, keeping: call.requestBytes, orElse: finish)
        if let codes { finish(codes) }
    }

    private func commit(
        _ request: TxnOffsetCommitRequest, by writer: TransactionalWriter,
        _ proof: TransactionProof, _ call: Call<TxnOffsetCommitResponse>
    ) {
        let write = TransactionalWrite(by: writer, proof)
        groups.commit(OffsetCommitRequest(request), in: write, for: call, view.now.image) {
            call.answer(TxnOffsetCommitResponse($0))
        }
    }
}

extension ErrorCode {
    /// What a producer hears that sends offsets, where the coordinator of its transaction refuses.
    fileprivate func ofOffsetCommit(_ version: Int16) -> ErrorCode {
        switch self {
        case .producerFenced: .invalidProducerEpoch
        case .notLeaderOrFollower: .notCoordinator
        case .networkException: .coordinatorLoadInProgress
        case .concurrentTransactions: version < 5 ? .coordinatorLoadInProgress : self
        case .transactionAbortable: version < 4 ? .invalidTxnState : self
        default: self
        }
    }
}

extension OffsetCommitRequest {
    fileprivate init(_ request: TxnOffsetCommitRequest) {
        self.init()
        groupId = request.groupId
        generationIdOrMemberEpoch = request.generationId
        memberId = request.memberId
        groupInstanceId = request.groupInstanceId
        retentionTimeMs = -1
        topics = request.topics.map { topic in
            var committed = OffsetCommitRequestTopic()
            committed.name = topic.name
            committed.partitions = topic.partitions.map { partition in
                var part = OffsetCommitRequestPartition()
                part.partitionIndex = partition.partitionIndex
                part.committedOffset = partition.committedOffset
                part.committedLeaderEpoch = partition.committedLeaderEpoch
                part.committedMetadata = partition.committedMetadata
                return part
            }
            return committed
        }
    }
}

extension TxnOffsetCommitResponse {
    /// One code for all partitions.
    fileprivate init(_ request: TxnOffsetCommitRequest, _ code: ErrorCode) {
        self.init()
        topics = request.topics.answers(code)
    }

    fileprivate init(_ topics: [OffsetCommitResponse.OffsetCommitResponseTopic]) {
        self.init()
        self.topics = topics.map { topic in
            var answer = TxnOffsetCommitResponseTopic()
            answer.name = topic.name
            answer.partitions = topic.partitions.map { partition in
                var part = TxnOffsetCommitResponsePartition()
                part.partitionIndex = partition.partitionIndex
                part.errorCode = partition.errorCode
                return part
            }
            return answer
        }
    }
}

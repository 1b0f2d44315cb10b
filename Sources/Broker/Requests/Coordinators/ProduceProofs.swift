internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Why the partitions of one transactional produce request may take its batches, or why not.
struct ProduceProofs: Sendable {
    /// Where a batch stands in its request: the number of its topic, and its number there.
    typealias Place = (topic: Int, part: Int)

    /// By place; empty without a transactional id. nil where a batch cannot be read, or its partition is not
    /// led here or not for clients: it is refused for that.
    private var known: [[Result<TransactionProof, Refusal>?]] = []
    /// Of the question's partitions.
    private var askedPlaces: [Place] = []
    /// The client leaves it to the brokers to add partitions to its transaction.
    private let adds: Bool
    /// What the coordinator has to be asked; nil where nothing.
    private(set) var question: TransactionVerifier.Question?

    /// From Produce 12 on the leaders add the partitions to the transaction (KIP-890).
    static let firstVersionThatAdds: Int16 = 12

    /// Looks at what the partitions know themselves.
    init(_ request: ProduceRequest, version: Int16, in cluster: ClusterView) {
        adds = version >= Self.firstVersionThatAdds
        guard let id = request.transactionalId else { return }
        var writer: TransactionalWriter?
        var asked: [TopicPartition] = []
        for topic in request.topicData {
            let name = version >= 13 ? cluster.image.topic(topic.topicId)?.name : topic.name
            let replicas =
                name.map { InternalTopics.contains($0) ? [] : cluster.partitions(of: $0) } ?? []
            let proofs = topic.partitionData.indices.map {
                part -> Result<TransactionProof, Refusal>? in
                let data = topic.partitionData[part]
                guard replicas.indices.contains(Int(data.index)),
                    let partition = replicas[Int(data.index)], partition.isLeading,
                    case .bytes(let bytes) = data.records,
                    let header = RecordBatchHeader(transactional: bytes)
                else { return nil }
                let found = TransactionalWriter(header)
                // A request has one producer; batches of another find no proof.
                if found != writer ?? found {
                    return .success(.open(partition.generation.leaderEpoch))
                }
                writer = found
                guard adds || cluster.settings.verifiesTransactions else {
                    return .success(.unneeded)
                }
                let proof = Result { () throws(Refusal) in
                    try partition.proofNeeded(by: found, sequence: header.baseSequence)
                }
                if case .success(.verified) = proof {
                    if asked.isEmpty {
                        asked.reserveCapacity(topic.partitionData.count)
                        askedPlaces.reserveCapacity(topic.partitionData.count)
                    }
                    asked.append(partition.id)
                    askedPlaces.append((known.count, part))
                }
                return proof
            }
            known.append(proofs)
        }
        if let writer, !asked.isEmpty {
            question = .init(transactionalID: id, writer: writer, partitions: asked, adds: adds)
        }
    }

    var hasRefusal: Bool {
        known.contains { $0.contains { if case .failure? = $0 { true } else { false } } }
    }

    /// Takes in what the coordinator says of the question's partitions.
    ///
    /// - Parameter errors: of the partitions that it does not confirm, maybe among others.
    mutating func answered(errors: [TopicPartition: ErrorCode], version: Int16) {
        guard let question = question.take(), !errors.isEmpty else { return }
        for (place, partition) in zip(askedPlaces, question.partitions) {
            guard let code = errors[partition] else { continue }
            known[place.topic][place.part] = .failure(
                Refusal(
                    code.ofProduce(version),
                    "the coordinator does not confirm the transaction in \(partition): \(code)"))
        }
    }

    /// What a batch is appended with.
    ///
    /// - Precondition: the request has a transactional id, and a batch at that place.
    func write(_ header: RecordBatchHeader, at place: Place) throws(Refusal) -> TransactionalWrite {
        guard let proof = known[place.topic][place.part] else {
            // It came here since: the client asks again, and then its coordinator is asked, too.
            throw Refusal(
                .notLeaderOrFollower, "this broker has only just become the partition's leader")
        }
        return TransactionalWrite(
            by: TransactionalWriter(header), try proof.get(),
            firstSequence: adds ? header.baseSequence : 0)
    }
}

extension RecordBatchHeader {
    /// nil unless the bytes begin with the header of a transactional batch.
    init?(transactional bytes: Bytes) {
        guard let header = try? RecordBatchHeader(reading: bytes), header.attributes.isTransactional
        else { return nil }
        self = header
    }
}

extension TransactionalWriter {
    fileprivate init(_ header: RecordBatchHeader) {
        self.init(id: header.producerID, epoch: header.producerEpoch)
    }
}

extension ErrorCode {
    /// What a producer hears of a coordinator's refusal. It tries again after NOT_ENOUGH_REPLICAS, whatever
    /// its age.
    fileprivate func ofProduce(_ version: Int16) -> ErrorCode {
        switch self {
        case .producerFenced: .invalidProducerEpoch
        case .networkException, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator:
            .notEnoughReplicas
        // Kafka says this if it does not know another partition of the question. Its leaders pass the error on,
        // but here that partition may be another request's, so this one can be sent again.
        case .operationNotAttempted:
            .notEnoughReplicas
        case .concurrentTransactions:
            version < ProduceProofs.firstVersionThatAdds ? .notEnoughReplicas : self
        case .transactionAbortable: version < 11 ? .invalidTxnState : self
        default: self
        }
    }
}

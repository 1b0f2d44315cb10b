internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// One transaction, request by request: partitions and the group are announced, where the client has to do
/// that; then records, offsets and the end.
extension TransactionWorker {
    private var isSecond: Bool { role.isSecondGeneration }
    private var id: String { role.transactionalID }
    /// The group whose offsets say how far the source is worked off.
    private var group: String { "group-\(role.transactionalID)" }

    func write(_ plan: Plan) {
        for (partition, marks) in plan.batches {
            for mark in marks { ledger.write(mark, to: partition) }
        }
        if isSecond { return produce(plan) }
        var entry = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        (entry.name, entry.partitions) = (topic.name, plan.batches.map { Int32($0.partition) })
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = id
        request.v3AndBelowProducerId = producer.id.rawValue
        request.v3AndBelowProducerEpoch = producer.epoch.rawValue
        request.v3AndBelowTopics = [entry]
        link.ask(.transactions(id), request, version: 3) {
            $0.resultsByTopicV3AndBelow.first?.resultsByPartition.first?.partitionErrorCode
        } done: { [weak self] answer in
            let codes = answer.resultsByTopicV3AndBelow.flatMap(\.resultsByPartition)
            if self?.proceeds(codes.first?.partitionErrorCode, "AddPartitionsToTxn") == true {
                self?.produce(plan)
            }
        }
    }

    /// Writes the batch with that number, and what follows.
    private func produce(_ plan: Plan, from index: Int = 0) {
        guard index < plan.batches.count else { return sendPosition(plan) }
        let (partition, marks) = plan.batches[index]
        let target = Int32(partition)
        var request = ProduceRequest(
            batch(marks, to: partition), to: topic.name, partitions: target..<target + 1)
        request.transactionalId = id
        if random.chance(25) {
            // The network holds it back. The client gives up on it, and starts over.
            link.holdBack(.leader(partition), request, version: isSecond ? 12 : 9)
            return end(plan, commit: false) { [weak self] _ in self?.begin() }
        }
        link.ask(
            .leader(partition), request, version: isSecond ? 12 : 9, mayComeTwice: true
        ) {
            $0.responses.first?.partitionResponses.first?.errorCode
        } done: { [weak self] answer in
            let code = answer.responses.first?.partitionResponses.first?.errorCode
            guard let self, isWritten(code, "Produce to partition \(partition)") else { return }
            sequences[partition, default: 0] += Int32(marks.count)
            produce(plan, from: index + 1)
        }
    }

    /// As `proceeds`, for a write. INVALID_TXN_STATE is fatal to real clients. Where each transaction has an
    /// epoch of its own, a write that comes too late is fenced instead, so the error has no excuse.
    private func isWritten(_ code: Int16?, _ what: String) -> Bool {
        if isSecond, code == ErrorCode.invalidTxnState.rawValue {
            scene.judge.accuse("\(name): \(what) ends with INVALID_TXN_STATE")
        }
        return proceeds(code, what)
    }

    private func batch(_ marks: [TransactionMark], to partition: Int) -> Bytes {
        var writer = producer
        writer.baseSequence = sequences[partition] ?? 0
        var builder = RecordBatchBuilder(producer: writer, isTransactional: true)
        for mark in marks {
            builder.append(timestamp: scene.clock.wall(), key: nil, value: mark.encoded)
        }
        do throws(CompressionError) {
            return try builder.build()
        } catch {
            preconditionFailure("an uncompressed batch cannot be built: \(error)")
        }
    }

    // MARK: Offsets

    private func sendPosition(_ plan: Plan) {
        guard let position = plan.position else { return decide(plan) }
        if isSecond { return commit(position, plan) }
        var request = AddOffsetsToTxnRequest()
        (request.transactionalId, request.groupId) = (id, group)
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        link.ask(.transactions(id), request, version: 3) {
            $0.errorCode
        } done: {
            [weak self] answer in
            if self?.proceeds(answer.errorCode, "AddOffsetsToTxn") == true {
                self?.commit(position, plan)
            }
        }
    }

    private func commit(_ position: Int64, _ plan: Plan) {
        var partition = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition()
        partition.partitionIndex = Int32(role.source ?? 0)
        partition.committedOffset = position
        var entry = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        (entry.name, entry.partitions) = (topic.name, [partition])
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.topics) = (id, group, [entry])
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        link.ask(
            .group(group), request, version: isSecond ? 5 : 3, mayComeTwice: isSecond
        ) {
            $0.topics.first?.partitions.first?.errorCode
        } done: { [weak self] answer in
            let code = answer.topics.first?.partitions.first?.errorCode
            if self?.isWritten(code, "TxnOffsetCommit") == true { self?.decide(plan) }
        }
    }

    /// How far the source is worked off, once no transaction may change that any more.
    ///
    /// A coordinator that was replaced, and has not heard of it, knows less than the present one. So it has to
    /// take an offset first, as the coordinators of other consumers take their members: only the present
    /// one can. What it knows then is the last word, for nobody else has the transactional id now.
    func fetchPosition(of source: Int, _ done: @escaping @Sendable (Int64) -> Void) {
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        (partition.partitionIndex, partition.committedOffset) = (Int32(role.targets.lowerBound), 0)
        var entry = OffsetCommitRequest.OffsetCommitRequestTopic()
        (entry.name, entry.partitions) = (topic.name, [partition])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (group, [entry])
        link.ask(.group(group), request, version: 8) {
            $0.topics.first?.partitions.first?.errorCode
        } done: { [weak self] answer in
            let code = answer.topics.first?.partitions.first?.errorCode
            if self?.proceeds(code, "OffsetCommit") == true { self?.askPosition(of: source, done) }
        }
    }

    private func askPosition(of source: Int, _ done: @escaping @Sendable (Int64) -> Void) {
        var entry = OffsetFetchRequest.OffsetFetchRequestTopic()
        (entry.name, entry.partitionIndexes) = (topic.name, [Int32(source)])
        var request = OffsetFetchRequest()
        (request.groupId, request.topics, request.requireStable) = (group, [entry], true)
        link.askOnce(.group(group), request, version: 7) { [weak self] answer in
            if let found = answer?.topics.first?.partitions.first, answer?.errorCode == 0,
                found.errorCode == 0
            {
                return done(max(found.committedOffset, 0))
            }
            self?.link.later(20...150) { [weak self] in self?.fetchPosition(of: source, done) }
        }
    }

    // MARK: The end

    private func decide(_ plan: Plan) {
        // As a process that crashes, and starts over.
        let crashes = random.chance(12)
        let isCommit = !crashes && !random.chance(8)
        if isCommit { ledger.askToCommit(plan.name) } else { ledger.noteAbandoned() }
        if crashes { return isReplaced ? () : begin() }
        end(plan, commit: isCommit) { [weak self] answer in
            guard let self else { return }
            trace?(.debug, "\(name): \(plan.name) is \(isCommit ? "committed" : "aborted")")
            if isCommit { ledger.committed(plan.name) }
            if isSecond { identify(answer.producerId, answer.producerEpoch) }
            ended(plan, isCommitted: isCommit)
        }
    }

    private func end(
        _ plan: Plan, commit: Bool, _ done: @escaping @Sendable (EndTxnResponse) -> Void
    ) {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (id, commit)
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        // Of the first generation a late one ends the next transaction (KAFKA-17754): nothing tells them
        // apart.
        link.ask(
            .transactions(id), request, version: isSecond ? 5 : 3, mayComeTwice: isSecond
        ) {
            $0.errorCode
        } done: { [weak self] answer in
            if self?.proceeds(answer.errorCode, "EndTxn") == true { done(answer) }
        }
    }
}

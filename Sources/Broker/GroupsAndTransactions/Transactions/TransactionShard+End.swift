internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension TransactionShard {
    /// Decides a transaction (EndTxn). Answered when that is committed; the markers follow.
    ///
    /// Up to version 4 the producer keeps its epoch. From 5 on (KIP-890) each transaction has an epoch
    /// of its own, which the answer names; whoever did not hear it asks again with the one before.
    ///
    /// | state | present epoch | the one before, from version 5 on |
    /// |---|---|---|
    /// | `ongoing` | decided | PRODUCER_FENCED |
    /// | `ending` | CONCURRENT_TRANSACTIONS | the same |
    /// | `ended` | the same outcome again: nothing to do; another: INVALID_TXN_STATE | the same |
    /// | `empty` | INVALID_TXN_STATE | PRODUCER_FENCED |
    /// | `empty`, `ended`, to abort from version 5 on | an empty transaction is aborted, for a new epoch | |
    /// | aborted in the last epoch, to abort | | a new producer id (KAFKA-19367) |
    ///
    /// - Parameter spare: as for `initProducer`.
    package mutating func endTransaction(
        _ request: EndTxnRequest, spare: ProducerID?, _ call: ShardCall
    ) -> [TransactionEffect] {
        let (id, now) = (request.transactionalId, call.now.stamp)
        let outcome: TransactionalProducer.Outcome = request.committed ? .commit : .abort
        let writer = TransactionalWriter(
            id: ProducerID(request.producerId), epoch: ProducerEpoch(request.producerEpoch))
        do throws(Refusal) {
            guard let entry = entries[id] else { throw .unknownTransactionalID }
            let raises = call.version >= Self.firstVersionWithEpochs
            if raises, outcome == .abort, entry.hasFencedLastEpoch(of: writer) {
                guard let spare else { return needsProducerID(call) }
                var next = entry.producer
                next.nextID = spare
                next = next.ended(.abort, at: now)
                let answer = TransactionResult(producer: next.writer)
                return [append(next, of: id, lastEpoch: .none, .answer(call.ticket, answer))]
            }
            let isDone =
                raises
                ? try entry.isDone(outcome, by: writer)
                : try entry.isDoneInSameEpoch(outcome, by: writer)
            if isDone {
                let answer = TransactionResult(producer: entry.producer.writer)
                return [.answer(call.ticket, .result(answer))]
            }
            if outcome == .commit, cluster.standby != nil,
                entry.producer.partitions.contains(where: { cluster.refusesWrites(to: $0.topic) })
            {
                throw Refusal(.invalidTxnState, "Another site has taken over, and aborts it.")
            }
            var next = entry.producer.ending(outcome, fencing: raises, at: now)
            var answer = TransactionResult(producer: next.writer)
            // That of this request counts: a client may have written by the other one.
            next.clientVersion = raises ? 2 : 0
            if raises {
                if entry.producer.isExhausted {
                    guard let spare else { return needsProducerID(call) }
                    next.nextID = spare
                    answer.producer = TransactionalWriter(id: spare, epoch: ProducerEpoch(0))
                }
            }
            let lastEpoch = raises ? entry.producer.epoch : entry.lastEpoch
            return [append(next, of: id, lastEpoch: lastEpoch, .answer(call.ticket, answer))]
        } catch {
            return [.answer(call.ticket, .result(TransactionResult(error.code)))]
        }
    }

    private static let firstVersionWithEpochs: Int16 = 5
}

extension TransactionShard.Entry {
    /// Whether the transaction has ended so already; false where it is to be decided now.
    fileprivate func isDoneInSameEpoch(
        _ outcome: TransactionalProducer.Outcome, by writer: TransactionalWriter
    ) throws(Refusal) -> Bool {
        guard writer.id == producer.id else { throw .unknownTransactionalID }
        guard producer.isHeld(by: writer) else { throw .producerIsFenced }
        switch producer.phase {
        case .ongoing: return false
        case .ending: throw .transactionIsEnding
        case .ended(outcome): return true
        case .ended, .empty: throw .noTransaction
        }
    }

    /// The same where each transaction has its epoch.
    fileprivate func isDone(
        _ outcome: TransactionalProducer.Outcome, by writer: TransactionalWriter
    ) throws(Refusal) -> Bool {
        if case .ending = producer.phase { throw .transactionIsEnding }
        if producer.isHeld(by: writer) {
            if case .ongoing = producer.phase { return false }
            if outcome == .commit { throw .noTransaction }
            return false
        }
        guard writer.id == producer.id || writer.id == producer.previousID else {
            throw .unknownTransactionalID
        }
        guard isLast(writer), producer.epoch <= TransactionalProducer.lastClientEpoch,
            case .ended(let last) = producer.phase
        else { throw .producerIsFenced }
        if last == outcome { return true }
        throw .noTransaction
    }

    /// Whether the coordinator has aborted the writer's transaction, and no epoch is left to go on with.
    fileprivate func hasFencedLastEpoch(of writer: TransactionalWriter) -> Bool {
        producer.phase == .ended(.abort) && producer.epoch > TransactionalProducer.lastClientEpoch
            && isLast(writer)
    }

    /// Whether the writer is the one before the present one.
    private func isLast(_ writer: TransactionalWriter) -> Bool {
        writer.id == producer.id
            ? Int(writer.epoch.rawValue) + 1 == Int(producer.epoch.rawValue)
            : writer.epoch == TransactionalProducer.lastClientEpoch
                && producer.epoch == ProducerEpoch(0)
    }
}

extension Refusal {
    fileprivate static let noTransaction = Refusal(
        .invalidTxnState, "There is no transaction that can be ended this way.")
}

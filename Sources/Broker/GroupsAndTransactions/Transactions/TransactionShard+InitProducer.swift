internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension TransactionShard {
    /// Makes the client the only producer with its transactional id (InitProducerId; KIP-98,
    /// KIP-360).
    ///
    /// | state | request | result |
    /// |---|---|---|
    /// | unknown id | any | a new producer id; COORDINATOR_NOT_AVAILABLE while memory is used up |
    /// | `ending` | any | CONCURRENT_TRANSACTIONS |
    /// | any | has waited for a spare, and needs none any more | CONCURRENT_TRANSACTIONS: its own retry may have overtaken it |
    /// | `ongoing` | no producer, or the present one with any epoch | it is fenced and its transaction aborted; CONCURRENT_TRANSACTIONS, so that the client comes again |
    /// | `empty`, `ended` | no producer, or the present one | the next epoch, or a new producer id where there is none |
    /// | `empty`, `ended` | the one before the present one, repeated | the present one |
    /// | any | another one | PRODUCER_FENCED |
    ///
    /// - Parameters:
    ///   - request: with a transactional id.
    ///   - spare: an id that nobody has had, where a first attempt said that it needs one.
    package mutating func initProducer(
        _ request: InitProducerIdRequest, spare: ProducerID?, _ call: ShardCall
    ) -> [TransactionEffect] {
        let now = call.now.stamp
        let id = request.transactionalId ?? ""
        do throws(Refusal) {
            let asked = try check(request)
            guard let entry = entries[id] else {
                if memory.isUsedUp { return lacksMemory(for: "new transactional ids", call) }
                guard let spare else { return needsProducerID(call) }
                let first = TransactionalProducer(
                    id: spare, timeout: request.transactionTimeoutMs, at: now)
                return [give(first, to: id, lastEpoch: .none, call)]
            }
            // A copied log may have an earlier id for a producer of the other site.
            let lowest = cluster.standby?.link.firstProducerId ?? 0
            let needsNewID = entry.producer.isExhausted || entry.producer.id.rawValue < lowest
            if spare != nil, !needsNewID {
                throw Refusal(
                    .concurrentTransactions, "A concurrent request changed the transactional id.")
            }
            switch try entry.beginning(by: asked) {
            case .fencing:
                let fenced = entry.producer.ending(.abort, fencing: true, at: now)
                let answer = TransactionResult(.concurrentTransactions)
                return [append(fenced, of: id, lastEpoch: .none, .answer(call.ticket, answer))]
            case .repeated:
                let answer = TransactionResult(producer: entry.producer.writer)
                return [.answer(call.ticket, .result(answer))]
            case .next:
                let lastEpoch: ProducerEpoch = asked?.epoch ?? .none
                if !needsNewID {
                    let next = entry.producer.raised(
                        timeout: request.transactionTimeoutMs, at: now)
                    return [give(next, to: id, lastEpoch: lastEpoch, call)]
                }
                guard let spare else { return needsProducerID(call) }
                var next = TransactionalProducer(
                    id: spare, timeout: request.transactionTimeoutMs, at: now)
                next.previousID = entry.producer.id
                return [give(next, to: id, lastEpoch: lastEpoch, call)]
            }
        } catch {
            return [.answer(call.ticket, .result(TransactionResult(error.code)))]
        }
    }

    /// The producer that the request names, if it does.
    private func check(
        _ request: InitProducerIdRequest
    ) throws(Refusal) -> TransactionalWriter? {
        guard let id = request.transactionalId, !id.isEmpty, id.fitsRecord else {
            throw Refusal(.invalidRequest, "A transactional id has 1 to 32,767 bytes.")
        }
        guard (1...settings.maximumTimeout).contains(request.transactionTimeoutMs) else {
            throw Refusal(
                .invalidTransactionTimeout,
                "The timeout must be between 1 and \(settings.maximumTimeout) ms.")
        }
        let named = TransactionalWriter(
            id: ProducerID(request.producerId), epoch: ProducerEpoch(request.producerEpoch))
        if named.id == .none, named.epoch == .none { return nil }
        guard named.id > .none, named.epoch > .none else {
            throw Refusal(.invalidRequest, "Producer id and epoch must be given together.")
        }
        return named
    }

    private func give(
        _ producer: TransactionalProducer, to id: String, lastEpoch: ProducerEpoch,
        _ call: ShardCall
    ) -> TransactionEffect {
        append(
            producer, of: id, lastEpoch: lastEpoch,
            .answer(call.ticket, TransactionResult(producer: producer.writer)))
    }

    /// Between two warnings of `lacksMemory`, in milliseconds.
    private static let warningPause: Int64 = 600_000

    /// Refuses a request. Its client hears a code only, and tries again, so the operator is told.
    mutating func lacksMemory(for what: String, _ call: ShardCall) -> [TransactionEffect] {
        let refusal = TransactionEffect.answer(
            call.ticket, .result(TransactionResult(.coordinatorNotAvailable)))
        if call.now.monotonic < nextWarning { return [refusal] }
        nextWarning = call.now.monotonic.adding(milliseconds: Self.warningPause)
        let text =
            "there is no memory for \(what): they are refused until old ids expire. "
            + "Raise memory.max, or lower transactional.id.expiration.ms"
        return [.note(.warn, text), refusal]
    }

    package func needsProducerID(_ call: ShardCall) -> [TransactionEffect] {
        var result = TransactionResult()
        result.needsProducerID = true
        return [.answer(call.ticket, .result(result))]
    }
}

extension TransactionShard.Entry {
    /// What becomes of a client that begins its work.
    fileprivate enum Beginning {
        /// There is an open transaction, which has to end first.
        case fencing
        case next
        /// It has been served already.
        case repeated
    }

    fileprivate func beginning(by asked: TransactionalWriter?) throws(Refusal) -> Beginning {
        if case .ending = producer.phase { throw .transactionIsEnding }
        let isOfLastID =
            asked?.id == producer.previousID
            && asked?.epoch ?? .none >= TransactionalProducer.lastClientEpoch
        guard asked == nil || asked?.id == producer.id || isOfLastID else {
            throw .producerIsFenced
        }
        if case .ongoing = producer.phase { return .fencing }
        if asked == nil || asked == producer.writer { return .next }
        if lastEpoch != .none, asked?.epoch == lastEpoch { return .repeated }
        throw .producerIsFenced
    }
}

extension Refusal {
    static let transactionIsEnding = Refusal(
        .concurrentTransactions, "The previous transaction is still completing.")
    static let producerIsFenced = Refusal(
        .producerFenced, "There is a newer producer with the same transactional id.")
}

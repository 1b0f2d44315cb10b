package import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

extension TransactionShard {
    /// Adds partitions to a transaction, which begins with the first ones (AddPartitionsToTxn,
    /// AddOffsetsToTxn). Nothing is written where all of them are in it.
    ///
    /// - Parameters:
    ///   - clientVersion: the `transaction.version` that the client works by.
    ///   - mayWait: while the last transaction is being ended, the answer may come a moment later
    ///     (`Waiting`). For a request that keeps nobody else's waiting.
    package mutating func addPartitions(
        _ partitions: [TopicPartition], to id: String, by writer: TransactionalWriter,
        clientVersion: Int16 = 0, mayWait: Bool = false, _ call: ShardCall
    ) -> [TransactionEffect] {
        if mayWait, case .ending? = entries[id]?.producer.phase {
            let request = Waiting(
                partitions: partitions, writer: writer, clientVersion: clientVersion, call: call)
            if let effects = wait(request, for: id) { return effects }
        }
        do throws(Refusal) {
            let entry = try entry(of: id, for: writer)
            if case .ongoing(let present) = entry.producer.phase,
                present.contains(allOf: partitions)
            {
                return [.answer(call.ticket, .result(TransactionResult()))]
            }
            let next = entry.producer.adding(
                partitions, clientVersion: clientVersion, at: call.now.stamp)
            if next.partitionCount > Self.fewPartitions, memory.isUsedUp,
                partitionCount - entry.producer.partitionCount + next.partitionCount
                    > Self.sparePartitions
            {
                return lacksMemory(for: "transactions of many partitions", call)
            }
            return [
                append(
                    next, of: id, lastEpoch: entry.lastEpoch,
                    .answer(call.ticket, TransactionResult()))
            ]
        } catch {
            return [.answer(call.ticket, .result(TransactionResult(error.code)))]
        }
    }

    /// Says for each partition whether the producer's open transaction has it (KIP-890). Their
    /// leaders ask, before they take the first records.
    package mutating func verifyPartitions(
        _ partitions: [TopicPartition], of id: String, by writer: TransactionalWriter,
        _ call: ShardCall
    ) -> [TransactionEffect] {
        var codes: [ErrorCode]
        do throws(Refusal) {
            var present = TransactionPartitions()
            if case .ongoing(let all) = try entry(of: id, for: writer).producer.phase {
                present = all
            }
            let hasAll = present.contains(allOf: partitions)
            codes = partitions.map {
                hasAll || present.contains($0) ? .noError : .transactionAbortable
            }
        } catch {
            let code = error.code
            codes = partitions.map { _ in code }
        }
        return [.answer(call.ticket, .verified(codes))]
    }

    /// The id's entry, whose transaction the producer may change.
    ///
    /// That a transaction is being ended is said first: with it the epoch, or even the producer id,
    /// may change, and the client knows the new one already.
    private func entry(
        of id: String, for writer: TransactionalWriter
    ) throws(Refusal) -> Entry {
        guard let entry = entries[id] else { throw .unknownTransactionalID }
        if case .ending = entry.producer.phase { throw .transactionIsEnding }
        guard writer.id == entry.producer.id else { throw .unknownTransactionalID }
        guard entry.producer.isHeld(by: writer) else { throw .producerIsFenced }
        return entry
    }
}

extension Refusal {
    /// The id has expired, or has another producer id now.
    static let unknownTransactionalID = Refusal(
        .invalidProducerIdMapping, "The transactional id does not belong to this producer id.")
}

package import ApusMetadata
package import ApusPrimitives
internal import ApusWireProtocol

/// What a coordinator does when its log may have lost its end, and how leaders find the transactions that it has forgotten.
///
/// Any producer may have begun a transaction or got an epoch without a trace. So all are fenced with the epoch that no client
/// gets. The next producer of each id gets a new producer id, and cannot adopt the records of the old one.
///
/// | phase before the loss | after it |
/// |---|---|
/// | `ongoing`, or `ending` with an abort | it is aborted, and the markers are the fence |
/// | `ending` with a commit, with KIP-890 | it is committed, and then fenced. Its markers cannot end a later transaction |
/// | `ending` with a commit, without KIP-890 | fenced without markers, which could commit a later transaction's records |
/// | `empty`, `ended` | fenced |
///
/// The gap in the log stands for the fences until each is written, because compaction may remove the gap afterwards.
extension TransactionShard {
    /// Fences in one step. The rest follows at once, in steps of their own.
    private static let fenceLimit = 200
    private static let retryMilliseconds: Int64 = 1000

    package mutating func replayLoss() {
        #if APUS_SABOTAGE
        if isSabotaged("unfencedAfterLoss") { return }
        #endif
        for id in Array(entries.names) {
            guard let producer = entries[id]?.producer else { continue }
            let fenced = producer.afterLoss
            if fenced == producer, !producer.isEnding { continue }
            replay(fenced, of: id, lastEpoch: .none)
            unwrittenFences.insert(id.exact)
        }
    }

    /// Writes some of the fences. Those of transactions that are ending come with their completion.
    mutating func writeFences(_ now: ShardTime, _ effects: inout [TransactionEffect]) {
        if dueFences.isEmpty { dueFences = unwrittenFences.sortedTexts[...] }
        for id in dueFences.prefix(Self.fenceLimit) where unwrittenFences.contains(id.exact) {
            guard let producer = entries[id]?.producer, !producer.isEnding else { continue }
            effects.append(append(producer, of: id, lastEpoch: .none, .fence))
        }
        dueFences = dueFences.count > Self.fenceLimit ? dueFences.dropFirst(Self.fenceLimit) : []
        if unwrittenFences.isEmpty { return }
        let delay = dueFences.isEmpty ? Self.retryMilliseconds : 0
        effects.append(.setTimer(.fences, at: now.monotonic.adding(milliseconds: delay)))
    }

    // MARK: Hanging transactions

    /// Responds once a write has shown that no other coordinator has taken over. No producer has the id that it deletes.
    package func confirmLeadership(_ call: ShardCall) -> [TransactionEffect] {
        [append(nil, of: "", lastEpoch: .none, .answer(call.ticket, TransactionResult()))]
    }

    /// Says of each open transaction whether a marker from here is going to end it.
    package func confirm(
        _ open: [(writer: TransactionalWriter, partition: TopicPartition)], _ call: ShardCall
    ) -> [TransactionEffect] {
        var producers: [ProducerID: TransactionalProducer] = [:]
        for entry in entries.values where entry.producer.partitionCount > 0 {
            producers[entry.producer.id] = entry.producer
        }
        let codes = open.map { writer, partition -> ErrorCode in
            producers[writer.id]?.ends(writer, in: partition) == true ? .noError : .invalidTxnState
        }
        return [.answer(call.ticket, .verified(codes))]
    }
}

extension TransactionalProducer {
    /// Without a transaction, and with the epoch that no client gets.
    var fenced: TransactionalProducer {
        var next = TransactionalProducer(id: id, timeout: timeout, at: changed)
        next.epoch = ProducerEpoch(.max)
        return next
    }

    fileprivate var isEnding: Bool { if case .ending = phase { true } else { false } }

    fileprivate var afterLoss: TransactionalProducer {
        switch phase {
        case .ending(.commit, _) where clientVersion >= 2: return self
        case .ongoing(let partitions), .ending(.abort, let partitions):
            var next = fenced
            (next.phase, next.start) = (.ending(.abort, partitions), start)
            return next
        case .empty, .ended, .ending: return fenced
        }
    }

    /// Whether the partition will take this transaction's marker for the end of the writer's.
    fileprivate func ends(_ writer: TransactionalWriter, in partition: TopicPartition) -> Bool {
        // With KIP-890 a decision has the epoch of the next transaction.
        let isRaised = isEnding && clientVersion >= 2 && epoch.rawValue < .max
        return partitionSet.contains(partition)
            && (isRaised ? writer.epoch < epoch : writer.epoch <= epoch)
    }
}

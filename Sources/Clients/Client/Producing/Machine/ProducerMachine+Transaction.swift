internal import ApusPrimitives
internal import ApusRecordFormat

// The records of a transaction. `TransactionMachine` talks to the coordinator.

extension ProducerMachine {
    struct TransactionScope: Sendable {
        let number: Int
        /// Whether partitions must be added before they are written to, as before KIP-890.
        let addsPartitions: Bool
        var takesRecords = true
        var isAdding = false
        /// Whether a Produce request was sent.
        var hasSent = false
        /// The first failure. After it nothing is sent, and the transaction cannot commit.
        var failure: KafkaError?
    }

    /// Whether a sequence of the present epoch is in doubt.
    var needsNewEpoch: Bool {
        topicList.contains { topic in
            topic.partitions.contains { $0.needsNewEpoch && $0.next?.identity == identity }
        }
    }

    /// Returns the transaction's number.
    ///
    /// - Precondition: the records of the previous transaction are complete.
    mutating func beginTransaction(as new: ProducerIdentity, addsPartitions: Bool) -> Int {
        precondition(bufferedRecords == 0, "a transaction began before the last one was flushed")
        let number = (transaction?.number ?? 0) + 1
        transaction = TransactionScope(number: number, addsPartitions: addsPartitions)
        identity = new
        unreported = nil
        for topic in topicList {
            for partition in topic.partitions { partition.isInTransaction = false }
        }
        return number
    }

    /// Throws unless the transaction with this number still takes records.
    func checkTransaction(_ number: Int) throws(KafkaError) {
        guard let transaction, transaction.number == number, transaction.takesRecords else {
            throw .transactionEnded
        }
        if let failure = transaction.failure { throw failure.withDefiniteOutcome }
    }

    /// Takes no more records. With an error, those that are not in flight fail.
    mutating func endTransaction(_ number: Int, error: KafkaError?, now: MonotonicTime) {
        guard transaction?.number == number else { return }
        transaction?.takesRecords = false
        // A record that is still waiting for room would be left out of the commit.
        if !waiters.isEmpty { doom(.transactionEnded) }
        if let error { doom(error) }
        advance(now: now)
    }

    /// Does nothing outside a transaction.
    mutating func doom(_ error: KafkaError) {
        if transaction?.failure == nil { transaction?.failure = error }
    }

    mutating func failDoomedTransaction() {
        guard let error = transaction?.failure?.withDefiniteOutcome else { return }
        failWaiters(with: error)
        for partition in active { failAll(in: partition, includingInFlight: false, with: error) }
    }

    func needsAdding(_ partition: PartitionQueue) -> Bool {
        transaction?.addsPartitions == true && !partition.isInTransaction
    }

    mutating func requestAdding() {
        guard let scope = transaction, !scope.isAdding, scope.failure == nil else { return }
        let missing = active.filter { needsAdding($0) && $0.oldest != nil }.map(\.id).sorted()
        guard !missing.isEmpty else { return }
        transaction?.isAdding = true
        effects.append(.addPartitions(missing, transaction: scope.number))
    }

    mutating func receiveAdded(
        _ partitions: [TopicPartition], transaction number: Int, error: KafkaError?
    ) {
        guard transaction?.number == number else { return }
        transaction?.isAdding = false
        if let error { return doom(error) }
        for id in partitions {
            topics[id.topic]?.partitions[Int(id.partition.rawValue)].isInTransaction = true
        }
    }
}

package import ApusPrimitives
internal import ApusWireProtocol

/// A transactional id as its coordinator lists it.
package struct ListedTransaction: Sendable {
    package let id: String
    /// As Kafka names it: Ongoing, CompleteCommit …
    package let state: String
    package let producer: ProducerID
    package let coordinator: BrokerID
}

/// What a coordinator says of a transactional id.
package struct TransactionDescription: Sendable {
    package let id: String
    package let state: String
    package let producer: ProducerID
    package let epoch: ProducerEpoch
    /// How long its transactions may take, in milliseconds.
    package let timeout: Int32
    /// When the present or the last transaction began; nil before the first.
    package let start: Timestamp?
    package let coordinator: BrokerID
    /// Of the present transaction, in order.
    package let partitions: [TopicPartition]

    /// Whether it has an open transaction that can be aborted.
    package var isOngoing: Bool { state == "Ongoing" }
}

/// A transaction that is open in a partition, and that no coordinator is going to end.
package struct HangingTransaction: Sendable, Equatable {
    package let partition: TopicPartition
    package let producer: ProducerID
    package let epoch: ProducerEpoch
    package let coordinatorEpoch: Int32
    /// Its first record. Consumers of committed records get no further.
    package let start: Offset
    package let lastWrite: Timestamp

    package init(
        partition: TopicPartition, producer: ProducerID, epoch: ProducerEpoch,
        coordinatorEpoch: Int32, start: Offset, lastWrite: Timestamp
    ) {
        (self.partition, self.producer, self.epoch) = (partition, producer, epoch)
        (self.coordinatorEpoch, self.start, self.lastWrite) = (coordinatorEpoch, start, lastWrite)
    }
}

extension Admin {
    /// Asks every broker for the transactional ids that it coordinates. One that cannot be asked is
    /// told, and the others' ids all the same.
    ///
    /// - Parameter states: of which one must be theirs; none lets all through.
    package func listTransactions(
        in states: [String] = []
    ) async throws -> (transactions: [ListedTransaction], failures: [ClientError]) {
        let deadline = deadline
        let (listed, failures) = try await askBrokers(needsBrokers: true) {
            share -> Outcome<[ListedTransaction]> in
            var request = ListTransactionsRequest()
            request.stateFilters = states
            let response = try await share.connection.call(request, by: deadline)
            if let error = ClientError(
                response.errorCode, "transactions of broker \(share.broker)")
            {
                return .failure(error)
            }
            return .success(
                response.transactionStates.map { state in
                    ListedTransaction(
                        id: state.transactionalId, state: state.transactionState,
                        producer: ProducerID(state.producerId), coordinator: share.broker)
                })
        }
        return (listed.sorted { $0.id.exact < $1.id.exact }, failures)
    }

    /// The states of transactional ids. One that the coordinator does not know is `missing`.
    package func describe(
        transactions ids: [String]
    ) async throws -> [ExactString: Outcome<TransactionDescription>] {
        let deadline = deadline
        return try await cluster.askCoordinators(of: ids, kind: .transactions, by: deadline) {
            share in
            var request = DescribeTransactionsRequest()
            request.transactionalIds = share.keys.map(\.text)
            var described: [ExactString: Outcome<TransactionDescription>] = [:]
            for state in try await share.connection.call(request, by: deadline).transactionStates {
                let id = state.transactionalId
                if state.errorCode == ErrorCode.transactionalIdNotFound.rawValue {
                    described[id] = .failure(.missing(.transaction(id)))
                } else if let error = ClientError(state.errorCode, "transaction \"\(id)\"") {
                    described[id] = .failure(error)
                } else {
                    described[id] = .success(TransactionDescription(state, share.broker))
                }
            }
            return described
        }
    }

    /// Fences the producer with the id, which ends its open transaction.
    package func abort(transaction id: String, timeout: Int32) async throws {
        let deadline = deadline
        let answers: [ExactString: Outcome<Void>] = try await cluster.askCoordinators(
            of: [id], kind: .transactions, by: deadline
        ) { share in
            var request = InitProducerIdRequest()
            request.transactionalId = id
            request.transactionTimeoutMs = timeout
            // Until the transaction has ended the answer is one to try again after.
            let response = try await share.connection.call(request, by: deadline)
            let error = ClientError(response.errorCode, "transaction \"\(id)\"")
            return [id.exact: error.map { .failure($0) } ?? .success(())]
        }
        try (answers[id] ?? .failure(.missing(.transaction(id)))).get()
    }
}

// MARK: Hanging ones

extension Admin {
    /// Transactions that are open in partitions, although the coordinator of the producer knows of
    /// none: those hold up consumers for ever (KIP-664).
    package func hangingTransactions(
        in partitions: [TopicPartition]
    ) async throws -> (hanging: [HangingTransaction], failures: [ClientError]) {
        let open = try await openTransactions(in: partitions)
        if open.found.isEmpty { return ([], open.failures) }
        let (listed, failures) = try await listTransactions(
            in: ["Ongoing", "PrepareCommit", "PrepareAbort"])
        // Who cannot be asked may know of them.
        if !failures.isEmpty { return ([], open.failures + failures) }
        let known = Set(listed.map(\.producer))
        let unknown = open.found.filter { !known.contains($0.producer) }
        if unknown.isEmpty { return ([], open.failures) }
        // One that ended between the two questions is in no partition any more.
        let again = try await openTransactions(in: Set(unknown.map(\.partition)).sorted())
        let hanging = unknown.filter { one in
            again.found.contains {
                $0.partition == one.partition && $0.producer == one.producer
                    && $0.start == one.start
            }
        }
        return (hanging, open.failures)
    }

    private func openTransactions(
        in partitions: [TopicPartition]
    ) async throws -> (found: [HangingTransaction], failures: [ClientError]) {
        let deadline = deadline
        let answers: [TopicPartition: Outcome<[HangingTransaction]>] =
            try await cluster.askLeaders(of: partitions, by: deadline) { share in
                var request = DescribeProducersRequest()
                request.topics = share.keys.byTopic(\.topic).map { name, partitions in
                    var topic = DescribeProducersRequest.TopicRequest()
                    topic.name = name
                    topic.partitionIndexes = partitions.map(\.partition.rawValue)
                    return topic
                }
                let response = try await share.connection.call(request, by: deadline)
                return Self.openTransactions(response)
            }
        var found: [HangingTransaction] = []
        var failures: [ClientError] = []
        for partition in partitions {
            switch answers[partition] {
            case .success(let open)?: found += open
            case .failure(let error)?: failures.append(error)
            case nil: break
            }
        }
        return (found, failures)
    }

    private static func openTransactions(
        _ response: DescribeProducersResponse
    ) -> [TopicPartition: Outcome<[HangingTransaction]>] {
        var answers: [TopicPartition: Outcome<[HangingTransaction]>] = [:]
        for topic in response.topics {
            for part in topic.partitions {
                let partition = TopicPartition(
                    topic: topic.name, partition: PartitionIndex(part.partitionIndex))
                if let error = ClientError(
                    part.errorCode, "partition \(partition)", reason: part.errorMessage)
                {
                    answers[partition] = .failure(error)
                    continue
                }
                let open = part.activeProducers.filter { $0.currentTxnStartOffset >= 0 }
                answers[partition] = .success(open.map { HangingTransaction($0, partition) })
            }
        }
        return answers
    }

    /// Ends a transaction in a partition where no coordinator does: its records are never read by
    /// consumers of committed ones.
    package func abort(_ transaction: HangingTransaction) async throws {
        var topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
        topic.name = transaction.partition.topic
        topic.partitionIndexes = [transaction.partition.partition.rawValue]
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        marker.producerId = transaction.producer.rawValue
        marker.producerEpoch = transaction.epoch.rawValue
        marker.coordinatorEpoch = transaction.coordinatorEpoch
        marker.topics = [topic]
        var request = WriteTxnMarkersRequest()
        request.markers = [marker]
        try await cluster.retrying(by: deadline) { [request] in
            let response = try await cluster.callLeader(
                of: transaction.partition, request, atMost: 1)
            let parts = response.markers.flatMap(\.topics).flatMap(\.partitions)
            let subject = "partition \(transaction.partition)"
            try Self.expect(1, in: parts, about: subject)
            try ClientError.check(parts[0].errorCode, subject)
        }
    }
}

extension TransactionDescription {
    fileprivate init(
        _ state: DescribeTransactionsResponse.TransactionState, _ coordinator: BrokerID
    ) {
        id = state.transactionalId
        self.state = state.transactionState
        producer = ProducerID(state.producerId)
        epoch = ProducerEpoch(state.producerEpoch)
        timeout = state.transactionTimeoutMs
        start = state.transactionStartTimeMs < 0 ? nil : Timestamp(state.transactionStartTimeMs)
        self.coordinator = coordinator
        partitions = state.topics.flatMap { topic in
            topic.partitions.map {
                TopicPartition(topic: topic.topic, partition: PartitionIndex($0))
            }
        }.sorted()
    }
}

extension HangingTransaction {
    fileprivate init(
        _ state: DescribeProducersResponse.ProducerState, _ partition: TopicPartition
    ) {
        self.partition = partition
        producer = ProducerID(state.producerId)
        epoch = ProducerEpoch(Int16(clamping: state.producerEpoch))
        // -1 where no marker of the producer was written before.
        coordinatorEpoch = max(state.coordinatorEpoch, 0)
        start = Offset(state.currentTxnStartOffset)
        lastWrite = Timestamp(state.lastTimestamp)
    }
}

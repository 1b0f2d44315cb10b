internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

// Choosing the batches of each request, and numbering them.

extension ProducerMachine {
    /// A batch in a request.
    struct SentBatch: Sendable {
        let batch: ProducerBatch
        let partition: PartitionQueue
        let topicID: TopicID
        let broker: BrokerID
        /// Whether no earlier batch of the partition was incomplete.
        let wasOldest: Bool
    }

    /// For how long after an acknowledgement the broker is assumed to remember this producer.
    private static let memoryMilliseconds: Int64 = 60_000

    /// Asks for the leaders, the identity and the transaction's partitions that batches wait for.
    mutating func requestWhatIsMissing(now: MonotonicTime) {
        for partition in active where partition.leader == nil && partition.oldest != nil {
            partition.topic.needsLookup = true
        }
        requestIdentity(now: now)
        requestAdding()
    }

    private mutating func requestIdentity(now: MonotonicTime) {
        guard limits.isIdempotent, limits.transactionalID == nil, identity == nil,
            !isRequestingIdentity, bufferedRecords > 0, identityPauses.isDue(at: now)
        else { return }
        isRequestingIdentity = true
        effects.append(.requestIdentity)
    }

    mutating func receiveIdentity(
        _ result: Result<ProducerIdentity, ClientError>, now: MonotonicTime
    ) {
        isRequestingIdentity = false
        switch result {
        case .success(let new):
            (identity, identityPauses) = (new, RetryPauses())
        case .failure(let error):
            identityPauses.failed(at: now, limits.retryMilliseconds, because: error)
            for partition in active {
                partition.lastError = error
                if error.reaction(to: .initProducerId).retries { continue }
                failAll(
                    in: partition, includingInFlight: false,
                    with: .delivery(error, isDefinite: true))
            }
        }
    }

    /// Sends one request to each broker that has a batch due. Returns whether it sent any.
    ///
    /// Batches that still linger go along, because a request costs more than a batch.
    mutating func sendDueBatches(now: MonotonicTime, sparing serial: Int?) -> Bool {
        var ready: [(partition: PartitionQueue, batch: ProducerBatch, broker: BrokerID)] = []
        var due: [BrokerID] = []
        for partition in active {
            guard let broker = partition.leader,
                let batch = sendableBatch(of: partition, to: broker, now: now)
            else { continue }
            let lingers =
                batch === partition.open && waitersForRoom.isEmpty
                && now < batch.created.adding(milliseconds: limits.lingerMilliseconds)
            if lingers, batch.serial == serial { continue }
            ready.append((partition, batch, broker))
            if !lingers, !due.contains(broker) { due.append(broker) }
        }
        guard !due.isEmpty else { return false }
        // The oldest go first, so that no partition starves when requests are full.
        ready.sort { $0.batch.serial < $1.batch.serial }
        let before = callCount
        for broker in due where !hasDoubtfulCall(to: broker) {
            var sent: [SentBatch] = []
            var size = 0
            for (partition, batch, leader) in ready where leader == broker {
                guard sent.isEmpty || size + batch.sizeInBytes <= limits.requestBytes else { break }
                guard number(batch, in: partition, now: now) else { continue }
                size += batch.sizeInBytes
                sent.append(take(batch, from: partition, for: broker))
            }
            if !sent.isEmpty { send(sent, to: broker) }
        }
        return callCount > before
    }

    private func sendableBatch(
        of partition: PartitionQueue, to broker: BrokerID, now: MonotonicTime
    ) -> ProducerBatch? {
        partition.releaseUnusableSequences()
        guard let batch = partition.candidate, partition.retryAt <= now,
            callsByBroker[broker, default: 0] < limits.requestsInFlight,
            !needsAdding(partition), transaction?.failure == nil
        else { return nil }
        if partition.inFlight > 0 {
            guard limits.isIdempotent, partition.inFlightBroker == broker, !partition.needsNewEpoch,
                let time = partition.acknowledgedAt,
                now.milliseconds(since: time) < Self.memoryMilliseconds
            else { return nil }
        }
        return batch
    }

    /// Gives a batch its sequence if it needs one. Returns false if that has to wait.
    private mutating func number(
        _ batch: ProducerBatch, in partition: PartitionQueue, now: MonotonicTime
    ) -> Bool {
        guard limits.isIdempotent, batch.author == nil else { return true }
        if partition.needsNewEpoch || partition.next?.identity != identity {
            // A broker refuses the old epoch once it has seen the new one.
            guard partition.inFlight == 0, partition.window.first?.author == nil else {
                return false
            }
            if let old = identity, partition.next?.identity == old {
                guard limits.transactionalID == nil else {
                    doom(.transactionAborted("topic \"\(partition.id.topic)\" was created again"))
                    return false
                }
                // Without a transactional id, a producer raises its epoch itself (KIP-360).
                identity = old.withNextEpoch
                requestIdentity(now: now)
            }
            guard let identity else { return false }
            if partition.next?.id != identity.id { partition.acknowledgedAt = nil }
            partition.next = .init(id: identity.id, epoch: identity.epoch, baseSequence: 0)
            partition.needsNewEpoch = false
        }
        guard let author = partition.next else { return false }
        batch.author = author
        partition.next = author.advanced(by: batch.count)
        return true
    }

    private func take(
        _ batch: ProducerBatch, from partition: PartitionQueue, for broker: BrokerID
    ) -> SentBatch {
        if batch === partition.unsent.first { partition.advanceWindow() }
        batch.state = .inFlight
        partition.inFlight += 1
        partition.inFlightBroker = broker
        return SentBatch(
            batch: batch, partition: partition, topicID: partition.topic.id, broker: broker,
            wasOldest: batch === partition.window.first)
    }

    private mutating func send(_ sent: [SentBatch], to broker: BrokerID) {
        callCount += 1
        calls[callCount] = sent
        callsByBroker[broker, default: 0] += 1
        transaction?.hasSent = true
        // Version 12 adds partitions to a transaction (KIP-890), and 13 names topics by id.
        var version: Int16 = sent.contains { $0.topicID == .zero } ? 12 : .max
        if transaction?.addsPartitions == true { version = 11 }
        let newest = sent.reduce(sent[0].batch.created) { max($0, $1.batch.created) }
        let parts = sent.map {
            ProduceCall.Part(
                batch: $0.batch, partition: $0.partition.id, topicID: $0.topicID,
                author: $0.batch.author ?? .none)
        }
        let call = ProduceCall(
            id: callCount, broker: broker, parts: parts, acks: limits.acks,
            transactionalID: limits.transactionalID, highestVersion: version,
            deadline: newest.adding(milliseconds: limits.deliveryMilliseconds))
        effects.append(.send(call))
    }
}

internal import ApusPrimitives
internal import ApusRecordFormat

// Taking records, back-pressure and flushing.

extension ProducerMachine {
    /// A record's time, and who learns of its result.
    struct Submission: Sendable {
        var timestamp: Timestamp
        var callback: DeliveryCallback?
        /// False if the caller receives the result itself.
        var isWatchedByFlush = true
    }

    struct Waiter: Sendable {
        let topic: TopicQueue
        /// nil if the caller only waits for the topic's metadata.
        let pending: (record: ProducerRecord, submission: Submission)?
        /// The topic must have this partition.
        let partition: Int32
        let since: MonotonicTime
        let deadline: MonotonicTime

        var needsMetadata: Bool { topic.count <= partition }
    }

    struct Flush: Sendable {
        let id: WaitID
        /// It waits for the batches up to this one.
        let serial: Int
        var remainingRecords: Int
        var failure: KafkaError?
    }

    enum Admission: Sendable {
        case accepted(Delivery)
        /// A `resume` effect follows.
        case waiting(WaitID)
    }

    /// With its framing, a larger record could take a batch beyond the 2 GiB that the format allows.
    static let recordLimit = 1 << 29

    /// Puts a record into a batch, or queues the caller if that has to wait. The key and the value
    /// are copied either way, so their memory may be reused after the call.
    ///
    /// - Parameter now: not called for a record that fits into an open batch.
    mutating func append(
        _ record: ProducerRecord, _ submission: Submission, now: () -> MonotonicTime
    ) throws(KafkaError) -> Admission {
        let topic = try topic(named: record.topic)
        guard topic.count > neededPartition(of: record), waitersForRoom.isEmpty,
            bufferedBytes < limits.bufferBytes
        else {
            var copy = record
            (copy.key, copy.value) = (record.key?.detached(), record.value?.detached())
            return .waiting(wait(for: topic, with: (copy, submission), now: now()))
        }
        let before = batchCount
        let (delivery, hasWork) = try place(record, submission, in: topic, now: now)
        if hasWork { advance(now: now(), sparing: batchCount > before ? batchCount : nil) }
        return .accepted(delivery)
    }

    /// The number of a topic's partitions, or 0 if the caller has to `waitForTopic`.
    mutating func partitionCount(of name: String) throws(KafkaError) -> Int {
        try topic(named: name).count
    }

    mutating func waitForTopic(_ name: String, now: MonotonicTime) throws(KafkaError) -> WaitID {
        wait(for: try topic(named: name), with: nil, now: now)
    }

    /// Ends the linger of all batches.
    mutating func stopLingering(now: MonotonicTime) {
        for partition in active { partition.seal() }
        advance(now: now)
    }

    /// Sends everything that was appended, and resumes the caller when all of it is complete.
    mutating func flush(now: MonotonicTime) -> WaitID {
        waitCount += 1
        flushes.append(
            Flush(
                id: waitCount, serial: batchCount, remainingRecords: bufferedRecords,
                failure: unreported?.error))
        stopLingering(now: now)
        return waitCount
    }

    mutating func finishFlushes() {
        // A request that adds partitions must not cross the one that ends the transaction.
        if transaction?.isAdding == true { return }
        for flush in flushes where flush.remainingRecords == 0 {
            if let serial = unreported?.serial, serial <= flush.serial { unreported = nil }
            effects.append(.resume(flush.id, flush.failure.map { .failure($0) } ?? .success(nil)))
        }
        flushes.removeAll { $0.remainingRecords == 0 }
    }

    // MARK: Batching

    private mutating func topic(named name: String) throws(KafkaError) -> TopicQueue {
        if isClosing { throw .producerClosed }
        if let lastTopic, lastTopic.name.exact == name.exact { return lastTopic }
        guard (1...249).contains(name.utf8.count) else {
            throw KafkaError(.invalidArgument, "the name of a topic has 1 to 249 characters")
        }
        let topic = topics[name] ?? TopicQueue(name)
        if topics.updateValue(topic, forKey: name.exact) == nil { topicList.append(topic) }
        lastTopic = topic
        return topic
    }

    /// The partition that a record was given, or else the first.
    private func neededPartition(of record: ProducerRecord) -> Int32 {
        max(record.partition ?? fixedPartition ?? 0, 0)
    }

    /// - Returns: also whether `advance` may now have something to do.
    private mutating func place(
        _ record: ProducerRecord, _ submission: Submission, in topic: TopicQueue,
        now: () -> MonotonicTime
    ) throws(KafkaError) -> (Delivery, hasWork: Bool) {
        let size = record.sizeLimit
        guard size <= Self.recordLimit else { throw .recordTooLarge(size) }
        let previous = topic.cursor
        let partition = try partition(for: record, size: size, in: topic)
        let (batch, isFirst): (ProducerBatch, Bool)
        if let open = partition.open, open.sizeInBytes + size <= limits.batchBytes {
            (batch, isFirst) = (open, false)
        } else {
            partition.seal()
            (batch, isFirst) = (beginBatch(in: partition, for: size, now: now()), true)
        }
        if !headers.isEmpty || !record.headers.isEmpty || !record.rawHeaders.isEmpty {
            collectHeaders(of: record)
        }
        bufferedBytes += batch.append(
            timestamp: submission.timestamp, key: record.key?.bytes,
            value: record.value?.bytes, headers: headers, callback: submission.callback)
        bufferedRecords += 1
        if submission.isWatchedByFlush { batch.isWatchedByFlush = true }
        let isFull = batch.sizeInBytes >= limits.batchBytes
        if isFull { partition.seal() }
        let delivery = Delivery(
            batch.outcome, index: batch.count - 1, timestamp: submission.timestamp)
        guard isFirst || isFull else { return (delivery, false) }
        return (delivery, hasWork(partition) || hasWork(topic.partitions[previous]))
    }

    @inline(never) private mutating func collectHeaders(of record: ProducerRecord) {
        headers.removeAll(keepingCapacity: true)
        for (index, header) in record.headers.enumerated() {
            if index == headerNames.count { headerNames.append(("", .empty)) }
            if headerNames[index].text != header.name.exact {
                headerNames[index] = (header.name.exact, Bytes(header.name))
            }
            headers.append(RecordHeader(key: headerNames[index].bytes, value: header.value?.bytes))
        }
        if !record.rawHeaders.isEmpty { headers += record.rawHeaders }
    }

    /// Whether a partition has something to do before its timer or a response comes.
    private func hasWork(_ partition: PartitionQueue) -> Bool {
        guard let batch = partition.candidate else { return false }
        guard let leader = partition.leader else { return !partition.topic.needsLookup }
        if limits.isIdempotent, identity == nil { return !isRequestingIdentity }
        if needsAdding(partition) { return transaction?.isAdding == false }
        return (batch !== partition.open || limits.lingerMilliseconds == 0)
            && callsByBroker[leader, default: 0] < limits.requestsInFlight
    }

    private func partition(
        for record: ProducerRecord, size: Int, in topic: TopicQueue
    ) throws(KafkaError) -> PartitionQueue {
        if let index = record.partition ?? fixedPartition {
            guard (0..<topic.count).contains(Int(index)) else {
                throw Self.missing(index, of: topic)
            }
            return topic.partitions[Int(index)]
        }
        if let key = record.key,
            let index = limits.placement.partition(of: key.bytes, among: topic.count)
        {
            return topic.partitions[index]
        }
        if case .roundRobin = limits.placement { return topic.nextInTurn() }
        return topic.sticky(for: size, batchBytes: limits.batchBytes)
    }

    static func missing(_ index: Int32, of topic: TopicQueue) -> KafkaError {
        let partition = TopicPartition(topic: topic.name, partition: PartitionIndex(index))
        return .delivery(.missing(.partition(partition)), isDefinite: true)
    }

    @inline(never) private mutating func beginBatch(
        in partition: PartitionQueue, for size: Int, now: MonotonicTime
    ) -> ProducerBatch {
        // Reserving the size of the last batch avoids growing, but must leave room for others.
        let guess = min(
            partition.lastBatchBytes + partition.lastBatchBytes / 8, limits.batchBytes,
            (limits.bufferBytes - bufferedBytes) / 16)
        batchCount += 1
        let batch = ProducerBatch(
            serial: batchCount, created: now, outcome: BatchOutcome(partition.id),
            format: limits.format, capacity: max(guess, RecordBatchHeader.size + size))
        bufferedBytes += batch.reservedBytes
        partition.unsent.append(batch)
        partition.open = batch
        partition.topic.wasUsed = true
        if !partition.isActive { active.append(partition) }
        partition.isActive = true
        if limits.lingerMilliseconds > 0 {
            wake(at: now.adding(milliseconds: limits.lingerMilliseconds))
        }
        return batch
    }

    // MARK: Waiting

    private mutating func wait(
        for topic: TopicQueue, with pending: (ProducerRecord, Submission)?, now: MonotonicTime
    ) -> WaitID {
        waitCount += 1
        waiters[waitCount] = Waiter(
            topic: topic, pending: pending,
            partition: pending.map { neededPartition(of: $0.0) } ?? 0, since: now,
            deadline: now.adding(milliseconds: limits.blockMilliseconds))
        waitersByAge.append(waitCount)
        enqueue(waitCount, for: topic)
        advance(now: now)
        return waitCount
    }

    /// Queues a waiter for the next thing that it needs: the topic's metadata, then room.
    mutating func enqueue(_ id: WaitID, for topic: TopicQueue) {
        guard let waiter = waiters[id] else { return }
        if waiter.needsMetadata {
            topic.waiters.append(id)
            topic.needsLookup = true
        } else if waiter.pending == nil {
            resume(id, with: .success(nil))
        } else {
            waitersForRoom.append(id)
        }
    }

    /// Gives free room to the callers that have waited longest, and fails those whose time is up.
    mutating func admitWaiters(now: MonotonicTime) {
        while let id = waitersForRoom.first {
            if let waiter = waiters[id], let (record, submission) = waiter.pending {
                guard bufferedBytes < limits.bufferBytes else { break }
                if waiter.needsMetadata {
                    enqueue(id, for: waiter.topic)
                } else {
                    do {
                        let (delivery, _) = try place(record, submission, in: waiter.topic) { now }
                        resume(id, with: .success(delivery))
                    } catch {
                        resume(id, with: .failure(error))
                    }
                }
            }
            waitersForRoom.popFirst()
        }
        while let id = waitersByAge.first {
            if let waiter = waiters[id] {
                guard waiter.deadline <= now else { break }
                resume(id, with: .failure(timeout(of: waiter)))
            }
            waitersByAge.popFirst()
        }
    }

    private func timeout(of waiter: Waiter) -> KafkaError {
        guard waiter.needsMetadata else {
            return .bufferFull(limits.bufferBytes, milliseconds: limits.blockMilliseconds)
        }
        if waiter.topic.count > 0, waiter.topic.lastError == nil {
            return Self.missing(waiter.partition, of: waiter.topic)
        }
        let silence = ClientError.noTimeLeft(
            request: "Produce", address: "topic \"\(waiter.topic.name)\"")
        return .delivery(waiter.topic.lastError ?? silence, isDefinite: true)
    }

    mutating func resume(_ id: WaitID, with result: Result<Delivery?, any Error>) {
        if waiters.removeValue(forKey: id) != nil { effects.append(.resume(id, result)) }
    }

    mutating func failWaiters(with error: KafkaError) {
        while let id = waitersByAge.popFirst() { resume(id, with: .failure(error)) }
    }
}

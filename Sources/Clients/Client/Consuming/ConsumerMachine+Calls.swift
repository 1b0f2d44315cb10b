internal import ApusPrimitives

// What the program asks of a consumer. The driver calls `advance` after each of these, except where
// `needsAdvance` says otherwise.

extension ConsumerMachine {
    // MARK: The loop

    /// The loop asks for more, so it has finished with what it was given before.
    mutating func ask(needsAdvance: inout Bool) throws(ConsumerFailure) {
        guard isRunning else { throw .other(.closed) }
        fetcher.asks += 1
        isLoopWaiting = false
        if handover.waitsForLoop { needsAdvance = true }
        if let failure { throw failure }
    }

    /// Takes up to `limit` records. An error after the first record is thrown by the next call.
    mutating func takeBatch(
        limit: Int, needsAdvance: inout Bool
    ) throws(ConsumerFailure) -> [RawRecord] {
        var next = try fetcher.take(needsAdvance: &needsAdvance)
        var records: [RawRecord] = []
        if next != nil { records.reserveCapacity(min(limit, 512)) }
        // Decompressed records can be much larger than what was fetched.
        var room = settings.readAheadBytes
        var left = max(limit, 1)
        while let record = next {
            records.append(record)
            room -= record.size
            left -= 1
            fetcher.takeRestOfBatch(into: &records, limit: &left, room: &room)
            guard left > 0, room > 0 else { break }
            next = try? fetcher.take(needsAdvance: &needsAdvance)
        }
        return records
    }

    /// Whether every partition has been read as far as it was to be.
    var isAtEnd: Bool {
        guard fetcher.isBounded, hasAssignment else { return false }
        if let membership = group?.membership {
            if membership.isJoining { return false }
            if fetcher.readers.isEmpty { return membership.assignsAtOnce }
        }
        return fetcher.readers.allSatisfy(\.isFinished)
    }

    /// Grows when a rebalance completes or a partition reaches its end.
    var milestones: Int { rebalances + fetcher.finishes }

    /// Whether asking would return a record, throw or end the loop.
    var hasNews: Bool {
        !isRunning || failure != nil || fetcher.hasWork || isAtEnd || needsLoopCommit
    }

    // MARK: Positions

    mutating func seek(_ partition: TopicPartition, to start: ReadStart) throws(ConsumerFailure) {
        let place = try place(of: partition)
        fetcher.restart(place, .lookingUp(start.kind))
        // The program has chosen to go on from there, whatever it has left unmarked.
        fetcher.readers[place].unmarkedEnd = nil
    }

    mutating func seekToCommitted() throws(ConsumerFailure) {
        try requireGroup()
        for place in fetcher.readers.indices {
            fetcher.restart(place, .awaitingCommitted)
            (fetcher.readers[place].done, fetcher.readers[place].unmarkedEnd) = (nil, nil)
        }
    }

    mutating func subscribe(to subscription: TopicSubscription) throws(ConsumerFailure) {
        try requireGroup()
        self.subscription = subscription
        topics = subscription.topics(in: catalog)
        catalog.isStale = true
    }

    private func place(of partition: TopicPartition) throws(ConsumerFailure) -> Int {
        if isClosed { throw .other(.closed) }
        guard let place = fetcher.places[partition] else { throw .notAssigned(partition) }
        return place
    }

    private func requireGroup() throws(ConsumerFailure) {
        if isClosed { throw .other(.closed) }
        if group == nil { throw .other(.invalid("this needs a group: use consume, not read")) }
    }

    // MARK: Commits

    /// What `commit()` commits: all that was handed out, or with `marked`, all that was marked.
    ///
    /// - Parameter onlyFinished: leaves out what the loop is working on.
    func offsetsToCommit(onlyFinished: Bool = false) -> [TopicPartition: GroupOffset] {
        var offsets: [TopicPartition: GroupOffset] = [:]
        for reader in fetcher.readers {
            let isCareful = onlyFinished || settings.commitMode == .marked
            guard let position = isCareful ? fetcher.committable(reader) : reader.position,
                position.offset != reader.committed || group?.commits.isEmpty == false
            else { continue }
            offsets[reader.partition] = reader.groupOffset(position)
        }
        return offsets
    }

    /// Queues a commit that the program has asked for.
    ///
    /// - Parameter lease: that of the record from which the offset comes, if it does.
    mutating func commit(
        _ offsets: [TopicPartition: GroupOffset], lease: Int? = nil, waiter: Int?,
        now: MonotonicTime
    ) throws(ConsumerFailure) {
        try requireGroup()
        if case .recovering = handover { throw .rebalanced(nil) }
        for (partition, offset) in offsets {
            if lease ?? .max < fetcher.readers[try place(of: partition)].firstLease {
                throw .notAssigned(partition)
            }
            if fetcher.isOfReplacedTopic(offset, in: partition) {
                throw .other(.topicGone("commit of partition \(partition)"))
            }
            guard offset.offset >= 0, offset.metadata.utf8.count <= Int16.max else {
                throw .other(.invalid("\(partition): a negative offset, or metadata over 32 KiB"))
            }
        }
        var identified = offsets
        for (partition, offset) in offsets {
            let place = try place(of: partition)
            if offset.topicID == .zero {
                identified[partition]?.topicID = fetcher.readers[place].topicID
            }
            // Otherwise the next automatic commit could go back before this one.
            fetcher.markDone(partition, offset.position, lease: nil)
            fetcher.readers[place].done = offset.position
        }
        enqueue(identified, waiter: waiter, now: now)
    }

    /// Queues a commit of what is done in these partitions and not committed yet.
    mutating func commitDone(_ partitions: [TopicPartition], now: MonotonicTime) {
        var offsets: [TopicPartition: GroupOffset] = [:]
        for place in partitions.compactMap({ fetcher.places[$0] }) {
            let reader = fetcher.readers[place]
            // An offset that no broker has accepted may come from a mistaken seek.
            guard let done = fetcher.committable(reader), done.offset != reader.committed,
                reader.isInRange || done == reader.done
            else { continue }
            offsets[reader.partition] = reader.groupOffset(done)
        }
        enqueue(offsets, waiter: nil, now: now)
    }

    private mutating func enqueue(
        _ offsets: [TopicPartition: GroupOffset], waiter: Int?, now: MonotonicTime
    ) {
        if !offsets.isEmpty {
            let deadline = now.adding(settings.commitTimeout)
            group?.commits.append(.init(offsets: offsets, waiter: waiter, deadline: deadline))
        } else if let waiter {
            effects.append(.commitEnded(waiter, nil))
        }
    }

    // MARK: Closing

    /// The scope has ended. The record that the loop holds does not count as done.
    mutating func close() {
        if isRunning { phase = .finishing }
    }

    /// The time for closing is over.
    mutating func abort() {
        group?.commits.failAll(.other(.closed), into: &effects)
        phase = .closed
    }
}

internal import ApusPrimitives
internal import ApusRecordFormat

// Handing records to the loop, and what that means for commits.

extension Fetcher {
    /// The next buffered record. Partitions take turns, one fetch each.
    ///
    /// - Parameter needsAdvance: set if taking it allows new requests.
    mutating func take(needsAdvance: inout Bool) throws(ConsumerFailure) -> RawRecord? {
        if unready != nil { unready = nil }
        var tried = 0
        // One more than there are: the first reader may have another fetch queued.
        while tried <= readers.count, !readers.isEmpty {
            if readers[turn].isReadable {
                let hadBuffer = readers[turn].hasBuffer
                if let record = takeFromCurrent(needsAdvance: &needsAdvance) { return record }
                if unready != nil { return nil }
                if case .failed(let failure) = readers[turn].state, !readers[turn].hasBuffer {
                    throw failure
                }
                if hadBuffer { tried = 0 }
            }
            turn = (turn + 1) % readers.count
            tried += 1
        }
        turn = 0
        return nil
    }

    /// Takes further records of the batch from which `take` has just returned the last of `records`.
    ///
    /// - Parameters:
    ///   - limit: their number is subtracted.
    ///   - room: their size is subtracted.
    mutating func takeRestOfBatch(
        into records: inout [RawRecord], limit: inout Int, room: inout Int
    ) {
        if isReady != nil { return }
        let count = records.count
        if settings.takesWholeBatches {
            let passed =
                settings.checksWholeBatches
                ? readers[turn].open?.passRestOfBatch(after: &records[count - 1])
                : readers[turn].open?.skipRestOfBatch(after: &records[count - 1])
            limit -= passed ?? 0
            room -= records[count - 1].batch.records.content.count
        } else {
            let end = readers[turn].end ?? Offset(.max)
            readers[turn].open?.takeRestOfBatch(
                before: end, into: &records, limit: count + min(limit, .max - count), room: &room)
            limit -= records.count - count
        }
        let next = records[records.count - 1].next
        readers[turn].position = next
        if settings.commitMode == .marked { readers[turn].unmarkedEnd = next.offset }
    }

    /// nil at the end of a fetch.
    private mutating func takeFromCurrent(needsAdvance: inout Bool) -> RawRecord? {
        let before = readers[turn].bufferedBytes
        if let isReady, let next = readers[turn].peek(), !isReady(next) {
            unready = next
            return nil
        }
        if let record = readers[turn].take(ask: asks, marks: settings.commitMode == .marked) {
            return record
        }
        let freed = before - readers[turn].bufferedBytes
        if freed == 0 { return nil }
        if readers[turn].isFinished || settings.reportsProgress { finishes += 1 }
        if case .draining = readers[turn].state { needsAdvance = true }
        if let excess = excessBytes {
            excessBytes = excess - freed
            if freed >= excess { needsAdvance = true }
        }
        return nil
    }

    /// Whether `take` would return a record, throw, or move a position.
    var hasWork: Bool {
        readers.contains { reader in
            guard reader.isReadable else { return false }
            if case .failed = reader.state { return true }
            return reader.hasBuffer
        }
    }

    /// Whether the loop is working on a record of one of the partitions.
    func isHolding(_ partitions: [TopicPartition]) -> Bool {
        partitions.contains { places[$0].map { readers[$0].heldBy == asks } ?? false }
    }

    /// Notes that everything before `next` is finished.
    ///
    /// - Parameter lease: that of the record, so that one from an earlier assignment has no effect.
    mutating func markDone(_ partition: TopicPartition, _ next: LogPosition, lease: Int?) {
        guard let place = places[partition], lease ?? readers[place].lease == readers[place].lease,
            let unmarkedEnd = readers[place].unmarkedEnd
        else { return }
        if next.offset >= unmarkedEnd {
            (readers[place].unmarkedEnd, readers[place].done) = (nil, next)
        } else if next.offset > readers[place].done?.offset ?? .none {
            readers[place].done = next
        }
    }

    /// How far the program has finished a partition. With nothing unfinished that is the position,
    /// which may be past transaction markers that the program never sees.
    func committable(_ reader: PartitionReader) -> LogPosition? {
        let isUnfinished =
            settings.commitMode == .marked ? reader.unmarkedEnd != nil : reader.heldBy == asks
        return isUnfinished ? reader.done : reader.position
    }
}

extension PartitionReader {
    /// The next record of the fetch that is being read. Damage drops the buffer.
    private mutating func next() -> RawRecord? {
        if open == nil { open = queued.popFirst() }
        do { return try open?.next() } catch {
            dropBuffer(serial: version)
            state = .failed(error.isLibraryFailure ? .other(error) : .damaged(error))
            return nil
        }
    }

    /// The record that `take` would return.
    fileprivate mutating func peek() -> RawRecord? {
        guard let record = next() else { return nil }
        open?.putBack = record
        return record.place.offset < end ?? Offset(.max) ? record : nil
    }

    /// The next record of the fetch that is being read; nil at its end.
    fileprivate mutating func take(ask: Int, marks: Bool) -> RawRecord? {
        let end = end ?? Offset(.max)
        // What follows the end is not opened, because it may be damaged.
        let isPastEnd = open != nil && position?.offset ?? .none >= end
        let record = isPastEnd ? nil : next()
        if let record, record.place.offset < end {
            if marks ? unmarkedEnd == nil : heldBy != ask { done = position }
            let next = record.next
            (position, heldBy) = (next, ask)
            if marks { unmarkedEnd = next.offset }
            return record
        }
        guard let finished = open.take() else { return nil }
        bufferedBytes -= finished.size
        if finished.end.offset <= end {
            position = finished.end
        } else {
            position?.offset = end
            dropBuffer(serial: version)
        }
        return nil
    }
}

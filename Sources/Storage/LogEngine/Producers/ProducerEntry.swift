package import ApusPrimitives
internal import ApusRecordFormat

/// What a log remembers of one idempotent producer (KIP-98).
package struct ProducerEntry: Sendable, Equatable {
    /// What is needed to recognise a duplicate of one of the last five batches.
    struct Batch: Sendable, Equatable {
        let lastSequence: Int32
        let lastOffset: Offset
        let offsetDelta: Int32
        let timestamp: Timestamp

        var firstSequence: Int32 {
            // Sequence numbers go from 2,147,483,647 to 0.
            Int32(truncatingIfNeeded: (Int64(lastSequence) - Int64(offsetDelta)) & 0x7fff_ffff)
        }
        var firstOffset: Offset { lastOffset.advanced(by: -Int64(offsetDelta)) }
    }

    enum Verdict {
        case accept
        case duplicate(Batch)
        case refuse(LogError)
    }

    static let remembered = 5

    package var epoch: ProducerEpoch = .none
    package var coordinatorEpoch: Int32 = -1
    /// The timestamp of its newest batch, by the client's clock.
    package var lastTimestamp: Timestamp = .none
    /// When this process last saw a batch from it, by its own clock.
    var lastSeen: Timestamp = .none
    /// The cluster's time of the first housekeeping after that; `.none` until then. Expiry uses this time,
    /// because an active client may write old timestamps and still retry its last batch.
    var idleSince: Timestamp = .none
    /// The first offset of the open transaction.
    package var transactionStart: Offset?
    /// Oldest first, at most five.
    var batches: [Batch] = []
    /// The entry comes from a snapshot, so the log may hold earlier batches that `batches` lacks.
    var isFromSnapshot = false
    /// A search for those has covered the log from this offset on.
    var searchedFrom = Offset(.max)

    package var lastSequence: Int32 { batches.last?.lastSequence ?? -1 }
    package var lastOffset: Offset? { batches.last?.lastOffset }
    package var lastOffsetDelta: Int32 { batches.last?.offsetDelta ?? 0 }

    /// Orders producers by when they wrote last.
    struct Recency: Comparable {
        let seen: Timestamp
        /// Breaks ties between producers that were all loaded at the same time.
        let offset: Offset

        static func < (left: Self, right: Self) -> Bool {
            (left.seen, left.offset) < (right.seen, right.offset)
        }
    }

    var recency: Recency { Recency(seen: lastSeen, offset: batches.last?.lastOffset ?? .none) }

    /// Checks the epoch and the sequence number of a data batch.
    ///
    /// An unknown producer may start at any sequence number, because its state may have expired or been
    /// deleted. Offsets that a coordinator writes within a transaction have no sequence number.
    func validate(_ header: RecordBatchHeader) -> Verdict {
        let id = header.producerID
        if header.producerEpoch == epoch, header.baseSequence >= 0 {
            let last = header.lastSequence
            for batch in batches
            where batch.lastSequence == last && batch.firstSequence == header.baseSequence {
                return .duplicate(batch)
            }
        }
        if header.producerEpoch < epoch {
            return .refuse(
                .invalidProducerEpoch(id, current: epoch, found: header.producerEpoch))
        }
        if transactionStart != nil, !header.attributes.isTransactional {
            return .refuse(.notInTransaction(id))
        }
        if epoch == .none || header.baseSequence < 0 { return .accept }
        let expected: Int32
        if header.producerEpoch > epoch {
            expected = 0
        } else {
            expected = lastSequence == .max ? 0 : lastSequence + 1
        }
        if header.baseSequence == expected { return .accept }
        return .refuse(
            .outOfOrderSequence(id, expected: expected, found: header.baseSequence))
    }

    /// Whether a loss below `gapEnd` explains that the batch is ahead of this producer's last one. A transaction must not go on
    /// without its lost records.
    func mayHaveLost(before header: RecordBatchHeader, gapEnd: Offset) -> Bool {
        guard !header.attributes.isTransactional, let last = batches.last, last.lastOffset < gapEnd
        else {
            return false
        }
        // Sequence numbers wrap around, so half of them count as ahead.
        let ahead = (header.baseSequence &- lastSequence) & .max
        return header.producerEpoch > epoch || ahead > 0 && ahead <= .max / 2
    }

    /// Checks a marker that ends the producer's transaction. It may carry the next epoch, which fences
    /// the producer's earlier requests (KIP-890).
    func validate(_ marker: TransactionMarker, _ header: RecordBatchHeader) -> Verdict {
        let id = header.producerID
        if header.producerEpoch < epoch {
            return .refuse(
                .invalidProducerEpoch(id, current: epoch, found: header.producerEpoch))
        }
        if marker.coordinatorEpoch < coordinatorEpoch {
            return .refuse(
                .transactionCoordinatorFenced(
                    id, current: coordinatorEpoch, found: marker.coordinatorEpoch))
        }
        return .accept
    }

    /// Applies a data batch that is in the log. Returns true if it starts a transaction.
    mutating func note(_ header: RecordBatchHeader, now: Timestamp) -> Bool {
        (lastSeen, idleSince) = (now, .none)
        adopt(header.producerEpoch)
        lastTimestamp = header.maxTimestamp
        if header.baseSequence >= 0 { remember(header) }
        // Compaction keeps an empty batch for its sequence number. Its transaction has ended, and the
        // marker may be gone.
        guard header.attributes.isTransactional, transactionStart == nil, header.recordCount > 0
        else { return false }
        transactionStart = header.baseOffset
        return true
    }

    private mutating func remember(_ header: RecordBatchHeader) {
        if batches.count == Self.remembered { batches.removeFirst() }
        if batches.isEmpty { batches.reserveCapacity(Self.remembered) }
        batches.append(Batch(header))
    }

    /// Whether a batch that starts at `sequence` may be one of the last five, although `batches` does not have it.
    func mayLackBatch(at sequence: Int32) -> Bool {
        guard isFromSnapshot, batches.count < Self.remembered, let oldest = batches.first else {
            return false
        }
        // Sequence numbers wrap around, so half of them count as earlier.
        let behind = (oldest.firstSequence &- sequence) & .max
        return behind > 0 && behind <= .max / 2
    }

    /// Whether a retried batch that `batches` lacks comes before one whose records are below `start`.
    func hasDeleted(_ retry: RecordBatchHeader, below start: Offset) -> Bool {
        mayLackBatch(at: retry.baseSequence) && mayLackBatch(at: retry.lastSequence)
            && batches[0].lastOffset < start
    }

    /// Adds the producer's batch that comes just before `batches` in the log.
    mutating func noteEarlier(_ header: RecordBatchHeader) {
        if header.producerEpoch != epoch { isFromSnapshot = false }
        if isFromSnapshot, batches.count < Self.remembered { batches.insert(Batch(header), at: 0) }
    }

    /// Applies a batch that ends the producer's transaction. `marker` is nil if compaction has emptied
    /// it. Returns the transaction's first offset; nil if it had no records here.
    mutating func noteEnd(
        _ header: RecordBatchHeader, _ marker: TransactionMarker?, now: Timestamp
    ) -> Offset? {
        (lastSeen, idleSince) = (now, .none)
        adopt(header.producerEpoch)
        if let marker { coordinatorEpoch = marker.coordinatorEpoch }
        lastTimestamp = header.maxTimestamp
        defer { transactionStart = nil }
        return transactionStart
    }

    /// A new epoch starts with no batches.
    private mutating func adopt(_ newEpoch: ProducerEpoch) {
        if newEpoch == epoch { return }
        epoch = newEpoch
        batches.removeAll(keepingCapacity: true)
        isFromSnapshot = false
    }
}

extension ProducerEntry.Batch {
    fileprivate init(_ header: RecordBatchHeader) {
        self.init(
            lastSequence: header.lastSequence, lastOffset: header.lastOffset,
            offsetDelta: header.lastOffsetDelta, timestamp: header.maxTimestamp)
    }
}

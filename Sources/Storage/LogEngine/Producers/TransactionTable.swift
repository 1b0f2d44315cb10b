internal import ApusPrimitives

/// The transactions that hold back the last stable offset, oldest first.
///
/// A transaction is *open* from its first record on, and *decided* once its marker is appended. It is
/// dropped when the high watermark passes the marker, because until then a new leader might lack the
/// marker.
///
/// Invariants: `open` ascends by first offset, and `decided` ascends in both columns. A decided
/// transaction that lies within a later one is left out, because it can never be the oldest.
///
/// Bounds: a leader opens no more transactions than the producer table can hold. `decided` has at most
/// one entry for each 78 bytes above the high watermark.
struct TransactionTable: Sendable {
    private struct Open: Sendable {
        let producer: ProducerID
        let firstOffset: Offset
    }
    private struct Decided: Sendable {
        let firstOffset: Offset
        let markerOffset: Offset
    }

    private var open: [Open] = []
    private var decided: [Decided] = []

    var openCount: Int { open.count }

    var oldestProducer: ProducerID? { open.first?.producer }

    /// The first offset of the oldest open transaction.
    var firstOpenOffset: Offset? { open.first?.firstOffset }

    /// The first offset of the oldest transaction that is open, or decided but not replicated.
    var firstUnstableOffset: Offset? {
        guard let open = firstOpenOffset else { return decided.first?.firstOffset }
        return min(open, decided.first?.firstOffset ?? open)
    }

    mutating func begin(_ producer: ProducerID, at firstOffset: Offset) {
        let entry = Open(producer: producer, firstOffset: firstOffset)
        // This is nearly always the end. Only a snapshot lists them in another order.
        let place = index(of: firstOffset)
        open.insert(entry, at: place)
    }

    /// Applies the marker of the transaction that started at `firstOffset`. Returns the last stable
    /// offset for the transaction index: the start of the oldest other open transaction, or the offset
    /// after the marker.
    ///
    /// - Parameter highWatermark: nil if every record counts as replicated.
    mutating func end(
        _ producer: ProducerID, begunAt firstOffset: Offset, marker: Offset,
        highWatermark: Offset?
    ) -> Offset {
        let place = index(of: firstOffset)
        if place < open.count, open[place].firstOffset == firstOffset,
            open[place].producer == producer
        {
            open.remove(at: place)
        }
        if let highWatermark, marker >= highWatermark {
            while let last = decided.last, last.firstOffset >= firstOffset { decided.removeLast() }
            decided.append(Decided(firstOffset: firstOffset, markerOffset: marker))
        }
        return open.first?.firstOffset ?? marker.advanced(by: 1)
    }

    /// Forgets the decided transactions whose markers lie below `highWatermark`.
    mutating func replicated(below highWatermark: Offset) {
        let kept = decided.firstIndex { $0.markerOffset >= highWatermark } ?? decided.count
        if kept > 0 { decided.removeFirst(kept) }
    }

    /// The index of the first open transaction that starts at or after `offset`.
    private func index(of offset: Offset) -> Int {
        if let last = open.last, last.firstOffset < offset { return open.count }
        var (low, high) = (0, open.count)
        while low < high {
            let middle = (low + high) / 2
            if open[middle].firstOffset < offset { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

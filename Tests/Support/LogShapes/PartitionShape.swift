package import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

/// The batches of one partition, as producers and compaction could have left them, and their model.
///
/// Every record has one of `LogShape.keys`. Timestamps grow with the offsets.
package struct PartitionShape: Sendable {
    /// With their offsets, as a follower receives them.
    package private(set) var batches: [Bytes] = []
    package private(set) var model: PartitionModel

    private struct OpenTransaction {
        let producer: ProducerID
        let firstOffset: Int64
        var records: [LogRecord] = []
    }

    private var isCompacted: Bool
    /// Oldest first.
    private var open: [OpenTransaction] = []

    /// - Parameter largeBatch: the size of one batch that is larger than the others; nil for none.
    init(index: Int, isCompacted: Bool, largeBatch: Int?, _ dice: inout Dice) throws {
        model = PartitionModel(index: index)
        self.isCompacted = isCompacted
        // A quiet partition.
        if largeBatch == nil, dice.oneIn(5) { return }
        let steps = 1 + dice.below(largeBatch == nil ? 10 : 3)
        let largeStep = dice.below(steps)
        for step in 0..<steps {
            let count = dice.pick([1, 1, 2, 3, 7])
            try addData(count: step == largeStep ? largeBatch ?? count : count, &dice)
            if !open.isEmpty, dice.oneIn(2) { try endTransaction(&dice) }
        }
        while !open.isEmpty { try endTransaction(&dice) }
        if dice.oneIn(5) {
            // Compaction stops before an open transaction.
            self.isCompacted = false
            while open.isEmpty || dice.oneIn(2) { try addData(count: 1 + dice.below(3), &dice) }
        }
        model.openTransaction = open.first?.firstOffset
        model.committed.sort { $0.offset < $1.offset }
        if dice.oneIn(3) { model.start = Int64(dice.below(Int(model.stableEnd) + 1)) }
    }

    private mutating func addData(count: Int, _ dice: inout Dice) throws {
        // Compaction has dropped whole batches.
        if isCompacted, model.end > 0, dice.oneIn(4) { model.end += Int64(1 + dice.below(3)) }
        let base = model.end
        let transaction = dice.oneIn(2) ? joinTransaction(&dice) : nil
        let kept = survivors(of: count, &dice).map { base + Int64($0) }
        var builder = RecordBatchBuilder(
            baseOffset: Offset(base), leaderEpoch: .zero,
            compression: kept.isEmpty ? .none : dice.pick(Compression.allCases),
            producer: transaction.map { Self.producer(open[$0].producer, at: base) } ?? .none,
            isTransactional: transaction != nil)
        var records: [LogRecord] = []
        for offset in kept {
            let key = dice.pick(LogShape.keys)
            let padding = String(repeating: "x", count: dice.below(200))
            let value = dice.oneIn(8) ? nil : "\(model.index) \(offset) \(padding)"
            let time = LogShape.timestamp(of: offset)
            builder.append(
                Record(
                    offset: Offset(offset), timestamp: Timestamp(time), key: Bytes(key),
                    value: value.map { Bytes($0) }))
            records.append(
                LogRecord(
                    partition: model.index, offset: offset, timestamp: time, key: RecordBytes(key),
                    value: value.map { RecordBytes($0) }))
        }
        model.end += Int64(count)
        batches.append(try builder.build(lastOffset: Offset(model.end - 1)))
        model.edges.formUnion([base, kept.first ?? base, kept.last ?? base, model.end])
        if let transaction {
            open[transaction].records += records
        } else {
            model.committed += records
        }
    }

    /// The records that compaction has left of a batch: all, none, or all but a head, middle or tail.
    private func survivors(of count: Int, _ dice: inout Dice) -> [Int] {
        guard isCompacted else { return Array(0..<count) }
        let (one, other) = (dice.below(count + 1), dice.below(count + 1))
        let (low, high) = (min(one, other), max(one, other))
        let removed = dice.pick([0..<0, 0..<low, low..<high, high..<count, high..<count, 0..<count])
        return (0..<count).filter { !removed.contains($0) }
    }

    /// Returns the place in `open` of a transaction of one of two producers, which is begun if need be.
    private mutating func joinTransaction(_ dice: inout Dice) -> Int {
        let producer = ProducerID(Int64(1000 + dice.below(2)))
        if let place = open.firstIndex(where: { $0.producer == producer }) { return place }
        open.append(OpenTransaction(producer: producer, firstOffset: model.end))
        return open.count - 1
    }

    private mutating func endTransaction(_ dice: inout Dice) throws {
        let transaction = open.remove(at: dice.below(open.count))
        let isCommitted = !dice.oneIn(3)
        var builder = RecordBatchBuilder(
            baseOffset: Offset(model.end), leaderEpoch: .zero,
            producer: Self.producer(transaction.producer, at: -1), isTransactional: true,
            isControl: true)
        builder.append(
            .endTransaction(isCommitted ? .commit : .abort, coordinatorEpoch: 0),
            timestamp: Timestamp(LogShape.timestamp(of: model.end)))
        batches.append(try builder.build())
        model.end += 1
        model.edges.insert(model.end)
        if isCommitted { model.committed += transaction.records }
    }

    private static func producer(_ id: ProducerID, at sequence: Int64)
        -> RecordBatchBuilder.Producer
    {
        .init(id: id, epoch: ProducerEpoch(0), baseSequence: Int32(sequence))
    }
}

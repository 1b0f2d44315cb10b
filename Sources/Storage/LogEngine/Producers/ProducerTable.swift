internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// The idempotent producers of a log, as of its end.
///
/// Bound: `limit` producers. Beyond it, the least recently active sixteenth is forgotten, except those
/// with an open transaction. A forgotten producer may go on, but duplicates of its earlier batches are
/// not recognised.
///
/// The same happens sooner if `memory` is used up. All tables of a directory share it, for all but
/// their first few producers.
struct ProducerTable: Sendable {
    private(set) var entries: [ProducerID: ProducerEntry] = [:]
    private(set) var transactions = TransactionTable()
    /// Where the newest snapshot was taken.
    var snapshotOffset: Offset = .none
    /// Since that snapshot, producers were evicted, or have expired in a table that is not small.
    var hasShrunk = false
    var limit: Int

    private let memory: MemoryAllowance
    /// nil while the table has always been small.
    private var share: Share?

    /// This many producers need no share of `memory`.
    private static let fewCount = 64
    private static let entryBytes = 320

    /// A table's share of `memory`. It is returned when the table is freed.
    private final class Share: Sendable {
        private let memory: MemoryAllowance
        private let bytes = Atomic(0)

        init(of memory: MemoryAllowance) { self.memory = memory }
        deinit { resize(to: 0) }
        func resize(to count: Int) {
            memory.take(count - bytes.exchange(count, ordering: .relaxed))
        }
    }

    init(limit: Int, memory: MemoryAllowance) {
        self.limit = max(limit, 16)
        self.memory = memory
    }

    mutating func removeAll() {
        (entries, share) = ([:], nil)
        transactions = TransactionTable()
    }

    /// Loads a snapshot. It does not say when its producers were last active, so all count as active
    /// `now`.
    mutating func restore(_ producers: [(ProducerID, ProducerEntry)], now: Timestamp) {
        // If there is no room for all, the most recent ones stay.
        for (id, var entry) in producers.sorted(by: { $0.1.recency < $1.1.recency }) {
            makeRoom(for: id)
            (entry.lastSeen, entry.idleSince) = (now, .none)
            entry.isFromSnapshot = true
            entries[id] = entry
            if let start = entry.transactionStart { transactions.begin(id, at: start) }
        }
    }

    /// Keeps what a search for a producer's earlier batches has found.
    mutating func replaceBatches(of id: ProducerID, with entry: ProducerEntry) {
        entries[id]?.batches = entry.batches
        entries[id]?.isFromSnapshot = entry.isFromSnapshot
        entries[id]?.searchedFrom = entry.searchedFrom
    }

    /// There are few producers, here and in the newest snapshot.
    var isSmall: Bool { entries.count <= Self.fewCount && !hasShrunk }

    /// Whether another producer may open a transaction. Such producers are never evicted, so their
    /// number is limited.
    var hasRoomForTransaction: Bool { transactions.openCount < limit }

    /// Where the producer's open transaction begins; nil without one. Costs nothing where no
    /// transaction is open.
    func transactionStart(of id: ProducerID) -> Offset? {
        transactions.openCount == 0 ? nil : entries[id]?.transactionStart
    }

    /// Applies a data batch with a producer id that is in the log.
    mutating func note(_ header: RecordBatchHeader, now: Timestamp) {
        let id = header.producerID
        makeRoom(for: id)
        if entries[id, default: ProducerEntry()].note(header, now: now) {
            transactions.begin(id, at: header.baseOffset)
        }
    }

    /// Applies a control batch with a producer id that is in the log. Returns the transaction that it
    /// aborts, if that has records here.
    ///
    /// - Parameters:
    ///   - marker: nil if compaction has emptied the batch.
    ///   - highWatermark: nil if every record counts as replicated.
    mutating func noteEnd(
        _ header: RecordBatchHeader, _ marker: TransactionMarker?, highWatermark: Offset?,
        now: Timestamp
    ) -> AbortedTransaction? {
        let id = header.producerID
        makeRoom(for: id)
        guard let start = entries[id, default: ProducerEntry()].noteEnd(header, marker, now: now)
        else { return nil }
        let stable = transactions.end(
            id, begunAt: start, marker: header.lastOffset, highWatermark: highWatermark)
        guard marker?.result == .abort else { return nil }
        return AbortedTransaction(
            producerID: id, firstOffset: start, lastOffset: header.lastOffset,
            lastStableOffset: stable)
    }

    /// The high watermark has moved.
    mutating func replicated(below highWatermark: Offset) {
        transactions.replicated(below: highWatermark)
    }

    /// Forgets producers that have been silent for `expiration` milliseconds. A silence counts from the
    /// first call after a producer's last batch, so appends need not know the cluster's time.
    mutating func expire(now: ClusterTime, after expiration: Int64) {
        if entries.isEmpty || !now.isConfirmed { return }
        for id in entries.compactMap({ $0.value.idleSince == .none ? $0.key : nil }) {
            entries[id]?.idleSince = now.stamp
        }
        let (oldest, overflow) = now.earliest.rawValue.subtractingReportingOverflow(expiration)
        if overflow { return }
        let isExpired = { (entry: ProducerEntry) in
            entry.transactionStart == nil && entry.idleSince.rawValue <= oldest
        }
        if entries.contains(where: { isExpired($0.value) }) {
            if entries.count > Self.fewCount { hasShrunk = true }
            entries = entries.filter { !isExpired($0.value) }
            account()
        }
    }

    private mutating func account() {
        let count = max(entries.count - Self.fewCount, 0)
        if count > 0, share == nil { share = Share(of: memory) }
        share?.resize(to: count * Self.entryBytes)
    }

    private mutating func makeRoom(for id: ProducerID) {
        if entries.count < min(limit, Self.fewCount) || entries[id] != nil { return }
        defer { account() }
        let canSpare = entries.count - transactions.openCount > Self.fewCount
        guard entries.count >= limit || canSpare && memory.isUsedUp else { return }
        // Sort by id too, so that the choice does not depend on the dictionary's order.
        let silent = entries.filter { $0.value.transactionStart == nil }
            .sorted { ($0.value.recency, $0.key) < ($1.value.recency, $1.key) }
        for (id, _) in silent.prefix(entries.count / 16) { entries[id] = nil }
        hasShrunk = true
        // A dictionary does not shrink by itself.
        if entries.count < entries.capacity / 4 {
            entries = Dictionary(uniqueKeysWithValues: sorted)
        }
    }

    /// All producers, in the order of their ids.
    var sorted: [(ProducerID, ProducerEntry)] {
        entries.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}

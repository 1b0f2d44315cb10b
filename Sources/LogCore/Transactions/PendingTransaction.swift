internal import ApusLogEngine
internal import ApusPrimitives

/// A transaction whose body has returned, ready to be written.
///
/// Its batches are stamped with their offsets when they are written: nobody else has them.
final class PendingTransaction: Sendable {
    struct Part: Sendable {
        let partition: PartitionCore
        /// nil where nothing is appended, and the partition only has to end where it is expected to.
        let batch: Bytes?
        /// Those in `batch`, for their keys.
        let records: [NewRecord]
        /// The offset that the first record must get; nil for any.
        let expectedEnd: Int64?
        /// Keys that must be unchanged.
        let expectedKeys: [KeyVersion]
        let isIndexed: Bool
    }

    struct CursorMove: Sendable {
        let key: CursorTable.Key
        let partition: PartitionCore
        let offset: Int64
    }

    let parts: [Part]
    let moves: [CursorMove]
    private let outcome = Guarded<Result<Void, LogStoreError>?>(nil)

    init(parts: [Part], moves: [CursorMove]) {
        self.parts = parts
        self.moves = moves
    }

    /// The positions that a decision on it has.
    var size: Int { parts.count + moves.count }
    var isFinished: Bool { outcome.withLock { $0 != nil } }

    /// While they are held, others wait with appends to the partitions whose ends or keys it expects.
    func holdEnds(_ isHeld: Bool) {
        for part in parts where part.expectedEnd != nil || !part.expectedKeys.isEmpty {
            part.partition.log.holdEnd(isHeld)
        }
    }

    /// Whether its partitions and keys end where they are expected to. If not, it is finished.
    func isStillWanted() -> Bool {
        do throws(LogStoreError) {
            for part in parts {
                if !part.expectedKeys.isEmpty {
                    try part.partition.requireUnchangedAtHeldEnd(
                        part.expectedKeys, isIndexed: part.isIndexed)
                }
                guard let expected = part.expectedEnd else { continue }
                let end = try part.partition.endOffset
                if end != expected { throw .unexpectedEndOffset(expected: expected, actual: end) }
            }
            return true
        } catch {
            finish(error)
            return false
        }
    }

    /// - Parameter error: nil when it is committed.
    func finish(_ error: LogStoreError?) {
        outcome.withLock { $0 = error.map { .failure($0) } ?? .success(()) }
    }

    /// - Precondition: it is finished.
    func result() throws(LogStoreError) { try outcome.withLock { $0 }?.get() }
}

/// What the transactions of a group append, to tell whether one more may be committed with them.
struct GroupWrites {
    private struct Written {
        /// Records whose keys are not in `keys` yet: most groups never need them.
        var appends: [[NewRecord]] = []
        var keys: Set<RecordBytes> = []

        mutating func hasKey(of versions: [KeyVersion]) -> Bool {
            while let records = appends.popLast() { keys.formUnion(records.compactMap(\.key)) }
            return versions.contains { keys.contains($0.key) }
        }
    }

    private var partitions: [ObjectIdentifier: Written] = [:]

    /// Adds a transaction, unless it expects an end or a key that the group changes.
    mutating func admit(_ transaction: PendingTransaction) -> Bool {
        for part in transaction.parts {
            let id = ObjectIdentifier(part.partition)
            if part.expectedEnd != nil, partitions[id] != nil { return false }
            if !part.expectedKeys.isEmpty, partitions[id]?.hasKey(of: part.expectedKeys) == true {
                return false
            }
        }
        for part in transaction.parts where part.batch != nil {
            partitions[ObjectIdentifier(part.partition), default: Written()].appends
                .append(part.records)
        }
        return true
    }
}

internal import ApusPrimitives
internal import Synchronization

/// A transaction whose body has returned, ready to be written.
///
/// Its batches are stamped with their offsets when they are written: nobody else has them.
final class PendingTransaction: Sendable {
    struct Part: Sendable {
        let partition: PartitionCore
        /// nil where nothing is appended, and the partition only has to end where it is expected to.
        let batch: Bytes?
        /// The offset that the first record must get; nil for any.
        let expectedEnd: Int64?
    }

    struct CursorMove: Sendable {
        let key: CursorTable.Key
        let partition: PartitionCore
        let offset: Int64
    }

    let parts: [Part]
    let moves: [CursorMove]
    private let outcome = Mutex<Result<Void, LogStoreError>?>(nil)

    init(parts: [Part], moves: [CursorMove]) {
        self.parts = parts
        self.moves = moves
    }

    /// The positions that a decision on it has.
    var size: Int { parts.count + moves.count }
    var isFinished: Bool { outcome.withLock { $0 != nil } }

    /// The partitions that it appends to.
    var written: [ObjectIdentifier] {
        parts.filter { $0.batch != nil }.map { ObjectIdentifier($0.partition) }
    }

    /// Whether it holds only if nothing is appended to one of these partitions before.
    func rests(on partitions: Set<ObjectIdentifier>) -> Bool {
        parts.contains {
            $0.expectedEnd != nil && partitions.contains(ObjectIdentifier($0.partition))
        }
    }

    /// While they are held, others wait with appends to the partitions whose ends it expects.
    func holdEnds(_ isHeld: Bool) {
        for part in parts where part.expectedEnd != nil {
            part.partition.log.isEndHeld.store(isHeld, ordering: .sequentiallyConsistent)
        }
    }

    /// Whether its partitions end where they are expected to. If not, it is finished.
    func isStillWanted() -> Bool {
        do throws(LogStoreError) {
            for part in parts {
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

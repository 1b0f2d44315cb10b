internal import ApusPrimitives

/// How far a stream has come in each partition, as far as that is not committed: the offset after the
/// last record that it gave.
///
/// Bound: one offset a partition.
final class StreamPositions: Sendable {
    private let offsets = Guarded<[Int: Int64]>([:])

    var given: [Int: Int64] { offsets.withLock { $0 } }

    func note(_ record: LogRecord) {
        offsets.withLock { $0[record.partition] = record.offset + 1 }
    }

    /// For a new iteration, which begins at the cursor again.
    func reset() { offsets.withLock { $0 = [:] } }

    /// Drops the offsets that were committed, unless the stream has gone on in that partition.
    func forget(_ committed: [Int: Int64]) {
        offsets.withLock { offsets in
            for (partition, offset) in committed where offsets[partition] == offset {
                offsets[partition] = nil
            }
        }
    }
}

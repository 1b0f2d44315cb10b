internal import ApusLogEngine
internal import ApusPrimitives

/// A copy of a leader's last append, if that was small. Followers that keep up ask for exactly these bytes next,
/// and each would cost a read of the file.
///
/// Bound: one of `limit` bytes for each partition, until the records are committed or the leader epoch ends.
struct UncommittedBatches: Sendable {
    private static let limit = 2 << 10

    let end: Offset
    private let first: Offset
    /// The log is not truncated while a generation lasts.
    private let generation: ReplicaGeneration
    private let bytes: Bytes

    /// - Parameter batches: as the log has stamped and written them.
    init?(_ batches: Bytes, _ appended: AppendResult, in generation: ReplicaGeneration) {
        if batches.count > Self.limit { return nil }
        (first, end) = (appended.firstOffset, appended.lastOffset.advanced(by: 1))
        self.generation = generation
        bytes = batches.detached
    }

    /// The content of a slice that is exactly these batches; nil for any other.
    func content(of slice: LogSlice, in current: ReplicaGeneration) -> Bytes? {
        let isSame =
            generation == current && slice.startOffset == first && slice.count == bytes.count
        return isSame ? bytes : nil
    }
}

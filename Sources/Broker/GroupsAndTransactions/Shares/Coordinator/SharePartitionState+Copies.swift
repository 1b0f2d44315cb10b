internal import ApusPrimitives
package import ApusWireProtocol

/// A state as a `ShareProgress`, for backups and standbys.
extension SharePartitionState {
    /// A leader takes no new records when it has so many ranges, or half as many spans.
    private static let copied = (ranges: 12_000, spans: 2048)
    private static let copiedBytes = 512 << 10

    /// Of a state with too many ranges or spans it has the first. Both end at one offset, because a span says of
    /// each of its offsets without a range that it is finished or waits.
    package var progress: ShareProgress {
        if ranges.isEmpty, dueSpans.isEmpty { return .empty }
        let all = ShareProgress(
            batches: ranges.map(ShareUpdateValue.StateBatch.init),
            spans: dueSpans.map(ShareUpdateValue.DueSpan.init))
        let ends = [
            ranges.dropFirst(Self.copied.ranges).first?.first,
            dueSpans.dropFirst(Self.copied.spans).first.map { Offset($0.first) },
        ]
        guard let end = ends.compactMap({ $0 }).min() else { return all }
        return all.renumbered { min($0, end) }
    }

    /// The state that a share partition is initialized with. The progress may come from any client.
    init(stateEpoch: Int32, startOffset: Offset, _ progress: ShareProgress) throws(Refusal) {
        self.init(stateEpoch: stateEpoch, leaderEpoch: .none, startOffset: startOffset)
        guard startOffset >= .zero else { return }
        guard progress.bytes.count <= Self.copiedBytes,
            let copy = (try? progress.decoded())?.change,
            copy.ranges.count <= Self.copied.ranges, copy.dueSpans.count <= Self.copied.spans,
            zip(copy.ranges, copy.ranges.dropFirst()).allSatisfy({ $0.last < $1.first })
        else { throw Refusal(.invalidRequest, "The progress is malformed, or too large.") }
        (ranges, dueSpans) = (copy.ranges, copy.dueSpans)
        // A standby cannot write their dead letters, so they are delivered again.
        for index in ranges.indices where ranges[index].state == .archiving {
            ranges[index].state = .available
        }
        self = whole.recounted
    }
}

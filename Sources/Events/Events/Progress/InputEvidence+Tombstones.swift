internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

extension InputEvidence {
    /// By default, a broker accepts a timestamp that is so far ahead.
    private static let leadMilliseconds: Int64 = 3_600_000

    /// Whether compaction may have removed tombstones that the job has not read, because it was away for too long.
    ///
    /// It can be true although only older values are gone, because a removed record leaves nothing but its offset.
    ///
    /// - Parameter state: the partition of the state topic, whose records have the times of their commits.
    nonisolated(nonsending) func mayHaveMissedTombstones(
        at place: Place, from next: Int64, state: Place, _ backend: any EventBackend
    ) async throws -> Bool {
        guard isMirrored, stored?.next ?? 0 > 0, next < end, end < .max,
            try await backend.isCompacted(place.topic) != false
        else { return false }
        let retention = try await backend.tombstoneRetention(of: place.topic) ?? 86_400_000
        let horizon = backend.runtime.wallTime - retention
        guard horizon > 0 else { return false }
        let recent = try await backend.offsets(of: state.topic, at: .time(horizon))
        let ends = try await backend.offsets(of: state.topic, at: .latest)
        guard state.partition < min(recent.count, ends.count),
            recent[state.partition] >= ends[state.partition]
        else { return false }
        var expected = next
        var verdict: Bool?
        try await backend.scan(next..<end, of: place) { record in
            if record.offset != exchange(&expected, with: record.offset + 1) {
                verdict = true
            } else if record.timestamp > horizon + Self.leadMilliseconds {
                // Whatever follows a recent record is recent too, so a hole there was no tombstone.
                verdict = false
            } else if !isSameTopic {
                // A restore has closed the holes.
                verdict = true
            }
            return verdict == nil
        }
        // One offset at the end is a transaction's marker.
        return verdict ?? (end - expected > 1)
    }
}

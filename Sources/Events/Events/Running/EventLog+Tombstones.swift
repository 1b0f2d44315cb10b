internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

/// Whether compaction has removed tombstones while a job was stopped.
extension EventLog {
    /// It can be true although only older values are gone, because a removed record leaves nothing but its offset.
    package func mayHaveMissedTombstones(_ job: StreamJob, in topic: String) async throws -> Bool {
        guard try await backend.isCompacted(topic) != false else { return false }
        let retention = try await backend.tombstoneRetention(of: topic) ?? 86_400_000
        let horizon = backend.runtime.wallTime - retention
        guard horizon > 0 else { return false }
        for stage in job.stages(reading: topic) {
            let positions = try await backend.positions(of: stage, in: topic)
            if positions.isEmpty { continue }
            if try await hasRecords(StateLogs.topic(of: stage), since: horizon) { continue }
            let ends = try await backend.offsets(of: topic, at: .latest)
            for (partition, end) in ends.enumerated() {
                guard let next = positions[partition], next > 0, next < end else { continue }
                if try await hasHole(in: next..<end, of: Place(topic, partition), before: horizon) {
                    return true
                }
            }
        }
        return false
    }

    private func hasRecords(_ topic: String, since time: Int64) async throws -> Bool {
        try await backend.offsets(of: topic, at: .time(time))
            != backend.offsets(of: topic, at: .latest)
    }

    /// Whatever follows a recent record is recent too, so a hole there was no tombstone.
    private func hasHole(in offsets: Range<Int64>, of place: Place, before horizon: Int64)
        async throws -> Bool
    {
        var expected = offsets.lowerBound
        var isFound = false
        try await backend.scan(offsets, of: place) { record in
            isFound = record.offset != exchange(&expected, with: record.offset + 1)
            return !isFound && record.timestamp <= horizon
        }
        return isFound
    }
}

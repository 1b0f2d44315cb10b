internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// What the leader of a standby partition has learned of the source's, in one generation.
package struct CopyReport: Sendable, Equatable {
    /// The source's leader epoch in which the logs were found to match.
    package var sourceEpoch = LeaderEpoch.none
    package var sourceEnd = Offset.none
    /// Only the keeper can have the log start or end there. Nothing is copied until the next generation.
    package var wantedStart: Offset?
    package var wantedCut: Offset?
    package var problem = ""
}

/// The log of a standby partition, for a comparison with the source's.
package struct CopyPosition: Sendable {
    package let start: Offset
    package let end: Offset
    /// nil for a log without records.
    package let lastBatch: RecordBatchHeader?
}

/// What the leader of a standby partition does for its fetcher. Each operation names the generation that it is for.
///
/// The log gets the source's batches with their offsets and leader epochs, so all replicas have a prefix of one history. The
/// leader's own epoch is higher, and enters the log only after a promotion.
extension Partition {
    /// The generation in which this replica is to be compared with the source's or to copy it, and whether only the first.
    package var dueCopy: (generation: ReplicaGeneration, isJoining: Bool)? {
        withState { state in
            guard state.machine.isLeading, case .copy(let mark, false)? = state.standby?.role,
                mark.phase == .following || mark.phase == .joining
            else { return nil }
            let report = state.standby?.report(in: state.machine.generation)
            guard report?.wantedStart == nil, report?.wantedCut == nil else { return nil }
            return (state.machine.generation, mark.phase == .joining)
        }
    }

    package func report(in generation: ReplicaGeneration, _ change: (inout CopyReport) -> Void) {
        withState { state in
            guard state.machine.generation == generation,
                var report = state.standby?.report(in: generation)
            else { return }
            change(&report)
            state.standby?.lastReport = (generation, report)
        }
    }

    package func copyPosition(in generation: ReplicaGeneration) throws(Refusal) -> CopyPosition {
        try whileLeading(in: generation) { (state, _) throws(LogError) in
            let (start, end) = (try state.log.logStartOffset, try state.log.logEndOffset)
            var last: RecordBatchHeader?
            if start < end {
                let slice = try state.log.read(
                    from: end.advanced(by: -1), maxBytes: 1, minOneBatch: true, withTrust: false)
                try slice.forEachHeader {
                    last = $0
                    return false
                }
            }
            return CopyPosition(start: start, end: end, lastBatch: last)
        }
    }

    /// Appends the whole batches, unchanged, and returns the log's end. They are committed like a producer's.
    ///
    /// If the end has not moved, the log has to be flushed before it takes them (`whenFlushed`).
    package func appendCopy(_ records: Bytes, in generation: ReplicaGeneration, at end: Offset)
        throws(Refusal) -> Offset
    {
        let whole = try Self.wholeBatches(
            of: records, upTo: LeaderEpoch(generation.leaderEpoch.rawValue - 1))
        if whole.isEmpty { return end }
        let newEnd = try whileLeading(in: generation) { (state, wakeups) throws(LogError) in
            let log = state.log
            guard case .copy(let mark, false)? = state.standby?.role, mark.phase == .following,
                try log.logEndOffset == end
            else { throw .awaitsTruncation(id) }
            try recoverIfDue(&state)
            // Some of the batches may be appended before an error.
            defer { noteCopied(after: end, &state, &wakeups) }
            if try log.appendAsFollower(whole, flushDuty: .caller) {
                log.commit(upTo: try log.logEndOffset) { _ in }
            }
            return try log.logEndOffset
        }
        if newEnd > end { meter?.count(.bytesIn, whole.count) }
        return newEnd
    }

    private func noteCopied(after end: Offset, _ state: inout State, _ wakeups: inout Wakeups) {
        guard let newEnd = state.log.knownEndOffset, newEnd > end else { return }
        let hasMoved = state.machine.appended(
            upTo: newEnd, at: context.clock.monotonic(), mayJoin: context.mayJoin)
        if hasMoved { storeHighWatermark(&state, &wakeups) }
        if state.machine.role?.mustCheckCeiling == true { checkCeiling(&state) }
        wakeups.add(state.followers)
        startSyncIfDue(&state, &wakeups)
    }

    func whileLeading<Value: Sendable>(
        in generation: ReplicaGeneration,
        _ body: (inout State, inout Wakeups) throws(LogError) -> Value
    ) throws(Refusal) -> Value {
        try perform { (state, wakeups) throws(Refusal) in
            guard state.machine.isLeading, state.machine.generation == generation else {
                throw notLeading(state.machine.phase)
            }
            do throws(LogError) {
                try startEpochIfDue(&state)
                return try body(&state, &wakeups)
            } catch {
                throw Refusal(error)
            }
        }
    }
}

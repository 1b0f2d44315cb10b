internal import ApusLogEngine
package import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// What a start finds of the metadata.
package struct FoundMetadata: Sendable {
    package let log: QuorumLog
    /// Where replaying begins; nil for the log's beginning.
    package let snapshot: MetadataSnapshot?
    /// No controller has written anything yet: the cluster is new, or this node is.
    package let isNew: Bool
}

extension MetadataLog {
    package var snapshots: SnapshotFiles { SnapshotFiles(directory: directory, files: world.files) }

    /// Finds out what the quorum has to know of the log. Reads the newest snapshot that can be read and
    /// every batch after it.
    ///
    /// - Parameter configured: the voters of `controller.quorum.voters`.
    package func survey(
        configured: VoterSet, replica: QuorumReplica
    ) throws(MetadataLogError) -> FoundMetadata {
        let stored: [StoredSnapshot]
        do throws(FileError) {
            try snapshots.removeUnfinished()
            stored = try snapshots.list()
        } catch {
            throw .snapshots(error)
        }
        let (start, end) = try extent()
        let usable = stored.filter { $0.id.endOffset >= start }
        guard let newest = try loadNewest(of: usable) else {
            // An empty log beside a damaged snapshot is no new cluster's.
            if start > .zero || end == .zero && !stored.isEmpty {
                throw .beginningLost(path: directory, start: start)
            }
            let (found, hasRecords) = try surveyAll(configured)
            return FoundMetadata(log: found, snapshot: nil, isNew: !hasRecords)
        }
        let known = QuorumLog(configured: configured, after: newest.id, controls: newest.controls)
        try goOn(from: newest.id, isOnlyVoter: known.voters.current.isOnly(replica))
        // Where the log was emptied, it begins later now.
        let kept = try extent().start
        var found = try outline(
            usable.filter { $0.id <= newest.id && $0.id.endOffset >= kept }, newest, configured)
        if kept == .zero { found.history = firstTimestamp }
        _ = try survey(from: newest.id.endOffset, into: &found)
        return FoundMetadata(log: found, snapshot: newest, isNew: false)
    }

    /// The voters with which the cluster began, if this node was there.
    package var founders: VoterSet { snapshots.founders(of: clusterID) }

    /// That of the batch at offset 0; nil if it cannot be read, which a snapshot makes harmless.
    private var firstTimestamp: Timestamp? {
        var batches = LogBatches(of: log, in: Offset.zero..<Offset(1), pieceBytes: 4096)
        return (try? batches.nextBatch())?.header.maxTimestamp
    }

    /// A log that holds everything since the cluster began.
    private func surveyAll(
        _ configured: VoterSet
    ) throws(MetadataLogError) -> (QuorumLog, hasRecords: Bool) {
        let founding = Result { () throws(SnapshotError) in
            try snapshots.loadFounding(clusterID: clusterID)
        }
        var found = QuorumLog(
            configured: configured, controls: (try? founding.get())?.controls ?? [])
        let hasRecords = try survey(from: .zero, into: &found)
        // The first leader has written the voters into the log, too.
        if case .failure(let error) = founding, found.voters.kraftVersion == 0 {
            throw .votersLost(error)
        }
        return (found, hasRecords)
    }

    private func loadNewest(of stored: [StoredSnapshot]) throws(MetadataLogError)
        -> MetadataSnapshot?
    {
        for snapshot in stored.reversed() {
            do throws(SnapshotError) {
                return try snapshots.load(snapshot.id, clusterID: clusterID)
            } catch {
                if error.isLibraryFailure { throw .snapshotNeedsCodec(error) }
                world.log(.warn, "skipping a metadata snapshot: \(error)")
            }
        }
        return nil
    }

    /// Empties the log where it does not go on from the snapshot: a crash came while the leader's
    /// snapshot was taking its place, or took records that an observer had not synced. Neither happens to
    /// the only voter.
    private func goOn(
        from snapshot: SnapshotID, isOnlyVoter: Bool
    ) throws(MetadataLogError) {
        let (start, end) = try extent()
        if isOnlyVoter, end < snapshot.endOffset {
            throw .endLost(path: directory, end: end, snapshot)
        }
        try using { (log) throws(LogError) in
            if snapshot.endOffset == start { return }
            if snapshot.endOffset <= end {
                let last = try log.leaderEpoch(of: snapshot.endOffset.advanced(by: -1))
                // Records that nobody committed: the snapshot has others in their place.
                if last == .none || last >= snapshot.epoch { return }
            }
            world.log(
                .info, "the metadata log continues from snapshot \(snapshot); it ended at \(end)")
            try log.truncateFully(startingAt: snapshot.endOffset)
        }
    }

    /// The log up to the newest snapshot, without a look at its records.
    ///
    /// - Parameter stored: at the log's start or later, the newest last.
    private func outline(
        _ stored: [StoredSnapshot], _ newest: MetadataSnapshot, _ configured: VoterSet
    ) throws(MetadataLogError) -> QuorumLog {
        try using { (log) throws(LogError) in
            var first = SnapshotID.founding
            if try log.logStartOffset > .zero, let oldest = stored.first {
                first = oldest.id
                // After a crash the log may begin before it, with a whole segment.
                try log.advanceLogStart(to: first.endOffset)
            }
            var found = QuorumLog(configured: configured, after: first)
            let end = newest.id.endOffset
            while found.end < end {
                let epoch = max(try log.leaderEpoch(of: found.end), found.lastEpoch)
                let next = try log.endOffset(forEpoch: epoch)?.endOffset ?? end
                found.append(to: next > found.end ? min(next, end) : end, epoch: epoch)
            }
            for snapshot in stored {
                found.add(snapshot, controls: snapshot.id == newest.id ? newest.controls : [])
            }
            return found
        }
    }

    private func extent() throws(MetadataLogError) -> (start: Offset, end: Offset) {
        try using { (log) throws(LogError) in (try log.logStartOffset, try log.logEndOffset) }
    }

    private func using<Result>(
        _ body: (Log) throws(LogError) -> Result
    ) throws(MetadataLogError) -> Result {
        do throws(LogError) { return try body(log) } catch { throw .log(error) }
    }
}

extension SnapshotFiles {
    /// The voters that the snapshot of a new cluster names; none if it is missing or damaged.
    package func founders(of clusterID: String) -> VoterSet {
        let founding = try? loadFounding(clusterID: clusterID)
        for case .voters(let voters) in founding?.controls ?? [] { return VoterSet(voters) }
        return VoterSet([])
    }
}

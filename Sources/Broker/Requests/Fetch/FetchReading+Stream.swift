internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

extension FetchReading {
    /// The base offset of the next batch, by which a follower judges a jump before it (`HeaderDoubts`).
    private static let trailingBytes = 8

    /// Reads one more target of a stream from its cursor, and moves that past the records.
    ///
    /// - Parameter room: if there is any, the first batch may exceed it.
    /// - Returns: whether commits wait for the follower, and whether the log has more.
    func read(
        _ target: FetchTarget, at cursor: inout StreamCursor, known: Partition?,
        in cluster: ClusterView, room: Int, into outcome: inout FetchOutcome, isNews: Bool
    ) -> (isAwaited: Bool, hasMore: Bool) {
        guard let follower else { preconditionFailure("a stream has a follower") }
        var (reported, source) = (target, Partition?.none)
        reported.fetchOffset = cursor.sent
        do throws(Refusal) {
            let partition =
                if let known, known.isLeading { known } else { try partition(target, in: cluster) }
            source = partition
            if cursor.isNew { checkIfRepeated(target, of: partition) }
            func read(_ maxBytes: Int, isNews: Bool) throws(Refusal) -> PartitionSlice {
                try partition.read(
                    by: follower, in: LeaderEpoch(target.currentLeaderEpoch),
                    from: cursor.confirmed,
                    lastEpoch: target.lastEpoch, logStart: target.logStart,
                    lacksNote: target.lacksNote, maxBytes: maxBytes,
                    minOneBatch: room > 0, isNews: isNews, sent: cursor.sent)
            }
            let allowed = min(max(target.maxBytes, 0), room)
            var found = try read(allowed, isNews: isNews)
            if found.slice.count > allowed, found.slice.isTruncatedByLimit, partition.compacts {
                found = try read(found.slice.count + Self.trailingBytes, isNews: false)
            }
            let isAwaited = found.isAwaited
            if found.diverging != nil { cursor.halt() }
            if found.slice.count > 0 {
                outcome.noteChecking(try withholdUnchecked(&found, of: partition))
            }
            if found.slice.count > 0 {
                let end = Self.trimToWholeBatches(&found)
                cursor.noteSent(bytes: found.slice.count, upTo: end)
            }
            outcome.add(reported, of: partition, found)
            return (isAwaited, cursor.sent < found.slice.logEndOffset)
        } catch {
            add(error, to: &outcome, for: reported, of: source)
            cursor.halt()
            return (false, false)
        }
    }

    /// A follower that goes back may have found damage there, and more may have been sent since.
    private func checkIfRepeated(_ target: FetchTarget, of partition: Partition) {
        guard let checks,
            checks.checkLastSent(of: partition, to: reader, asking: target.fetchOffset)
        else { return }
        checks.check(partition, from: target.fetchOffset, byteCount: min(target.maxBytes, maxBytes))
    }

    /// Returns the offset after the last whole batch. If damage hides it, that is the log's end: the follower
    /// finds that its own log ends elsewhere, and goes back.
    private static func trimToWholeBatches(_ found: inout PartitionSlice) -> Offset {
        guard found.slice.isTruncatedByLimit else { return found.slice.logEndOffset }
        var (count, end) = (trailingBytes, Offset.none)
        try? found.slice.forEachHeader { header in
            (count, end) = (count + header.sizeInBytes, header.nextOffset)
            return true
        }
        guard found.slice.startOffset < end, end <= found.slice.logEndOffset else {
            return found.slice.logEndOffset
        }
        if count < found.slice.count { found = found.prefix(count) }
        return end
    }
}

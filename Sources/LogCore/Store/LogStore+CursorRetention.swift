internal import ApusLogEngine
internal import ApusPrimitives

/// Where retention and cursors meet.
extension LogStore {
    /// Lets the readers and cursors go on that have passed every record below `newStart`. Call it before
    /// those records are deleted. An error is logged, because it must not hold retention up.
    func prepareReaders(of partition: PartitionCore, forStart newStart: Int64) {
        do throws(LogStoreError) {
            let gap = try partition.noteGap(before: newStart)
            if gap.isEmpty { return }
            try readyCursors(forCommit: false)
            try cursors.advance(over: gap, in: partition)
        } catch {
            if partition.ending != nil { return }
            world.log(
                .warn,
                "cursors stay below the new start of log \(partition.log.topicPartition): \(error)")
        }
    }

    /// Moves the start of each partition up to its slowest cursor (`deletesAfterCursors`). An error in
    /// the cursors' log or in a partition is logged, and keeps the records.
    func deletePassedRecords() throws(LogStoreError) {
        let topics = try withState { Array($0.topics.values) }
            .filter { !$0.settings.deletesAfterCursors.isEmpty }
        if topics.isEmpty { return }
        do throws(LogStoreError) {
            try readyCursors(forCommit: false)
            for partition in topics.flatMap(\.present)
            where partition.transactions.reserve.isShortOfSpace {
                // A cursor that rests on the last marker would keep the whole active segment.
                guard let (gap, _) = try? partition.gap(before: .max) else { continue }
                try? cursors.advance(over: gap, in: partition)
            }
            // A position that a power cut could take back must not delete anything.
            let durable = Self.byTopic(try cursors.durablePositions())
            // Without the lock, because it reads. No cursor is below these offsets, but other readers may be.
            for (partition, offset) in slowestPositions(in: topics, durable, durable) {
                _ = try? partition.noteGap(before: offset)
            }
            // With the lock, so that a cursor that has just been moved back keeps its records.
            cursors.withPositions { positions in
                for (partition, offset) in slowestPositions(
                    in: topics, durable, Self.byTopic(positions))
                {
                    deleteRecords(of: partition, before: offset)
                }
            }
        } catch {
            if error == .closed { throw error }
            world.log(.warn, "records that cursors have passed are kept for now: \(error)")
        }
    }

    private typealias Positions = [CursorTable.Key: Int64]

    private static func byTopic(_ positions: Positions) -> [ExactString: Positions] {
        var topics: [ExactString: Positions] = [:]
        for (key, offset) in positions where !key.isEnd {
            topics[key.topic, default: [:]][key] = offset
        }
        return topics
    }

    /// The position of the slowest cursor, for each partition in which that is above zero.
    private func slowestPositions(
        in topics: [TopicCore], _ durable: [ExactString: Positions],
        _ current: [ExactString: Positions]
    ) -> [SyncTarget] {
        var found: [SyncTarget] = []
        for topic in topics {
            let named = topic.settings.deletesAfterCursors
            if named.isEmpty { continue }
            let (durable, current) = (durable[topic.name] ?? [:], current[topic.name] ?? [:])
            // Cursor names are ASCII.
            let names = named.union(
                current.keys.lazy.filter { $0.topicID == topic.id }.map(\.cursor))
            for partition in topic.present {
                var slowest = Int64.max
                for name in names {
                    let key = Cursor(name: name, store: self).key(partition)
                    slowest = min(slowest, durable[key] ?? 0, current[key] ?? 0)
                    if slowest == 0 { break }
                }
                if slowest != 0 { found.append((partition, slowest)) }
            }
        }
        return found
    }

    private func deleteRecords(of partition: PartitionCore, before offset: Int64) {
        do throws(LogStoreError) {
            try partition.deleteRecords(before: offset)
        } catch {
            if partition.ending != nil { return }
            world.log(.warn, "retention of log \(partition.log.topicPartition): \(error)")
        }
    }

    /// As `CursorTable.commit`. On a full disk it rewrites the cursors' log when needed, or commits would
    /// use up their share of the reserve before a cursor has passed a segment.
    ///
    /// - Precondition: the caller holds no lock.
    func commitCursors(_ positions: [CursorTable.Key: Int64], movingBack: Bool)
        throws(LogStoreError)
    {
        do throws(LogStoreError) {
            try cursors.commit(positions, movingBack: movingBack)
        } catch {
            guard case .storageFull = error else { throw error }
            // A backup holds this lock while it copies the segments. Try again even if nothing is rewritten,
            // because another thread may have just done it.
            retention.withLock { _ in try? cursors.rewriteLog() }
            reserve.reclaimSpace()
            try cursors.commit(positions, movingBack: movingBack)
        }
    }
}

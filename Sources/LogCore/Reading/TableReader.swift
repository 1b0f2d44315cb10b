internal import ApusLogEngine
internal import ApusPrimitives

/// Reads what has changed in a topic's newest values since it last looked. Blocks on the disk.
///
/// Each read ends at the ends that all partitions had at one moment, so it holds whole transactions.
struct TableReader: Sendable {
    /// The newest record of a key.
    struct Row: Sendable {
        /// nil if the record deletes the key.
        let value: RecordBytes?
        let partition: Int
        let offset: Int64
    }

    struct Changes: Sendable {
        var rows: [RecordBytes: Row] = [:]
        /// By partition: rows from before this read are gone if they lie below this offset.
        var goneBelow: [Int: Int64] = [:]
    }

    private struct Place: Sendable {
        var start: Int64 = 0
        var next: Int64 = 0
        var cleanedUpTo: Offset?
        /// When the reader began, or last reached the end.
        var wasCurrent: MonotonicTime
    }

    /// By partition.
    private var places: [Int: Place] = [:]

    /// After a throw the reader is of no use: keep a copy.
    ///
    /// - Parameter source: the partition that a key's value has come from; nil if it has no value.
    mutating func readChanges(
        of topic: TopicCore, source: (RecordBytes) -> Int?
    ) throws(LogStoreError) -> Changes {
        let before = places
        if let missing = topic.firstMissing { throw missing }
        let isCompacted = topic.settings.cleanup != .delete
        var changes = Changes()
        var (partitions, ends): ([PartitionCore], [Int64]) = ([], [])
        var isSettled = false
        while !isSettled {
            partitions = topic.present
            let latest =
                try partitions.first?.transactions.committedEnds(of: partitions.map(\.storeLog))
                ?? []
            if latest == ends { break }
            ends = latest
            isSettled = topic.partitionCount == partitions.count
            for (partition, end) in zip(partitions, ends) {
                try read(
                    partition, of: topic, upTo: end, seenBelow: before[partition.index]?.next ?? 0,
                    source, into: &changes)
                // Compaction may have removed a record below the end for a newer one after it.
                if isCompacted, try partition.bounds.activeStart > end { isSettled = false }
            }
        }
        for partition in partitions { try noteStart(of: partition, in: &changes) }
        return changes
    }

    private mutating func read(
        _ partition: PartitionCore, of topic: TopicCore, upTo end: Int64, seenBelow seen: Int64,
        _ source: (RecordBytes) -> Int?, into changes: inout Changes
    ) throws(LogStoreError) {
        func beginning() -> Place {
            Place(cleanedUpTo: partition.log.cleanedUpTo, wasCurrent: partition.clock.monotonic())
        }
        // Followers are woken for this before the log itself is closed.
        if let ending = partition.ending { throw ending }
        var place = places[partition.index] ?? beginning()
        while place.next < end {
            let chunk = try partition.readRetained(from: place.next)
            if Self.mayMissDeletion(&place, partition, topic.settings) {
                place = beginning()
                changes.rows = changes.rows.filter { $0.value.partition != partition.index }
                changes.goneBelow[partition.index] = .max
                continue
            }
            for record in chunk.records where record.offset < end {
                guard let key = record.key else { continue }
                // A record that is read again must not undo what has replaced it since.
                if record.offset < seen,
                    changes.rows[key]?.partition ?? source(key) != partition.index
                {
                    continue
                }
                // A key that has moved to another partition has its newer records there.
                if let other = changes.rows[key]?.partition, other != partition.index,
                    other == topic.defaultPartition(of: key)
                {
                    continue
                }
                changes.rows[key.detached()] = Row(
                    value: record.value?.detached(), partition: partition.index,
                    offset: record.offset)
            }
            place.next = chunk.next == place.next ? end : min(chunk.next, end)
        }
        place.wasCurrent = partition.clock.monotonic()
        places[partition.index] = place
    }

    /// Whether compaction has overtaken the reader, long enough ago to have removed a record that
    /// deletes a key. Half of `deletedKeyRetention` is allowed for the round itself.
    private static func mayMissDeletion(
        _ place: inout Place, _ partition: PartitionCore, _ settings: TopicSettings
    ) -> Bool {
        guard let cleaned = partition.log.cleanedUpTo, cleaned != place.cleanedUpTo,
            place.next > 0, cleaned.rawValue > place.next
        else { return false }
        let lag = partition.clock.monotonic().milliseconds(since: place.wasCurrent)
        return lag >= settings.compaction.deletedKeyRetention.milliseconds / 2
    }

    /// Follows retention and `deleteRecords`.
    private mutating func noteStart(
        of partition: PartitionCore, in changes: inout Changes
    ) throws(LogStoreError) {
        let (index, start) = (partition.index, try partition.startOffset)
        guard start != places[index]?.start else { return }
        places[index]?.start = start
        changes.goneBelow[index] = max(changes.goneBelow[index] ?? 0, start)
        for (key, row) in changes.rows where row.partition == index && row.offset < start {
            changes.rows[key] = Row(value: nil, partition: index, offset: row.offset)
        }
    }
}

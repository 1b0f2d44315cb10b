internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Decides whether a tombstone or a truncation is applied, is skipped, or stops the sink. It performs no I/O.
struct SinkRemovals {
    private let settings: SinkSettings
    private var hasSeenEnvelope = false

    init(_ settings: SinkSettings) { self.settings = settings }

    /// Whether the record changes nothing. It throws for one that can be neither applied nor skipped.
    ///
    /// - Parameter isResumed: whether an earlier run has written the record before it.
    mutating func skips(_ change: SinkChange, isResumed: Bool) throws(ConnectError) -> Bool {
        if change.isEnvelope { hasSeenEnvelope = true }
        guard change.omission == .tombstone else { return change.omission != nil }
        if hasSeenEnvelope || settings.namesTablesBySource { return true }
        if change.shape.isCaptured, isResumed { return true }
        throw settings.misfit(
            "it is a tombstone whose key lacks the fields of primary.key.fields; "
                + "set primary.key.mode=record_key, or delete.enabled=false to keep such rows")
    }

    /// Unless the user has asked for truncations, it throws if this one might remove other rows than its source has lost.
    ///
    /// - Returns: a warning if it is not ordered with its topic's other records.
    func check(truncation change: SinkChange, of record: ConnectRecord, partitions: Int)
        throws(ConnectError) -> String?
    {
        let topic = record.origin?.partition.topic ?? record.topic
        // A transform of the source may have routed several tables to one topic.
        let isOwnTopic =
            change.source?["table"]?.value.text.map { topic.hasSuffix("." + $0) } ?? true
        let isOrdered =
            partitions == 1 || isOwnTopic && DividedTruncations.isInEach(of: partitions, record)
        let disorder =
            "\(topic) has a truncation and several partitions, which are not ordered among each other, "
            + "so emptying its table may lose later rows or keep earlier ones"
        if settings.truncates == true {
            return isOrdered ? nil : disorder + "; compare it with its source"
        }
        let obstacle: String
        if !isOrdered {
            obstacle = disorder + "; for an equal copy, start over with a topic of one partition"
        } else if !isOwnTopic || !settings.hasOwnTable(record) {
            obstacle = "it is a truncation, and its table may have rows of other tables too"
        } else if settings.deletes != true {
            obstacle = "it is a truncation"
        } else {
            return nil
        }
        throw ConnectError(
            .failure,
            "\(obstacle); to empty the table, set truncate.enabled=true; to keep its rows, set it to false"
        )
    }
}

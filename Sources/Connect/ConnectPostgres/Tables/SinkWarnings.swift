internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Says where a sink's tables may differ from their source although no record is refused. Used by one task.
///
/// Bound: it says each sentence once, and `sentenceLimit` sentences at most.
struct SinkWarnings {
    private static let sentenceLimit = 4096

    private let settings: SinkSettings
    private var context: (any ConnectorContext)?
    private var said: Set<String> = []
    /// The topics that are known to have several partitions.
    private var divided: Set<String> = []
    private var hasSeenEnvelope = false
    private var watchesDefaults: Bool

    init(_ settings: SinkSettings) {
        self.settings = settings
        watchesDefaults = !settings.converterKeepsNull && !settings.replacesNull
    }

    mutating func open(_ partitions: [EventPartition], _ context: any ConnectorContext) {
        self.context = context
        divided.formUnion(partitions.filter { $0.partition > 0 }.map(\.topic))
    }

    mutating func note(_ change: SinkChange, of record: ConnectRecord) {
        if change.isEnvelope { hasSeenEnvelope = true }
        switch change.omission {
        case .truncation?: warnOnce("truncations are not applied")
        case .deletion?: warnOnce("deletions are not applied, because delete.enabled is false")
        case .tombstone? where !hasSeenEnvelope:
            warnOnce(
                "a tombstone is not applied, because only an envelope's deletion names its row with these settings; "
                    + "use primary.key.mode=record_key, and name tables by their topics")
        case .tombstone?: break
        case nil:
            if watchesDefaults { noteDefaults(change, topic: record.topic) }
            guard change.shape.action == .truncate, let topic = record.origin?.partition.topic,
                divided.contains(topic)
            else { return }
            warnOnce(
                "\(topic) has a truncation and several partitions, which are not ordered among each other; "
                    + "its table may lack later rows or keep earlier ones, so compare it with its source"
            )
        }
    }

    /// Takes how many rows a committed statement has changed.
    mutating func note(_ rows: Int, _ count: SinkTable.Count, in table: TableName) {
        if count == .insertionsWithGaps, rows > 0 {
            warnOnce(
                "a row was inserted into \(table) without a large value that its source has not "
                    + "sent; set REPLICA IDENTITY FULL on the source's table")
        } else if count == .updates, rows == 0 {
            warnOnce(
                "an update has found no row in \(table); to insert such rows, set insert.mode=upsert"
            )
        }
    }

    mutating func warnOnce(_ sentence: String) {
        guard said.count < Self.sentenceLimit, said.insert(sentence).inserted else { return }
        context?.warn(sentence)
    }

    /// A record does not say whether a converter has put the default in.
    private mutating func noteDefaults(_ change: SinkChange, topic: String) {
        for (field, value) in zip(change.shape.fields, change.values).dropFirst(
            change.shape.keyCount)
        {
            guard let schema = field.schema, schema.isOptional, !value.isNull,
                schema.parts.defaultValue == value
            else { continue }
            watchesDefaults = false
            return warnOnce(
                "the field \(field.name.prefix(100)) of \(topic) has its default, which may have been NULL at its source; "
                    + "to keep NULL in all such fields, set value.converter and "
                    + "value.converter.replace.null.with.default=false in both the source and the sink"
            )
        }
    }
}

internal import ApusConnectData

/// Says where a sink's tables may differ from their source although no record is refused. Used by one task.
///
/// Bound: it says each sentence once, and `sentenceLimit` sentences at most.
struct SinkWarnings {
    private static let sentenceLimit = 4096

    private var context: (any ConnectorContext)?
    private var said: Set<String> = []

    mutating func open(_ context: any ConnectorContext) { self.context = context }

    /// Takes how many rows a committed statement has changed.
    mutating func note(_ rows: Int, _ count: SinkTable.Count, in table: TableName) {
        guard count == .updates, rows == 0 else { return }
        warnOnce(
            "an update has found no row in \(table); to insert such rows, set insert.mode=upsert")
    }

    mutating func warnOnce(_ sentence: String) {
        guard said.count < Self.sentenceLimit, said.insert(sentence).inserted else { return }
        context?.warn(sentence)
    }
}

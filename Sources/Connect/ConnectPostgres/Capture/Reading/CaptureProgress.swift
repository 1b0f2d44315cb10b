internal import ApusConnectData

/// What a copy and the stream write to: the records, and the position after them. Used by one task.
final class CaptureProgress {
    let settings: CaptureSettings
    let context: any ConnectorContext
    let records: ChangeRecords
    let warnings: CaptureWarnings
    let output: any SourceOutput
    /// It covers exactly the records that have been added.
    var position = CapturePosition(lsn: 0)
    /// The tables that the last review has found to be captured.
    var published: [CopyOrder] = [] {
        didSet { targets = Dictionary(grouping: published, by: \.target.id) }
    }
    private var targets: [UInt32: [CopyOrder]] = [:]

    init(_ settings: CaptureSettings, _ output: any SourceOutput, _ context: any ConnectorContext) {
        self.settings = settings
        self.output = output
        self.context = context
        records = ChangeRecords(settings, output, context.host.runtime)
        warnings = CaptureWarnings(context.warn)
    }

    /// Notes that the stream leaves out a table's changes. If it is a captured one, the next review copies it again.
    func noteUnchosen(_ relation: CapturedRelation) {
        guard let orders = targets[relation.id], let name = orders.first?.target.name,
            var entries = position.tables?.entries
        else { return }
        for order in orders { entries[order.store.id] = nil }
        position.tables = CopiedTables(entries)
        warnings.warn(
            "the changes of \(name) are left out while it is named \(relation.name), which the settings do not choose"
        )
    }

    nonisolated(nonsending) func send() async throws {
        try await output.send(upTo: position.offsets(prefix: settings.prefix))
    }
}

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

    init(_ settings: CaptureSettings, _ output: any SourceOutput, _ context: any ConnectorContext) {
        self.settings = settings
        self.output = output
        self.context = context
        records = ChangeRecords(settings, output, context.host.runtime)
        warnings = CaptureWarnings(context.warn)
    }

    nonisolated(nonsending) func send() async throws {
        try await output.send(upTo: position.offsets(prefix: settings.prefix))
    }
}

internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Where a change comes from.
struct ChangeSource {
    var transaction: Int64 = 0
    /// When its transaction committed, or its copy began, in microseconds since 1970.
    var micros: Int64 = 0
    var lsn: Int64 = 0
    /// The end of the transaction before it.
    var lastCommit: Int64?
    /// One of the values of `source.snapshot`.
    var snapshot = "false"
    /// The replication origin, if the server has itself received the change from elsewhere.
    var origin: (name: String, lsn: Int64)?
}

/// Makes Debezium's records of changes, and adds them to the output. Used by one task.
///
/// Bound: it keeps a count for each table of one transaction.
final class ChangeRecords {
    typealias Row = CapturedTable.Row

    /// The release of Debezium whose records these are.
    private static let version = "3.6.3.Final"

    /// While it is set, changes are only counted, because an earlier run has written them.
    var isReplaying = false
    private let settings: CaptureSettings
    private let output: any SourceOutput
    private let runtime: EventRuntime
    private let headers: [ConnectHeader]
    private var total: Int64 = 0
    private var counts: [ExactString: Int64] = [:]

    init(_ settings: CaptureSettings, _ output: any SourceOutput, _ runtime: EventRuntime) {
        self.settings = settings
        self.output = output
        self.runtime = runtime
        let facts: KeyValuePairs = [
            "connectorLogicalName": settings.prefix, "taskId": "0", "connectorName": "postgresql",
            "runId": UUID128.random(runtime.world.random).hexText,
        ]
        headers =
            settings.writesContextHeaders
            ? facts.map {
                ConnectHeader("__debezium.context." + $0, ConnectDatum(.string, .string($1)))
            } : []
    }

    /// Adds one record, and after a deletion its tombstone.
    nonisolated(nonsending) func add(
        _ operation: CaptureSettings.Operation, _ table: CapturedTable, before: Row? = nil,
        after: Row? = nil,
        _ source: ChangeSource, header: ConnectHeader? = nil
    ) async throws {
        // The two records of a changed key are filtered by their own operations too.
        if header != nil, settings.skipped.contains(operation) { return }
        let order = settings.writesTransactions && operation != .read ? count(table, source) : .null
        if isReplaying { return }
        let now = runtime.wallTime
        let envelope: [ConnectValue] = [
            before?.value ?? .null, after?.value ?? .null, block(source, table.shape.name), order,
            .string(operation.rawValue), .integer(now), .integer(now &* 1000),
            .integer(now &* 1_000_000),
        ]
        var record = ConnectRecord(
            topic: table.topic,
            key: (after ?? before).map { ConnectDatum(table.keySchema, $0.key) } ?? .null,
            value: ConnectDatum(
                before?.isPartial == true ? table.partialEnvelopeSchema : table.envelopeSchema,
                .structure(envelope)),
            headers: header.map { [$0] + headers } ?? headers)
        if let problem = after?.problem ?? before?.problem {
            return try await output.reject(record, because: problem)
        }
        // Partitions have no order among each other, so each must show where its earlier rows end.
        if operation == .truncate { return try await output.addToEachPartition(record) }
        try await output.add(record)
        guard operation == .delete, settings.writesTombstones else { return }
        record.value = .null
        try await output.add(record)
    }

    /// An update of the key becomes a deletion and a creation, each with the other's key in a header.
    nonisolated(nonsending) func addUpdate(
        _ table: CapturedTable, before: Row?, after: Row, _ source: ChangeSource
    )
        async throws
    {
        guard let before, table.changesKey(from: before, to: after) else {
            if settings.skipsUnchanged, before?.value.isIdentical(to: after.value) == true {
                return
            }
            return try await add(.update, table, before: before, after: after, source)
        }
        let newKey = ConnectHeader("__debezium.newkey", ConnectDatum(table.keySchema, after.key))
        let oldKey = ConnectHeader("__debezium.oldkey", ConnectDatum(table.keySchema, before.key))
        try await add(.delete, table, before: before, source, header: newKey)
        try await add(.create, table, after: after, source, header: oldKey)
    }

    /// Adds the record of a transaction's beginning or end, if those are asked for.
    nonisolated(nonsending) func addBoundary(isEnd: Bool, _ source: ChangeSource) async throws {
        guard settings.writesTransactions else { return }
        let id = Self.id(of: source)
        let tables = counts.sorted { $0.key < $1.key }.map {
            ConnectValue.structure([.string($0.text), .integer($1)])
        }
        let value: [ConnectValue] = [
            .string(isEnd ? "END" : "BEGIN"), id, isEnd ? .integer(total) : .null,
            isEnd ? .array(tables) : .null,
            .integer(source.micros / 1000),
        ]
        total = 0
        counts = [:]
        if isReplaying { return }
        try await output.add(
            ConnectRecord(
                topic: settings.topic("transaction"),
                key: ConnectDatum(CaptureSchemas.transactionKey, .structure([id])),
                value: ConnectDatum(CaptureSchemas.transactionValue, .structure(value))))
    }

    /// Returns why the transforms or the converters have not taken it.
    nonisolated(nonsending) func addHeartbeat(to topic: String) async throws -> String? {
        try await output.offer(
            ConnectRecord(
                topic: topic,
                key: ConnectDatum(
                    CaptureSchemas.heartbeatKey, .structure([.string(settings.prefix)])),
                value: ConnectDatum(
                    CaptureSchemas.heartbeatValue, .structure([.integer(runtime.wallTime)])),
                headers: headers))
    }

    private static func id(of source: ChangeSource) -> ConnectValue {
        .string("\(source.transaction):\(source.lsn)")
    }

    private func count(_ table: CapturedTable, _ source: ChangeSource) -> ConnectValue {
        let name = table.shape.name.description.exact
        let count = counts[name, default: 0] + 1
        counts[name] = count
        total += 1
        return .structure([Self.id(of: source), .integer(total), .integer(count)])
    }

    private func block(_ source: ChangeSource, _ name: CapturedName) -> ConnectValue {
        var sequence = ""
        sequence.reserveCapacity(48)
        if let last = source.lastCommit {
            sequence += "[\""
            sequence += String(last)
            sequence += "\",\""
        } else {
            sequence += "[null,\""
        }
        sequence += String(source.lsn)
        sequence += "\"]"
        return .structure([
            .string(Self.version), .string("postgresql"), .string(settings.prefix),
            .integer(source.micros / 1000),
            .string(source.snapshot), .string(settings.login.database), .string(sequence),
            .integer(source.micros),
            .integer(source.micros &* 1000), .string(name.schema), .string(name.table),
            .integer(source.transaction),
            .integer(source.lsn), .null, source.origin.map { .string($0.name) } ?? .null,
            source.origin.map { .integer($0.lsn) } ?? .null,
        ])
    }
}

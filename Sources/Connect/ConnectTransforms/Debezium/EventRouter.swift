internal import ApusConnectData
internal import ApusPrimitives

/// Debezium's `EventRouter`: turns each row that is inserted into an outbox table into the event that it holds.
///
/// It drops deletions, updates, truncations and tombstones. Records that are not change events pass unchanged.
final class EventRouter: RecordTransform {
    /// The positions of the columns in the rows of one schema.
    private struct Columns {
        let id: Int
        let key: Int
        let payload: Int
        let route: Int
        let timestamp: Int?
        let version: Int?
        let additions: [(index: Int, addition: OutboxSettings.Addition)]
    }

    /// The schema of values with further fields, and what it was made for.
    private typealias Wrapper = (row: ConnectSchema, version: Int?, schema: ConnectSchema)

    private let outbox: OutboxSettings
    private var rewriting: TopicRewriting
    private var additions: FieldNames
    private var expansion: JSONExpansion?
    private var columns = SchemaCache<Columns>()
    /// By route, and then by the payload's schema.
    private var wrappers = NameMemo<Wrappers>()

    private final class Wrappers {
        /// The 16 newest.
        var known: [Wrapper] = []
    }

    init(_ settings: SettingsReader) {
        outbox = OutboxSettings(settings)
        additions = settings.fieldNames(
            outbox.additions.map(\.column),
            beside: [outbox.id, outbox.key, outbox.payload, outbox.route])
        rewriting = TopicRewriting(
            settings, "route.topic.regex", "route.topic.replacement",
            defaults: ("(?<routedByValue>.*)", "outbox.event.${routedByValue}"))
        if outbox.expandsJSON {
            expansion = JSONExpansion(name: outbox.payload, keepsNull: outbox.keepsJSONNull)
        }
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        if record.value.value.isNull { return nil }
        guard record.value.schema?.isEnvelope == true else { return record }
        let operation = record.value["op"]?.value.text
        if operation == "u", outbox.failsOnUpdate {
            throw ConnectError(
                .record, "a row of the outbox was updated, and table.op.invalid.behavior is fatal")
        }
        if operation == "u" || operation == "d" || operation == "t" { return nil }
        guard let row = record.value["after"], let schema = row.schema else {
            throw ConnectError.missingField("after")
        }
        let values = try row.fieldValues(withDefaults: false)
        let columns = try columns.value(for: schema) {
            try additions.check(row)
            return try findColumns(in: schema)
        }
        func column(_ index: Int) -> ConnectDatum {
            ConnectDatum(schema.fields[index].schema, values[index])
        }
        guard let route = values[columns.route].text else {
            throw ConnectError(
                .record, "\(outbox.route) must be a string, not \(values[columns.route].kind)")
        }
        var event = record
        event.topic = try rewriting.rewrite(route) ?? route
        event.partition = nil
        event.key = column(columns.key)
        event.timestamp =
            try columns.timestamp.flatMap { try time(column($0)) }
            ?? record.value["ts_ms"]?.value.integer
        event.headers.append(ConnectHeader("id", column(columns.id)))
        let stored = column(columns.payload)
        let payload = stored.value.text.flatMap { expansion?.expand($0) } ?? stored
        var more: [ConnectValue] = []
        for (index, addition) in columns.additions {
            switch addition.placement {
            case .header: event.headers.append(ConnectHeader(addition.name, column(index)))
            case .envelope: more.append(values[index])
            case .partition: event.partition = try Self.number(values[index], in: addition.column)
            }
        }
        event.value = payload
        if outbox.emptyIsTombstone,
            payload.value.isNull || payload.value.text.map(ConfigurationText.trim) == ""
        {
            event.value = .null
        } else if outbox.additions.contains(where: { $0.placement == .envelope }) {
            let version = try columns.version.flatMap {
                try Self.number(values[$0], in: schema.fields[$0].name)
            }
            let wrapper = try wrapper(
                of: payload.schema ?? .optionalString, schema, columns, route: route,
                version: version)
            event.value = ConnectDatum(wrapper, .structure([payload.value] + more))
        }
        return event
    }

    private func findColumns(in schema: ConnectSchema) throws -> Columns {
        Columns(
            id: try schema.requiredIndex(of: outbox.id),
            key: try schema.requiredIndex(of: outbox.key),
            payload: try schema.requiredIndex(of: outbox.payload),
            route: try schema.requiredIndex(of: outbox.route),
            timestamp: try outbox.timestamp.map(schema.requiredIndex),
            version: try outbox.version.map(schema.requiredIndex),
            additions: try outbox.additions.filter {
                outbox.requiresAdditions || schema.index(of: $0.column) != nil
            }
            .map { (try schema.requiredIndex(of: $0.column), $0) })
    }

    private func time(_ column: ConnectDatum) throws -> Int64? {
        if column.value.isNull { return nil }
        guard let time = column.value.integer, let digits = column.schema?.timestampDigits else {
            throw ConnectError(
                .record, "table.field.event.timestamp must name a timestamp without a time zone")
        }
        return (3..<digits).reduce(time) { time, _ in time / 10 }
    }

    private static func number(_ value: ConnectValue, in column: String) throws -> Int? {
        if value.isNull { return nil }
        guard let number = value.integer.flatMap(Int32.init(exactly:)), number >= 0 else {
            throw ConnectError(
                .record, "\(column) must be an integer of 32 bits that is not negative")
        }
        return Int(number)
    }

    /// Its name is that of the row's schema, with the route before the last part.
    private func wrapper(
        of payload: ConnectSchema, _ row: ConnectSchema, _ columns: Columns, route: String,
        version: Int?
    ) throws -> ConnectSchema {
        let own = wrappers.value(for: route) { Wrappers() }
        let found = own.known.first {
            $0.row === row && $0.version == version && $0.schema.fields[0].schema === payload
        }
        if let found { return found.schema }
        var name = row.name?.pieces(between: ".") ?? []
        name.insert(route, at: max(name.count - 1, 0))
        let more = columns.additions.filter { $0.addition.placement == .envelope }
            .map { ConnectSchema.Field($0.addition.name, row.fields[$0.index].schema) }
        let schema = try ConnectSchema(
            .structure, name: name.joined(separator: "."), version: version
        )
        .replacingFields([.init("payload", payload)] + more)
        own.known = [(row, version, schema)] + own.known.prefix(15)
        return schema
    }
}

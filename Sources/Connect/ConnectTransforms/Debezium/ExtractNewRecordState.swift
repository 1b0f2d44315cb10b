internal import ApusConnectData
internal import ApusPrimitives

/// Debezium's `ExtractNewRecordState`: replaces a change event by its row. Other records pass unchanged.
final class ExtractNewRecordState: RecordTransform {
    /// What becomes of a deletion.
    private enum Deletion: String, CaseIterable {
        case drop, rewrite
        /// A null value with the row's schema.
        case nullRow = "none"
    }

    private enum Mode: String, CaseIterable {
        case drop, tombstone, rewrite
        case rewriteWithTombstone = "rewrite-with-tombstone"
        case deleteToTombstone = "delete-to-tombstone"
    }

    /// What is known about the envelopes of one schema.
    private struct Plan {
        let before: Int
        let after: Int
        let fields: [EnvelopeField.Place]
        let headers: [EnvelopeField.Place]
        /// The schemas of the results. They are one object if both rows have the same schema.
        let oldRow: ConnectSchema
        let newRow: ConnectSchema
    }

    private let deletion: Deletion
    private let keepsTombstones: Bool
    private let dropsSchemaOfDeletion: Bool
    private let fields: [EnvelopeField]
    private let headers: [EnvelopeField]
    private let routeField: String?
    private let withDefaults: Bool
    private var plans = SchemaCache<Plan?>()

    init(_ settings: SettingsReader) {
        let current = "delete.tombstone.handling.mode"
        let mode = settings.choice(
            current, default: Mode.tombstone, "What becomes of deletions and their tombstones.")
        if !settings.has(current),
            settings.has("delete.handling.mode") || settings.has("drop.tombstones")
        {
            deletion = settings.choice(
                "delete.handling.mode", default: Deletion.drop, "What becomes of deletions.")
            keepsTombstones = !settings.flag(
                "drop.tombstones", default: true, "Whether tombstones are dropped.")
            if !keepsTombstones, !settings.has("delete.handling.mode") {
                settings.notice(
                    "deletions are dropped, as in Debezium 2; \(settings.prefix)\(current)=tombstone keeps them"
                )
            }
        } else {
            settings.ignore("delete.handling.mode", "drop.tombstones")
            deletion =
                mode == .drop
                ? .drop : [.rewrite, .rewriteWithTombstone].contains(mode) ? .rewrite : .nullRow
            keepsTombstones = mode == .rewriteWithTombstone
        }
        dropsSchemaOfDeletion = mode == .deleteToTombstone
        fields = EnvelopeField.list("add.fields", settings)
        headers = EnvelopeField.list("add.headers", settings)
        routeField = settings.optionalText("route.by.field", "The column that names the topic.")
        withDefaults = settings.replacesNullWithDefault
        settings.allowOnly("add.source.fields", advice: "use add.fields")
        settings.allowOnly("operation.header", "false", advice: "use add.headers=op")
        settings.allowOnly("drop.fields.header.name", advice: "drop fields with ReplaceField")
        settings.ignore("drop.fields.from.key", "drop.fields.keep.schema.compatible")
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        let envelope = record.value
        if envelope.value.isNull {
            guard keepsTombstones else { return nil }
            for header in headers where header.name == "op" {
                record.headers.append(
                    ConnectHeader(header.newName, ConnectDatum(.string, .string("d"))))
            }
            return record
        }
        guard let schema = envelope.schema,
            let plan = try plans.value(for: schema, { try makePlan(schema) })
        else { return record }
        let parts = try envelope.fieldValues(withDefaults: false)
        let isDeletion = parts[plan.after].isNull
        let index = isDeletion ? plan.before : plan.after
        var row = ConnectDatum(schema.fields[index].schema, parts[index])
        if isDeletion, deletion == .drop { return nil }
        if row.value.isNull {
            // The event of a truncation has no row either.
            guard envelope["op"]?.value.text == "d" else { return nil }
            guard deletion == .nullRow, routeField == nil else {
                throw ConnectError(
                    .record,
                    "the deletion lacks its old row; use delete.tombstone.handling.mode=tombstone, without route.by.field"
                )
            }
        }
        for place in plan.headers {
            record.headers.append(
                ConnectHeader(
                    place.field.name,
                    ConnectDatum(place.field.schema, place.value(in: envelope.value))))
        }
        // Debezium fills in defaults only where it adds `__deleted`. It routes a deletion without them.
        var values =
            row.value.isNull
            ? [] : try row.fieldValues(withDefaults: withDefaults && deletion == .rewrite)
        if routeField != nil, !isDeletion { row.value = .structure(values) }
        if let topic = try topic(of: row) { record.topic = topic }
        if isDeletion, deletion == .nullRow {
            record.value = ConnectDatum(
                dropsSchemaOfDeletion ? nil : schema.fields[plan.after].schema, .null)
            return record
        }
        if deletion == .rewrite { values.append(.string(isDeletion ? "true" : "false")) }
        for place in plan.fields { values.append(place.value(in: envelope.value)) }
        record.value = ConnectDatum(isDeletion ? plan.oldRow : plan.newRow, .structure(values))
        return record
    }

    private func topic(of row: ConnectDatum) throws -> String? {
        guard let routeField else { return nil }
        guard let value = row[routeField]?.value else {
            throw ConnectError.missingField(routeField)
        }
        guard value.isNull || value.text != nil else {
            throw ConnectError(.record, "route.by.field must name a string, not \(value.kind)")
        }
        return value.text.flatMap { ConfigurationText.trim($0).isEmpty ? nil : $0 }
    }

    private func makePlan(_ schema: ConnectSchema) throws -> Plan? {
        guard schema.isEnvelope else { return nil }
        let before = try schema.requiredIndex(of: "before")
        let after = try schema.requiredIndex(of: "after")
        let places = fields.compactMap { $0.place(in: schema) }
        let marker: [ConnectSchema.Field] =
            deletion == .rewrite ? [.init("__deleted", .optionalString)] : []
        let rows = try [before, after].map { index in
            let row = schema.fields[index].schema
            return try row.replacingFields(row.fields + marker + places.map(\.field))
        }
        return Plan(
            before: before, after: after, fields: places,
            headers: headers.compactMap { $0.place(in: schema) },
            oldRow: rows[0] == rows[1] ? rows[1] : rows[0], newRow: rows[1])
    }
}

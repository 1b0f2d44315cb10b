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

    private enum Truncation: String, CaseIterable { case fail, drop, keep }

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

    /// nil if the settings drop tombstones, and do not say what becomes of deletions.
    private let deletion: Deletion?
    private let truncation: Truncation
    private let keepsTombstones: Bool
    /// Compaction may have left only the tombstone of a deletion, so a sink needs it.
    private let keepsTombstonesInSinks: Bool
    private let dropsSchemaOfDeletion: Bool
    private let fields: [EnvelopeField]
    private let headers: [EnvelopeField]
    private let routeField: String?
    private let withDefaults: Bool
    /// One for each of the fields and the headers.
    private var names: [FieldNames]
    private var plans = SchemaCache<Plan?>()

    init(_ settings: SettingsReader) {
        let current = "delete.tombstone.handling.mode"
        let mode = settings.choice(
            current, default: Mode.tombstone, "What becomes of deletions and their tombstones.")
        if !settings.has(current),
            settings.has("delete.handling.mode") || settings.has("drop.tombstones")
        {
            let stated = settings.choice(
                "delete.handling.mode", default: Deletion.drop, "What becomes of deletions.")
            let keeps = !settings.flag(
                "drop.tombstones", default: true, "Whether tombstones are dropped.")
            deletion = keeps || settings.has("delete.handling.mode") ? stated : nil
            keepsTombstones = keeps
            keepsTombstonesInSinks = false
        } else {
            settings.ignore("delete.handling.mode", "drop.tombstones")
            deletion =
                mode == .drop
                ? .drop : [.rewrite, .rewriteWithTombstone].contains(mode) ? .rewrite : .nullRow
            keepsTombstones = mode == .rewriteWithTombstone
            keepsTombstonesInSinks = !settings.has(current)
        }
        // Whoever drops all traces of deletions has chosen to keep the rows.
        let keepsRows = keepsTombstones ? false : deletion == .drop
        truncation = settings.choice(
            "truncate.handling.mode", default: keepsRows ? Truncation.drop : .fail,
            "What becomes of truncations. With keep, they pass unchanged.")
        dropsSchemaOfDeletion = mode == .deleteToTombstone
        fields = EnvelopeField.list("add.fields", settings)
        headers = EnvelopeField.list("add.headers", settings)
        names = (fields + headers).map { settings.fieldNames([$0.name]) }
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
            guard keepsTombstones || keepsTombstonesInSinks && record.origin != nil else {
                return nil
            }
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
        if isDeletion, envelope["op"]?.value.text == "t" { return try truncating(record) }
        if isDeletion, deletion == .drop { return nil }
        if isDeletion, deletion == nil {
            throw ConnectError(
                .record,
                "it is a deletion, and drop.tombstones leaves no trace of it; set the transform's delete.tombstone.handling.mode"
            )
        }
        if row.value.isNull {
            guard envelope["op"]?.value.text == "d" else {
                throw ConnectError(.record, "the change has neither an old nor a new row")
            }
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

    private func truncating(_ record: ConnectRecord) throws -> ConnectRecord? {
        guard truncation == .fail else { return truncation == .keep ? record : nil }
        throw ConnectError(
            .record,
            "it is a truncation, which has no row; set the transform's truncate.handling.mode to keep or drop"
        )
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
        // The envelope has most of these fields further down, so only those that it lacks are checked.
        for (index, field) in (fields + headers).enumerated() where field.place(in: schema) == nil {
            try names[index].check(ConnectDatum(schema, .null))
        }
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

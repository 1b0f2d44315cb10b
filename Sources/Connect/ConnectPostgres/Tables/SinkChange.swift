internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// What one record asks of one table.
struct SinkChange {
    enum Action: Hashable {
        case write, delete, truncate
    }

    /// What the settings leave out.
    enum Omission {
        case truncation, deletion
        /// Only the envelope before it says which table or row is meant.
        case tombstone
    }

    struct Field: Hashable {
        let name: String
        let schema: ConnectSchema?
        /// Whether the record has the placeholder in place of its value.
        var isUnavailable = false

        static func == (left: Field, right: Field) -> Bool {
            left.schema === right.schema && left.isUnavailable == right.isUnavailable
                && left.name.exact == right.name.exact
        }

        func hash(into hasher: inout Hasher) {
            hasher.combine(name.exact)
            hasher.combine(isUnavailable)
        }
    }

    /// Changes of one shape share a statement.
    struct Shape: Hashable {
        var action = Action.write
        /// Those of the primary key come first.
        var fields: [Field] = []
        var keyCount = 0
    }

    /// PostgreSQL's limit for a table.
    private static let mostColumns = 1600
    private static let partitionSchema = ConnectSchema(.int32)
    private static let offsetSchema = ConnectSchema(.int64)

    private(set) var shape = Shape()
    /// One for each field.
    private(set) var values: [ConnectValue] = []
    /// The `source` of an envelope.
    private(set) var source: ConnectDatum?
    private(set) var isEnvelope = false
    /// nil unless the settings say that the record changes nothing.
    private(set) var omission: Omission?

    /// Throws an error of the record.
    init(_ record: ConnectRecord, _ settings: SinkSettings) throws(ConnectError) {
        var row = record.value
        if row.value.isNull {
            shape.action = .delete
            if settings.namesTablesBySource
                || settings.deletes && settings.keySource == .value
            {
                omission = .tombstone
                return
            }
        } else if let operation = Self.operation(ofEnvelope: row) {
            isEnvelope = true
            source = row["source"]
            row = row[operation == "d" ? "before" : "after"] ?? .null
            switch operation {
            case "c", "r", "u": break
            case "d": shape.action = .delete
            case "t":
                shape.action = .truncate
                if !settings.truncates { omission = .truncation }
                return
            default: throw ConnectError(.record, "its op is not one of c, r, u, d and t")
            }
        }
        if shape.action == .delete, !settings.deletes {
            guard settings.isDebezium else {
                throw ConnectError(
                    .record,
                    "it is a tombstone or a deletion; set delete.enabled=true and pk.mode=record_key, or filter it out"
                )
            }
            omission = .deletion
            return
        }
        try addKey(of: record, row: row, settings)
        shape.keyCount = values.count
        if shape.action == .write { try addValues(of: row, topic: record.topic, settings) }
    }

    /// The name of its table, before it is split at dots.
    func table(for topic: String, _ settings: SinkSettings) throws(ConnectError) -> String {
        var name = settings.tableFormat.replacing(
            "${topic}", with: settings.isDebezium ? topic.replacing(".", with: "_") : topic)
        for field in ["db", "schema", "table"] where name.contains("${source.\(field)}") {
            guard let text = source?[field]?.value.text else {
                throw ConnectError(
                    .record, "the table's name needs source.\(field), which only an envelope has")
            }
            // A dot would choose another schema.
            let bytes = text.utf8.map { $0 == UInt8(ascii: ".") ? UInt8(ascii: "_") : $0 }
            name = name.replacing(
                "${source.\(field)}", with: String(decoding: bytes, as: UTF8.self))
        }
        return settings.foldsNames ? TableName.folded(name) : name
    }

    private static func operation(ofEnvelope value: ConnectDatum) -> String? {
        if let name = value.schema?.name,
            name.utf8.reversed().starts(with: "Envelope".utf8.reversed())
        {
            return value["op"]?.value.text
        }
        // A row may have columns of these names, but hardly a nested source.
        guard let operation = value["op"]?.value.text, value["source"]?["connector"] != nil,
            value["after"] != nil || value["before"] != nil
        else { return nil }
        return operation
    }

    /// nil unless it is a struct, or a map whose keys are strings.
    private static func members(of datum: ConnectDatum) -> [(name: String, datum: ConnectDatum)]? {
        switch datum.value {
        case .structure(let values):
            return zip(datum.schema?.fields ?? [], values).map {
                ($0.name, ConnectDatum($0.schema, $1))
            }
        case .map(let entries):
            let named = entries.compactMap { entry in
                entry.key.text.map { ($0, ConnectDatum(datum.schema?.element, entry.value)) }
            }
            return named.count == entries.count ? named : nil
        default: return nil
        }
    }

    private mutating func addKey(
        of record: ConnectRecord, row: ConnectDatum, _ settings: SinkSettings
    ) throws(ConnectError) {
        let names = settings.keyFields
        var found: [(name: String, datum: ConnectDatum)]
        switch settings.keySource {
        case .none: return
        case .kafka:
            let place = [
                ConnectDatum(.string, .string(record.topic)),
                ConnectDatum(
                    Self.partitionSchema, .integer(Int64(record.origin?.partition.partition ?? 0))),
                ConnectDatum(Self.offsetSchema, .integer(record.origin?.raw.offset ?? 0)),
            ]
            found = zip(names, place).map { ($0, $1) }
        case .header: found = record.headers.map { ($0.name, $0.datum) }
        case .value: found = Self.members(of: row) ?? []
        case .key:
            if record.key.value.isNull {
                throw ConnectError(
                    .record, "it has no key, and \(settings.keySetting).mode is record_key")
            }
            if let members = Self.members(of: record.key) {
                found = members
            } else if names.count == 1 {
                found = [(names[0], record.key)]
            } else {
                throw ConnectError(
                    .record,
                    "its key is \(record.key.value.kind), so \(settings.keySetting).fields must name one column"
                )
            }
        }
        if !names.isEmpty {
            found = try names.map { name throws(ConnectError) in
                if let member = found.last(where: { $0.name.exact == name.exact }) { return member }
                throw ConnectError(.record, "it lacks the field \(name) of the primary key")
            }
        }
        if found.isEmpty { throw ConnectError(.record, "it has no fields for the primary key") }
        if found.count > Self.mostColumns {
            throw ConnectError(.record, "its primary key has more fields than a table can have")
        }
        for (name, datum) in found {
            if datum.value.isNull || settings.placeholder.matches(datum) {
                throw ConnectError(.record, "the field \(name) of the primary key has no value")
            }
            shape.fields.append(Field(name: name, schema: datum.schema))
            values.append(datum.value)
        }
    }

    private mutating func addValues(of row: ConnectDatum, topic: String, _ settings: SinkSettings)
        throws(ConnectError)
    {
        guard let members = Self.members(of: row) else {
            throw ConnectError(
                .record,
                "its row is \(row.value.kind), not a struct or a JSON object; check value.converter"
            )
        }
        shape.fields.reserveCapacity(values.count + members.count)
        values.reserveCapacity(values.count + members.count)
        for (name, datum) in members where settings.writes(name, of: topic) {
            if shape.fields[..<shape.keyCount].contains(where: { $0.name.exact == name.exact }) {
                continue
            }
            shape.fields.append(
                Field(
                    name: name, schema: datum.schema,
                    isUnavailable: settings.placeholder.matches(datum)))
            let isReplaced = settings.replacesNull && datum.value.isNull
            values.append(isReplaced ? datum.schema?.parts.defaultValue ?? .null : datum.value)
        }
        if values.isEmpty { throw ConnectError(.record, "it has no field to write") }
    }
}

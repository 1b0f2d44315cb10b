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

    enum Presence {
        case given
        /// The record has the placeholder, so the row must exist and keep its value.
        case unavailable
        /// The record's value does not count. A row that exists keeps its own.
        case withheld
    }

    struct Field: Hashable {
        let name: String
        let schema: ConnectSchema?
        var presence = Presence.given

        static func == (left: Field, right: Field) -> Bool {
            left.schema === right.schema && left.presence == right.presence
                && left.name.exact == right.name.exact
        }

        func hash(into hasher: inout Hasher) {
            hasher.combine(name.exact)
            hasher.combine(presence)
        }
    }

    /// Changes of one shape share a statement.
    struct Shape: Hashable {
        var action = Action.write
        /// Those of the primary key come first.
        var fields: [Field] = []
        var keyCount = 0
        /// Whether the row is from change capture, with or without its envelope.
        var isCaptured = false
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

    init(_ record: ConnectRecord, _ settings: SinkSettings) throws(ConnectError) {
        var row = record.value
        var isCopied = false
        if row.value.isNull {
            shape.action = .delete
            shape.isCaptured = Self.name(of: record.key, endsWith: ".Key")
            let isByValue = settings.deletes == true && settings.keySource == .value
            let isNamed =
                !settings.keyFields.isEmpty
                && settings.keyFields.allSatisfy { record.key[$0] != nil }
            if settings.namesTablesBySource || isByValue && !isNamed {
                omission = .tombstone
                return
            }
            row = record.key
        } else if let operation = row.changeOperation {
            isEnvelope = true
            shape.isCaptured = true
            source = row["source"]
            row = row[operation == "d" ? "before" : "after"] ?? .null
            switch operation {
            case "c", "u": break
            case "r": isCopied = true
            case "d": shape.action = .delete
            case "t":
                shape.action = .truncate
                if settings.truncates == false { omission = .truncation }
                return
            default: throw ConnectError(.record, "its op is not one of c, r, u, d and t")
            }
        } else {
            shape.isCaptured = Self.name(of: row, endsWith: ".Value")
        }
        if shape.action == .delete, settings.deletes != true {
            try Self.requireSkipping(settings)
            omission = .deletion
            return
        }
        try addKey(of: record, row: row, settings)
        shape.keyCount = values.count
        if shape.action == .write {
            try addValues(of: row, topic: record.topic, isCopied: isCopied, settings)
            if row["__deleted"]?.value.text == "true" {
                withholdStandIns(of: row, record, settings)
            }
        } else if isEnvelope, settings.keySource == .value, Self.hasOnlyKey(row, of: record),
            let field = shape.fields.first(where: { record.key[$0.name] == nil })
        {
            throw settings.misfit(
                "the deletion lacks the field \(field.name) of the primary key; set primary.key.mode=record_key, "
                    + "or REPLICA IDENTITY FULL on the source's table")
        }
    }

    /// Leaves fields out that are not in the key.
    mutating func withhold(where isWithheld: (Field) -> Bool) {
        for index in shape.fields.indices.dropFirst(shape.keyCount)
        where isWithheld(shape.fields[index]) {
            shape.fields[index].presence = .withheld
        }
    }

    /// Throws unless the user has said to skip deletions. For Confluent's class, false says that there should be none.
    private static func requireSkipping(_ settings: SinkSettings) throws(ConnectError) {
        let reason =
            "it is a tombstone or a deletion; to apply those, set delete.enabled=true and "
            + "\(settings.keySetting).mode=record_key; to keep their rows, "
        guard settings.isDebezium else {
            throw settings.misfit(reason + "drop them with the transform Filter")
        }
        if settings.deletes == nil {
            throw ConnectError(.failure, reason + "set delete.enabled=false")
        }
    }

    /// Whether a deletion's old row has nothing but its record's key, as without REPLICA IDENTITY FULL.
    private static func hasOnlyKey(_ row: ConnectDatum, of record: ConnectRecord) -> Bool {
        !record.key.value.isNull
            && (members(of: row) ?? []).allSatisfy { name, datum in
                name.hasPrefix("__") || record.key[name] != nil || SinkStandIn.mayBeMissing(datum)
            }
    }

    /// `ExtractNewRecordState` can rewrite a deletion as a row. A row that exists has the true values already.
    private mutating func withholdStandIns(
        of row: ConnectDatum, _ record: ConnectRecord, _ settings: SinkSettings
    ) {
        guard settings.mode != .insert || Self.hasOnlyKey(row, of: record) else { return }
        withhold { field in
            !field.name.hasPrefix("__") && record.key[field.name] == nil
                && row[field.name].map(SinkStandIn.mayBeMissing) == true
        }
    }

    private static func name(of datum: ConnectDatum, endsWith end: String) -> Bool {
        datum.schema?.name?.utf8.reversed().starts(with: end.utf8.reversed()) == true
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

    /// - Parameter isCopied: whether the row was read from its table, so that what looks like the placeholder is its value.
    private mutating func addValues(
        of row: ConnectDatum, topic: String, isCopied: Bool, _ settings: SinkSettings
    ) throws(ConnectError) {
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
            let isUnavailable = !isCopied && settings.placeholder.matches(datum)
            shape.fields.append(
                Field(
                    name: name, schema: datum.schema,
                    presence: isUnavailable ? .unavailable : .given))
            let isReplaced = settings.replacesNull && datum.value.isNull
            values.append(isReplaced ? datum.schema?.parts.defaultValue ?? .null : datum.value)
        }
        if values.isEmpty { throw ConnectError(.record, "it has no field to write") }
    }
}

internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// The statements that create and alter a table.
///
/// Only the primary key is made NOT NULL, because a source may drop any other column or its constraint.
extension SinkTable {
    struct Definition {
        let text: String
        /// The new columns that are NULL in the table's rows, although the source's rows may have values.
        var unfilled: [String] = []
    }

    /// The parameter in which change capture gives, as JSON, what an added column has in the rows that are older than it.
    static let existingValue = "__apus.existing.value"
    /// It has PostgreSQL's text instead, if the field cannot hold that value.
    static let existingText = "__apus.existing.text"

    /// Creates what the shape lacks. It throws if the settings or the record do not allow that.
    func definition(for shape: SinkChange.Shape) throws(ConnectError) -> Definition {
        var definitions: [String] = []
        var unfilled: [String] = []
        let names = try names(of: shape)
        // A new name cannot be told from a new column if another one has gone at the same time.
        let mayBeRenamed = !lastWritten.isSubset(of: names.exactSet)
        for (index, (field, column)) in zip(shape.fields, names).enumerated()
        where columns[column] == nil {
            let schema = try schema(of: field, forNew: column)
            let isFilled = index >= shape.keyCount && !(shape.isCaptured && mayBeRenamed)
            let text = isFilled ? schema.parameter(Self.existingText) : nil
            // Bits that their field cannot hold have a varying length.
            let type =
                text != nil && SinkType(schema) == .bits
                ? "varbit" : SinkType.column(for: schema, isDebezium: settings.isDebezium)
            let value = isFilled ? Self.valueOfOlderRows(schema, isCaptured: shape.isCaptured) : nil
            let spelling = SinkValue(schema, into: SinkColumn(declared: type))
            let preset = text ?? value.flatMap { try? spelling.text(of: $0) }
            if exists, shape.isCaptured, preset == nil,
                mayBeRenamed || !schema.isOptional || schema.parts.defaultValue != nil
            {
                unfilled.append(column)
            }
            // A definition takes no parameters. The session's strings know no backslashes.
            let clause = preset.map { " DEFAULT " + PostgresName.replicationLiteral($0) } ?? ""
            definitions.append("\(PostgresName.quoted(column)) \(type)\(clause)")
        }
        if exists {
            let additions = definitions.map { "ADD COLUMN IF NOT EXISTS " + $0 }
            return Definition(
                text: "ALTER TABLE \(name.quoted) " + additions.joined(separator: ", "),
                unfilled: unfilled)
        }
        let keys = names.prefix(shape.keyCount).map(PostgresName.quoted).joined(separator: ", ")
        if !keys.isEmpty { definitions.append("PRIMARY KEY (\(keys))") }
        return Definition(
            text:
                "CREATE TABLE IF NOT EXISTS \(name.quoted) (\(definitions.joined(separator: ", ")))"
        )
    }

    func retyping(_ column: SinkColumn, to type: String) -> String {
        altering(column, "TYPE \(type) USING \(PostgresName.quoted(column.name))::\(type)")
    }

    func altering(_ column: SinkColumn, _ change: String) -> String {
        "ALTER TABLE \(name.quoted) ALTER \(PostgresName.quoted(column.name)) \(change)"
    }

    private func schema(of field: SinkChange.Field, forNew column: String) throws(ConnectError)
        -> ConnectSchema
    {
        let lack =
            exists
            ? "the table \(name) has no column \(column)" : "the table \(name) does not exist"
        guard let schema = field.schema else {
            let reason = "\(lack), and a record without a schema has no types; create it yourself"
            throw exists ? settings.misfit(reason) : ConnectError(.failure, reason)
        }
        guard exists ? settings.evolves : settings.createsTables else {
            let setting =
                exists || settings.isDebezium ? settings.evolutionSetting : "auto.create=true"
            throw ConnectError(.failure, "\(lack); create it, or set \(setting)")
        }
        return schema
    }

    /// What the field is in records that were written before it existed; nil if that is not known.
    private static func valueOfOlderRows(_ schema: ConnectSchema, isCaptured: Bool) -> ConnectValue?
    {
        if let text = schema.parameter(existingValue) {
            return try? JSONDecoding().value(of: JSONValue(parsing: text), as: schema)
        }
        guard let preset = schema.parts.defaultValue else { return nil }
        guard isCaptured || schema.name?.hasPrefix("io.debezium.") == true else { return preset }
        // An optional column may have got its default after it was added.
        return schema.isOptional || SinkStandIn.isZero(ConnectDatum(schema, preset)) ? nil : preset
    }
}

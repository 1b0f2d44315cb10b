internal import ApusConnectData
internal import ApusPrimitives

/// A table as it was last described, and the statements for it. It performs no I/O, and is replaced when the table changes.
///
/// Bound: it keeps the statements of `shapeLimit` shapes.
final class SinkTable {
    /// What the number of rows means that a statement reports.
    enum Count {
        case anything, updates
        /// Rows that were inserted without a value that the source has withheld.
        case insertionsWithGaps
    }

    /// The statement for one shape of changes.
    struct Statement {
        let text: String
        /// For each parameter, the index of its field.
        let parameters: [(field: Int, value: SinkValue)]
        let count: Count
        /// The columns that have fewer decimal places than their fields.
        let rounding: [String]
    }

    private static let shapeLimit = 256

    let name: TableName
    /// The result of `SinkColumn.query`. It is empty if the table does not exist.
    let facts: [[String?]]
    private let settings: SinkSettings
    private var columns: [ExactString: SinkColumn] = [:]
    private var statements: [SinkChange.Shape: Statement] = [:]
    private var last: (shape: SinkChange.Shape, statement: Statement)?

    init(_ name: TableName, facts: [[String?]], _ settings: SinkSettings) {
        self.name = name
        self.facts = facts
        self.settings = settings
        for column in facts.compactMap(SinkColumn.init) { columns[column.name] = column }
    }

    var exists: Bool { !facts.isEmpty }

    /// nil if the table or a column is missing.
    func statement(for shape: SinkChange.Shape) throws(ConnectError) -> Statement? {
        if let last, last.shape == shape { return last.statement }
        var statement = statements[shape]
        if statement == nil {
            let found = try names(of: shape).compactMap { columns[$0] }
            guard exists, found.count == shape.fields.count else { return nil }
            statement = compose(shape, found)
            if statements.count >= Self.shapeLimit { statements = [:] }
            statements[shape] = statement
        }
        last = statement.map { (shape, $0) }
        return statement
    }

    /// The name of each field's column, which need not exist.
    private func names(of shape: SinkChange.Shape) throws(ConnectError) -> [String] {
        let given = shape.fields.map(\.name).exactSet
        var taken: Set<ExactString> = []
        return try shape.fields.map { field throws(ConnectError) in
            let exact = TableName.clipped(field.name)
            let folded = TableName.folded(exact)
            let (preferred, other) = settings.foldsNames ? (folded, exact) : (exact, folded)
            let takesOther =
                columns[preferred] == nil && columns[other] != nil
                && (settings.foldsNames || !given.contains(other))
            let name = takesOther ? other : preferred
            guard !name.isEmpty, !name.utf8.contains(0) else {
                throw ConnectError(.record, "a field's name is empty, or has a NUL character")
            }
            guard taken.insert(name).inserted else {
                throw ConnectError(
                    .record,
                    "two fields would go into the column \(name); rename one with the transform ReplaceField"
                )
            }
            return name
        }
    }

    // MARK: Rows

    private func compose(_ shape: SinkChange.Shape, _ found: [SinkColumn]) -> Statement {
        var parameters: [(field: Int, value: SinkValue)] = []
        var keys: [String] = []
        var conditions: [String] = []
        var inserted: [(name: String, value: String)] = []
        var assignments: [String] = []
        for (index, (field, column)) in zip(shape.fields, found).enumerated() {
            let isKey = index < shape.keyCount
            let isCompared = isKey && (shape.action == .delete || settings.mode == .update)
            if field.isUnavailable || column.isGenerated && !isCompared {
                if isKey { keys.append(PostgresName.quoted(column.name)) }
                continue
            }
            parameters.append((index, SinkValue(field.schema, into: column)))
            // Connect's timestamps are instants, which the server then moves into the session's zone.
            let isInstant =
                field.schema?.logical == .timestamp && column.kind == .localTimestamp
                && !column.isArray
            let value = "$\(parameters.count)" + (isInstant ? "::timestamptz" : "")
            let name = PostgresName.quoted(column.name)
            inserted.append((name, value))
            if isKey {
                keys.append(name)
                conditions.append("\(name) = \(value)")
            } else if !column.isAlwaysIdentity {
                assignments.append("\(name) = \(value)")
            } else if settings.mode == .update {
                parameters.removeLast()
            }
        }
        let table = name.quoted
        let condition = conditions.joined(separator: " AND ")
        let values = inserted.map(\.value).joined(separator: ", ")
        let changes = assignments.joined(separator: ", ")
        let into =
            "INSERT INTO \(table) (\(inserted.map(\.name).joined(separator: ", "))) OVERRIDING SYSTEM VALUE"
        let existing =
            assignments.isEmpty
            ? "SELECT FROM \(table) WHERE \(condition)"
            : "UPDATE \(table) SET \(changes) WHERE \(condition)"
        let hasGaps = shape.fields.contains(where: \.isUnavailable)
        let text =
            switch (shape.action, settings.mode) {
            case (.truncate, _): "TRUNCATE \(table)"
            case (.delete, _): "DELETE FROM \(table) WHERE \(condition)"
            case (.write, .insert) where inserted.isEmpty: "INSERT INTO \(table) DEFAULT VALUES"
            case (.write, .insert): "\(into) VALUES (\(values))"
            case (.write, .update): existing
            // ON CONFLICT would check the missing column for NULL even if the row is there.
            case (.write, .upsert) where hasGaps && conditions.count == keys.count:
                "WITH found AS (\(existing)\(assignments.isEmpty ? "" : " RETURNING 1")) "
                    + "\(into) SELECT \(values) WHERE NOT EXISTS (SELECT FROM found)"
            case (.write, .upsert):
                "\(into) VALUES (\(values)) ON CONFLICT (\(keys.joined(separator: ", "))) DO "
                    + (assignments.isEmpty ? "NOTHING" : "UPDATE SET \(changes)")
            }
        let isUpdate = shape.action == .write && settings.mode == .update
        let count: Count = isUpdate ? .updates : hasGaps ? .insertionsWithGaps : .anything
        let rounding = zip(shape.fields, found).filter {
            $0.schema?.scale ?? .min > $1.scale ?? .max
        }
        return Statement(
            text: text, parameters: parameters, count: count, rounding: rounding.map(\.1.name))
    }

    // MARK: Definitions

    /// The statement that creates what the shape lacks. It throws if the settings or the record do not allow that.
    func definition(for shape: SinkChange.Shape) throws(ConnectError) -> String {
        var definitions: [String] = []
        let names = try names(of: shape)
        for (index, (field, column)) in zip(shape.fields, names).enumerated()
        where columns[column] == nil {
            let lack =
                exists
                ? "the table \(name) has no column \(column)" : "the table \(name) does not exist"
            guard let schema = field.schema else {
                throw ConnectError(
                    exists ? .record : .failure,
                    "\(lack), and a record without a schema has no types; create it yourself")
            }
            guard exists ? settings.addsColumns : settings.createsTables else {
                let setting =
                    settings.isDebezium
                    ? "schema.evolution=basic" : exists ? "auto.evolve=true" : "auto.create=true"
                throw ConnectError(.failure, "\(lack); create it, or set \(setting)")
            }
            definitions.append(try define(column, schema, isKey: index < shape.keyCount))
        }
        if exists {
            return "ALTER TABLE \(name.quoted) "
                + definitions.map { "ADD COLUMN IF NOT EXISTS " + $0 }.joined(separator: ", ")
        }
        let keys = names.prefix(shape.keyCount).map(PostgresName.quoted).joined(separator: ", ")
        if !keys.isEmpty { definitions.append("PRIMARY KEY (\(keys))") }
        return "CREATE TABLE IF NOT EXISTS \(name.quoted) (\(definitions.joined(separator: ", ")))"
    }

    private func define(_ column: String, _ schema: ConnectSchema, isKey: Bool) throws(ConnectError)
        -> String
    {
        let type = SinkType.column(for: schema, isDebezium: settings.isDebezium)
        // A definition takes no parameters. The session's strings know no backslashes.
        let preset = try SinkValue(schema, into: SinkColumn(declared: type))
            .text(of: isKey ? .null : schema.parts.defaultValue ?? .null)
            .map { " DEFAULT " + PostgresName.replicationLiteral($0) }
        // The rows that are there would have no value for a new column.
        let isRequired = !schema.isOptional && (!exists || preset != nil)
        return
            "\(PostgresName.quoted(column)) \(type)\(preset ?? "")\(isRequired ? " NOT NULL" : "")"
    }
}

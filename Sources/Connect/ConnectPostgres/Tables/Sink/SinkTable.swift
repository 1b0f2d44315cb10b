internal import ApusConnectData
internal import ApusPrimitives

/// A table as it was last described, and the statements for it. It performs no I/O, and is replaced when the table changes.
///
/// Bound: it keeps the statements of `shapeLimit` shapes.
final class SinkTable {
    /// What the number of rows means that a statement reports.
    enum Count {
        case anything, updates
        /// The statement lacks a value that a new row would need, so it must find its row.
        case required
    }

    struct Parameter {
        /// The index of its field.
        let field: Int
        let value: SinkValue
    }

    /// The statement for one shape of changes.
    final class Statement {
        let shape: SinkChange.Shape
        let text: String
        let parameters: [Parameter]
        let count: Count
        /// The columns of all its fields.
        fileprivate let columns: Set<ExactString>

        fileprivate init(
            _ shape: SinkChange.Shape, text: String, parameters: [Parameter], count: Count,
            columns: Set<ExactString>
        ) {
            self.shape = shape
            self.text = text
            self.parameters = parameters
            self.count = count
            self.columns = columns
        }
    }

    private static let shapeLimit = 256

    let name: TableName
    /// The result of `SinkColumn.query`. It is empty if the table does not exist.
    let facts: [[String?]]
    let settings: SinkSettings
    private(set) var columns: [ExactString: SinkColumn] = [:]
    /// The columns of the last row that was written. Before the first, they are all that can be written.
    private(set) var lastWritten: Set<ExactString>
    private var statements: [SinkChange.Shape: Statement] = [:]
    private var last: Statement?

    init(_ name: TableName, facts: [[String?]], _ settings: SinkSettings) {
        self.name = name
        self.facts = facts
        self.settings = settings
        let found = facts.compactMap(SinkColumn.init)
        lastWritten = found.filter { !$0.isGenerated }.map(\.name).exactSet
        for column in found { columns[column.name] = column }
    }

    var exists: Bool { !facts.isEmpty }

    /// nil if the table or a column is missing.
    func statement(for shape: SinkChange.Shape) throws(ConnectError) -> Statement? {
        if let last, last.shape == shape { return last }
        var statement = statements[shape]
        if statement == nil {
            let found = try names(of: shape).compactMap { columns[$0] }
            guard exists, found.count == shape.fields.count else { return nil }
            if settings.mode == .insert,
                shape.fields.contains(where: { $0.presence == .unavailable })
            {
                throw SinkRefusal.unavailable(in: shape, self)
            }
            statement = compose(shape, found)
            if statements.count >= Self.shapeLimit { statements = [:] }
            statements[shape] = statement
        }
        last = statement
        if let statement, shape.action == .write { lastWritten = statement.columns }
        return statement
    }

    /// A column that needs a value, and for which the shape has no field.
    func requiredColumn(outside shape: SinkChange.Shape) -> SinkColumn? {
        guard let given = try? names(of: shape).exactSet else { return nil }
        return facts.compactMap(SinkColumn.init).first {
            $0.isRequired && !$0.hasDefault && !given.contains($0.name)
        }
    }

    /// The name of each field's column, which need not exist.
    func names(of shape: SinkChange.Shape) throws(ConnectError) -> [String] {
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
        let hasGaps = shape.fields.contains { $0.presence == .unavailable }
        let mode = hasGaps ? .update : settings.mode
        var parameters: [Parameter] = []
        var keys: [String] = []
        var conditions: [String] = []
        var inserted: [(name: String, value: String)] = []
        var assignments: [String] = []
        for (index, (field, column)) in zip(shape.fields, found).enumerated() {
            let isKey = index < shape.keyCount
            let isCompared = isKey && (shape.action == .delete || mode == .update)
            if field.presence != .given || column.isGenerated && !isCompared {
                if isKey { keys.append(PostgresName.quoted(column.name)) }
                continue
            }
            let spelling = SinkValue(
                field.schema, into: column, isCaptured: shape.isCaptured, evolves: settings.evolves)
            parameters.append(Parameter(field: index, value: spelling))
            let value = "$\(parameters.count)" + (spelling.isInstant ? "::timestamptz" : "")
            let name = PostgresName.quoted(column.name)
            inserted.append((name, value))
            if isKey {
                keys.append(name)
                conditions.append("\(name) = \(value)")
            } else if !column.isAlwaysIdentity {
                assignments.append("\(name) = \(value)")
            } else if mode == .update {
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
        let isPartial = shape.fields.contains { $0.presence == .withheld }
        let text =
            switch (shape.action, mode) {
            case (.truncate, _): "TRUNCATE \(table)"
            case (.delete, _): "DELETE FROM \(table) WHERE \(condition)"
            case (.write, .insert) where inserted.isEmpty: "INSERT INTO \(table) DEFAULT VALUES"
            case (.write, .insert): "\(into) VALUES (\(values))"
            case (.write, .update): existing
            // ON CONFLICT would check the missing column for NULL even if the row is there.
            case (.write, .upsert) where isPartial && conditions.count == keys.count:
                "WITH found AS (\(existing)\(assignments.isEmpty ? "" : " RETURNING 1")) "
                    + "\(into) SELECT \(values) WHERE NOT EXISTS (SELECT FROM found)"
            case (.write, .upsert):
                "\(into) VALUES (\(values)) ON CONFLICT (\(keys.joined(separator: ", "))) DO "
                    + (assignments.isEmpty ? "NOTHING" : "UPDATE SET \(changes)")
            }
        let isUpdate = shape.action == .write && settings.mode == .update
        return Statement(
            shape, text: text, parameters: parameters,
            count: isUpdate ? .updates : hasGaps ? .required : .anything,
            columns: found.map(\.name).exactSet)
    }
}

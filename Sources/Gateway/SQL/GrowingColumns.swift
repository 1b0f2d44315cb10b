internal import ApusPrimitives
internal import ApusSQL

/// The columns that the rows of a query on topics have had so far. Each has a type that holds all its values so far.
struct GrowingColumns {
    private static let mostColumns = 1000

    private var names: [String]
    private var types: [SQLType?]
    /// The columns of the last row, and where each belongs.
    private var last: (names: [ExactString], places: [Int]) = ([], [])

    init(_ names: [String]) {
        self.names = names
        types = names.map { _ in nil }
    }

    var fields: [SQLField] { zip(names, types).map { SQLField($0, $1 ?? .string) } }

    /// The row with each value in its column, and null in the others.
    mutating func place(_ row: SQLRow, of statement: SQLStatement) throws(SQLError) -> SQLRow {
        if case let own = row.columns.map(\.exact), own != last.names {
            last = (own, [])
            for name in own { last.places.append(try place(of: name, statement)) }
        }
        var values = [SQLValue](repeating: .null, count: names.count)
        for (place, value) in zip(last.places, row.values) {
            values[place] = value
            if types[place] != .string {
                types[place] = SQLType.holding(types[place], SQLType(example: value))
            }
        }
        return SQLRow(columns: names, values: values)
    }

    /// A row may have a name twice.
    private mutating func place(of name: ExactString, _ statement: SQLStatement) throws(SQLError)
        -> Int
    {
        let known = names.indices.first { names[$0].exact == name && !last.places.contains($0) }
        if let known { return known }
        guard names.count < Self.mostColumns else {
            throw statement.error(
                "the rows have more than \(Self.mostColumns) different columns; name those that you want"
            )
        }
        names.append(name.text)
        types.append(nil)
        return names.count - 1
    }
}

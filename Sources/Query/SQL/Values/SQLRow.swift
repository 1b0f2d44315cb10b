package import ApusJSONText

/// One row of a query's result.
public struct SQLRow: Sendable, CustomStringConvertible {
    /// The names of its columns. With `SELECT *` they are those of its record, so they may differ from row to row.
    public let columns: [String]
    /// One value for each column.
    public let values: [SQLValue]
    /// Whether it tells that the row with its keys has left the result of a push query.
    package var isDeletion = false

    package init(columns: [String], values: [SQLValue]) {
        (self.columns, self.values) = (columns, values)
    }

    /// Creates a row.
    public init(_ members: [SQLMember]) {
        self.init(columns: members.map(\.name), values: members.map(\.value))
    }

    /// The value of a column, whose name is matched as in a statement; null if the row has none.
    public subscript(column: String) -> SQLValue {
        Name(column).index(in: columns).map { values[$0] } ?? .null
    }

    /// The row as a JSON object.
    public var description: String {
        SQLValue.object(zip(columns, values).map(SQLMember.init)).json
    }

    package func write(to writer: inout JSONWriter) {
        writer.beginObject()
        for index in columns.indices {
            writer.name(columns[index])
            values[index].write(to: &writer)
        }
        writer.endObject()
    }
}

internal import ApusPrimitives

/// Turns the rows of `SELECT *` into the result of `DESCRIBE`.
struct ColumnSummary {
    static let columns = ["column", "type", "records", "example"]
    private static let mostColumns = 1000

    private var entries: [(name: String, types: [String], count: Int64, example: SQLValue)] = []
    private var indexes: [ExactString: Int] = [:]

    mutating func add(_ rows: [SQLRow]) {
        for (name, value) in rows.lazy.flatMap({ zip($0.columns, $0.values) }) {
            if indexes[name] == nil, entries.count < Self.mostColumns {
                indexes[name] = entries.count
                entries.append((name, [], 0, .null))
            }
            guard let index = indexes[name], !value.isNull else { continue }
            if entries[index].count == 0 { entries[index].example = .string(value.shortened) }
            entries[index].count += 1
            if !entries[index].types.contains(value.typeName) {
                entries[index].types.append(value.typeName)
            }
        }
    }

    var names: [String] { entries.map(\.name) }

    var rows: [SQLRow] {
        entries.map { name, types, count, example in
            let type = types.isEmpty ? "NULL" : types.joined(separator: " or ")
            return SQLRow(
                columns: Self.columns,
                values: [.string(name), .string(type), .integer(count), example])
        }
    }
}

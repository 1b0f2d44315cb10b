internal import ApusArguments
internal import ApusPrimitives

/// The columns of a list. One description serves for the table, for JSON and for sorting.
struct Listing<Row> {
    struct Column {
        /// nil for a field that only JSON has.
        let head: String?
        let field: StaticString
        let cell: (Row) -> Cell

        init(_ head: String?, _ field: StaticString, _ cell: @escaping (Row) -> Cell) {
            self.head = head
            self.field = field
            self.cell = cell
        }
    }

    private let columns: [Column]
    private var order: Column?
    private var isHuman = false

    static var options: [Option] {
        [Option("--sort", "COLUMN"), Option("--human"), Option("--watch")]
    }

    init(_ columns: [Column]) { self.columns = columns }

    /// With the order and the units that the command line asks for.
    init(_ options: Options, _ columns: [Column]) throws(UsageError) {
        self.columns = columns
        let names = columns.compactMap { $0.head?.lowercased() }.joined(separator: ", ")
        order = try options.value("--sort", expecting: "one of \(names)") { name in
            columns.first { $0.head == name.uppercased() }
        }
        isHuman = options.has("--human")
    }

    /// By the text of the first column, then of the second, and so on.
    func sorted(_ rows: some Sequence<Row>) -> [Row] {
        let keyed = rows.map { row in
            (row: row, key: columns.map { $0.cell(row).shown(isHuman: false).exact })
        }
        return keyed.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.row)
    }

    /// - Parameter limit: how many rows are written, after sorting.
    func write(_ rows: [Row], limit: Int = .max, _ session: ClusterSession) {
        var rows = rows
        if let cell = order?.cell { rows.sort { cell($0).precedes(cell($1)) } }
        rows = Array(rows.prefix(limit))
        guard session.usesJSON else { return table(rows).write(to: session.output) }
        for row in rows {
            var object = JSONObject(session.output)
            for column in columns {
                switch column.cell(row) {
                case .text(let text): object.add(column.field, text)
                case .number(let number), .count(let number), .bytes(let number):
                    object.add(column.field, number)
                case .decimal(let number): object.add(column.field, decimal: number)
                case .flag(let flag): object.add(column.field, flag)
                }
            }
            object.end()
        }
    }

    private func table(_ rows: [Row]) -> Table {
        let shown = columns.filter { $0.head != nil }
        let numbers = shown.indices.filter { rows.first.map(shown[$0].cell)?.magnitude != nil }
        var table = Table(shown.compactMap(\.head), rightAligned: Set(numbers))
        for row in rows { table.add(shown.map { $0.cell(row).shown(isHuman: isHuman) }) }
        return table
    }
}

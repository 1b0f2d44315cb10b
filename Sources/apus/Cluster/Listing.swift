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

    func write(_ rows: [Row], _ session: ClusterSession) {
        var rows = rows
        if let cell = order?.cell { rows.sort { cell($0).precedes(cell($1)) } }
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

/// One value in a list; nil if it is not known.
enum Cell {
    case text(String?)
    /// Never rounded, such as an id or an offset.
    case number(Int64?)
    case count(Int64?)
    case bytes(Int64?)
    case decimal(Double)
    case flag(Bool)

    /// nil for what is no number. An unknown number is less than all others.
    fileprivate var magnitude: Double? {
        switch self {
        case .number(let number), .count(let number), .bytes(let number): Double(number ?? .min)
        case .decimal(let number): number
        case .text, .flag: nil
        }
    }

    /// The largest number comes first; text is in alphabetical order.
    fileprivate func precedes(_ other: Cell) -> Bool {
        if let magnitude, let other = other.magnitude { return magnitude > other }
        return shown(isHuman: false) < other.shown(isHuman: false)
    }

    func shown(isHuman: Bool) -> String {
        switch self {
        case .count(let number?) where isHuman:
            Self.rounded(number, 1000, ["", "k", "M", "G", "T"])
        case .bytes(let number?) where isHuman:
            Self.rounded(number, 1024, [" B", " KiB", " MiB", " GiB", " TiB"])
        case .number(let number), .count(let number), .bytes(let number): number.text
        case .decimal(let number): Int64(exactly: number)?.description ?? "\(number)"
        case .text(let text): text == "" ? "-" : text.text
        case .flag(let flag): flag ? "yes" : "no"
        }
    }

    /// In the largest unit that fits, rounded down to a tenth.
    private static func rounded(_ number: Int64, _ step: Int64, _ units: [String]) -> String {
        var (size, place) = (Int64(1), 0)
        while number / size >= step, place < units.count - 1 {
            (size, place) = (size * step, place + 1)
        }
        let tenth = place == 0 ? "" : ".\(number % size * 10 / size)"
        return "\(number / size)\(tenth)\(units[place])"
    }
}

internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL

/// Prints the results of statements. Used by one task.
///
/// A table and CSV hold the first rows back, to learn their columns and widths. If a later row has a new column, a
/// table prints its head again. CSV cannot, so it warns.
final class RowPrinter {
    enum Form { case table, csv, json }

    private struct Column {
        let name: String
        var width: Int
        var isNumeric = true
    }

    private static let heldRows = 1000
    private static let heldBytes = 8 << 20
    /// A longer cell is printed whole, but does not widen its column.
    private static let widestColumn = 48
    private static let mostColumns = 1000

    private let form: Form
    private let session: ClusterSession
    private var columns: [Column] = []
    private var indexes: [ExactString: Int] = [:]
    /// For a result without rows; nil between results.
    private var knownNames: [String]?
    private var held: [SQLRow] = []
    private var heldWeight = 0
    private var rowCount = 0
    /// How many columns the last head had; nil before the first.
    private var headCount: Int?
    private var hasWarned = false
    private var hasPrinted = false

    init(_ form: Form, _ session: ClusterSession) { (self.form, self.session) = (form, session) }

    private var output: Output { session.output }

    func begin(_ names: [String]) {
        (columns, indexes, knownNames, rowCount, headCount, hasWarned) = (
            [], [:], names, 0, nil, false
        )
    }

    func add(_ rows: [SQLRow]) {
        rowCount += rows.count
        for row in rows {
            if form == .json {
                output.writeJSON { row.write(to: &$0) }
                output.write("\n" as StaticString)
                continue
            }
            held.append(row)
            heldWeight += row.weight(sharingNames: true)
            if held.count >= Self.heldRows || heldWeight >= Self.heldBytes { printHeld() }
        }
    }

    func flush() {
        printHeld()
        output.flush()
    }

    func end(isComplete: Bool, countsRows: Bool) {
        guard let names = knownNames.take() else { return }
        if isComplete, rowCount == 0, form != .json, !names.isEmpty {
            for name in names { _ = index(of: name) }
            printHead()
        }
        printHeld()
        if isComplete, countsRows, form == .table { output.write("(\(rowCount.counted("row")))\n") }
        output.flush()
    }

    /// nil for a column that cannot be shown.
    private func index(of name: String) -> Int? {
        if let known = indexes[name] { return known }
        guard columns.count < Self.mostColumns, form == .table || headCount == nil else {
            if !exchange(&hasWarned, with: true) {
                session.note(
                    "warning: the column \(name) is left out, and maybe others, because the head has no room for "
                        + "it; name the columns, or use --json")
            }
            return nil
        }
        indexes[name] = columns.count
        columns.append(Column(name: name, width: name.printable.count))
        return columns.count - 1
    }

    private func printHeld() {
        if held.isEmpty { return }
        var (names, places) = ([String](), [Int?]())
        let rows = exchange(&held, with: []).map { row -> [SQLValue] in
            if !row.columns.elementsEqual(names, by: { $0.exact == $1.exact }) {
                (names, places) = (row.columns, row.columns.map(index))
            }
            var values = [SQLValue](repeating: .null, count: columns.count)
            for case (let place?, let value) in zip(places, row.values) { values[place] = value }
            return values
        }
        heldWeight = 0
        if form == .csv {
            printHead()
            for row in rows {
                printCSV(row + repeatElement(.null, count: columns.count - row.count))
            }
            return
        }
        let cells = rows.map { $0.map(\.description.printable) }
        for (row, texts) in zip(rows, cells) {
            for index in row.indices {
                columns[index].width = max(
                    columns[index].width, min(texts[index].count, Self.widestColumn))
                if !row[index].isNull, row[index].double == nil { columns[index].isNumeric = false }
            }
        }
        printHead()
        for row in cells {
            printLine(row + repeatElement("null", count: columns.count - row.count), nil)
        }
    }

    private func printHead() {
        if headCount == columns.count { return }
        if hasPrinted { output.write("\n" as StaticString) }
        (headCount, hasPrinted) = (columns.count, true)
        if form == .csv { return printCSV(columns.map { .string($0.name) }) }
        printLine(columns.map(\.name.printable), .bold)
    }

    private func printLine(_ cells: [String], _ style: Output.Style?) {
        let padded = cells.indices.map { index -> String in
            let space = String(
                repeating: " ", count: max(columns[index].width - cells[index].count, 0))
            if columns[index].isNumeric { return space + cells[index] }
            return index == cells.count - 1 ? cells[index] : cells[index] + space
        }
        output.write(line: padded.joined(separator: "  "), style)
    }

    /// Null is an empty field, and an empty string is in quotes. Text that a spreadsheet would take for a formula gets
    /// an apostrophe.
    private func printCSV(_ values: [SQLValue]) {
        var line: [UInt8] = []
        for (index, value) in values.enumerated() {
            if index > 0 { line.append(UInt8(ascii: ",")) }
            if value.isNull { continue }
            var text = Array(value.description.utf8)
            if value.double == nil, let first = text.first(where: { $0 != 0x20 }),
                "=+-@\t\r".utf8.contains(first)
            {
                text.insert(UInt8(ascii: "'"), at: 0)
            }
            // Some spreadsheets split at semicolons or tabs.
            guard
                text.isEmpty
                    || text.contains(where: { $0 < 0x20 || $0 == 0x22 || $0 == 0x2c || $0 == 0x3b })
            else {
                line += text
                continue
            }
            line += [0x22] + text.flatMap { $0 == 0x22 ? [$0, $0] : [$0] } + [0x22]
        }
        output.write(content: Bytes(line + [0x0a]))
    }
}

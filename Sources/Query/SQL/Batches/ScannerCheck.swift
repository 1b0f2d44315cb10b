package import ApusPrimitives
internal import CApusJSONMembers

/// Holds the two forms of the scanner in C against each other and against `MemberScanner`. For tests and the fuzzer.
package enum ScannerCheck {
    package enum Outcome: Equatable {
        case accepted, declined
        case wrong(String)
    }

    /// Scans the text for the first of its own members. One form gets `earlier` first, which must change nothing.
    package static func run(on text: Bytes, after earlier: Bytes) -> Outcome {
        var members: [MemberScanner.Member] = []
        let isObject = MemberScanner.scan(text, into: &members)
        let named = members.prefix(20).compactMap { member in
            text.slice(member.name).text.map { (name: $0, value: member.value) }
        }
        let vector = cells(named.map(\.name), in: [earlier, text], isPortable: false)
        let portable = cells(named.map(\.name), in: [text], isPortable: true)
        guard let vector, let portable else {
            return vector == nil && portable == nil ? .declined : .wrong("only one form accepts it")
        }
        guard isObject else { return .wrong("it is accepted, and is not a JSON object") }
        for (index, cell) in vector.enumerated() {
            let other = portable[index]
            guard (cell.kind, cell.bits, cell.count) == (other.kind, other.bits, other.count) else {
                return .wrong("the forms differ in \(named[index].name)")
            }
            guard has(cell, valueAt: named[index].value, in: text) else {
                return .wrong("\(named[index].name) has another value")
            }
        }
        return .accepted
    }

    private static func has(_ cell: ColumnCell, valueAt range: Range<Int>, in text: Bytes) -> Bool {
        // The cell lies in the text.
        if cell.kind == .raw { return unsafe Bytes(copying: cell.memory) == text.slice(range) }
        guard let found = BuiltValues().value(of: cell),
            let wanted = MemberScanner.value(at: range, in: text)
        else {
            return false
        }
        return found.typeName == wanted.typeName && found.json.exact == wanted.json.exact
    }

    /// The cells of the last text; nil if it is declined.
    private static func cells(_ names: [String], in texts: [Bytes], isPortable: Bool)
        -> [ColumnCell]?
    {
        var wanted = ScannedMembers()
        wanted.isPortable = isPortable
        for name in names { wanted.add(name, ignoresCase: false) }
        // Each name has a column, in which the scanner sets a cell for each text. The caller keeps the last text.
        let cells = UnsafeMutablePointer<ColumnCell>.allocate(
            capacity: max(names.count, 1) * CellColumn.capacity)
        defer { unsafe cells.deallocate() }
        defer { withExtendedLifetime(texts) {} }
        let parts = texts.map { unsafe $0.withUnsafeBytes { unsafe SQLRecordPlace.Part($0) } }
        let last = texts.count - 1
        var declined = -1
        wanted.scan(
            rows: parts.count, into: unsafe CellColumn(base: cells), text: { parts[$0] },
            declined: { declined = $0 })
        return declined == last
            ? nil : names.indices.map { unsafe cells[$0 * CellColumn.capacity + last] }
    }
}

package import ApusPrimitives
internal import CApusJSONMembers

/// Holds the two forms of the scanner in C against each other and against `MemberScanner`. For tests and the fuzzer.
package enum ScannerCheck {
    package enum Outcome: Equatable {
        case accepted, declined
        case wrong(String)
    }

    /// Scans the text for the first of its own members.
    package static func run(on text: Bytes) -> Outcome {
        var members: [MemberScanner.Member] = []
        let isObject = MemberScanner.scan(text, into: &members)
        let named = members.prefix(20).compactMap { member in
            text.slice(member.name).text.map { (name: $0, value: member.value) }
        }
        let vector = cells(named.map(\.name), in: text, isPortable: false)
        let portable = cells(named.map(\.name), in: text, isPortable: true)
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

    private static func cells(_ names: [String], in text: Bytes, isPortable: Bool) -> [ColumnCell]?
    {
        var wanted = WantedMembers()
        wanted.isPortable = isPortable
        for name in names { wanted.add(name, ignoresCase: false) }
        // Each name has a column, whose first cell the scanner sets. The caller keeps the text.
        let cells = UnsafeMutablePointer<ColumnCell>.allocate(
            capacity: max(names.count, 1) * CellColumn.capacity)
        defer { unsafe cells.deallocate() }
        let part = unsafe text.withUnsafeBytes { unsafe SQLRecordPlace.Part($0) }
        var isAccepted = true
        wanted.scan(
            rows: 1, into: unsafe CellColumn(base: cells), text: { _ in part },
            declined: { _ in isAccepted = false })
        return isAccepted ? names.indices.map { unsafe cells[$0 * CellColumn.capacity] } : nil
    }
}

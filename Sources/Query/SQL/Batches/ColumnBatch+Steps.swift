internal import ApusPrimitives
internal import CApusJSONMembers

/// Each step is one loop over the rows.
extension ColumnBatch {
    func runSteps() {
        let isDeferred = isDeferred
        selections = [[Int32]?](repeating: nil, count: program.selections.count + 1)
        selections[0] = (0..<Int32(isDeferred.count)).filter { !isDeferred[Int($0)] }
        for (index, (step, selection)) in program.steps.enumerated() {
            if case .constant = step { continue }
            run(step, on: rows(of: selection), into: column(program.members.count + index))
        }
    }

    private func rows(of selection: Int) -> [Int32] {
        if let known = selections[selection] { return known }
        let written = program.selections[selection - 1]
        let cells = column(written.column)
        let found = rows(of: written.parent).filter {
            written.truth == nil ? cells[Int($0)].isNull : cells[Int($0)].truth == written.truth
        }
        selections[selection] = found
        return found
    }

    /// The cells of other rows may refer to records that are gone, so their memory is never read.
    private func run(_ step: ColumnProgram.Step, on rows: [Int32], into target: CellColumn) {
        @inline(__always) func set(_ cell: (Int) -> ColumnCell) {
            for row in rows { target[Int(row)] = cell(Int(row)) }
        }
        @inline(__always) func set(_ operand: Int, _ cell: (ColumnCell) -> ColumnCell) {
            let operand = column(operand)
            set { cell(operand[$0]) }
        }
        @inline(__always) func set(
            _ left: Int, _ right: Int, _ cell: (ColumnCell, ColumnCell) -> ColumnCell
        ) {
            let left = column(left)
            let right = column(right)
            set { cell(left[$0], right[$0]) }
        }
        let places = places
        let rules = program.rules
        switch step {
        case .constant: break
        case .partition: set { ColumnCell(integer: Int64(places[$0].partition)) }
        case .offset: set { ColumnCell(integer: places[$0].offset) }
        case .timestamp: set { ColumnCell(integer: places[$0].timestamp) }
        case .bareKey: set { Self.cell(ofKey: places[$0].key, as: .string) }
        case .declaredKey(let type):
            set { Self.cell(ofKey: places[$0].key, as: type) }
            // Any bytes are a string, but a number may have a wrong length.
            for row in rows where type != .string && target[Int(row)].isUndecided {
                isDeferred[Int(row)] = true
            }
        case .comparison(let comparison, let left, let right):
            set(left, right) { $0.compared(comparison, with: $1, rules) }
        case .arithmetic(let sign, let left, let right, let range):
            set(left, right) { $0.applying(sign, $1, within: range, rules) }
        case .and(let left, let right, let isExact):
            set(left, right) { $0.and($1, isExact: isExact) }
        case .or(let left, let right): set(left, right) { $0.or($1) }
        case .not(let operand): set(operand) { $0.negation }
        case .function(let function, let operand): set(operand) { $0.applying(function) }
        case .changingCase(let operand, let toUpper):
            changeCase(of: column(operand), toUpper: toUpper, on: rows, into: target)
        case .isNull(let operand):
            set(operand) { $0.isUndecided ? .undecided : ColumnCell(flag: $0.isNull) }
        case .isIn(let operand, let list): set(operand) { $0.isIn(list, rules) }
        case .like(let operand, let pattern, let length):
            set(operand) { $0.like(pattern, length: length) }
        case .member(let wanted, let whole, let place):
            readMember(wanted, of: column(whole), at: place, on: rows, into: target)
        case .coalesce(let first, let second): set(first, second) { $0.isNull ? $1 : $0 }
        case .choice(let when, let then, let otherwise):
            let when = column(when)
            let then = column(then)
            let otherwise = column(otherwise)
            set { row in
                when[row].truth.map { $0 ? then[row] : otherwise[row] } ?? .undecided
            }
        }
    }

    /// Short ASCII is decided. All rows' text goes into one buffer.
    private func changeCase(
        of source: CellColumn, toUpper: Bool, on rows: [Int32], into target: CellColumn
    ) {
        let firstLetter = UInt8(ascii: toUpper ? "a" : "A")
        var bytes: [UInt8] = []
        for row in rows.lazy.map(Int.init) {
            let cell = source[row]
            target[row] = cell.isNull ? .null : .undecided
            // The text lies in a record of the block, or in `built`.
            guard cell.isText, cell.count <= 512, unsafe cell.memory.reduce(0, |) < 0x80 else {
                continue
            }
            target[row] = ColumnCell(.text, UInt64(bytes.count), count: Int(cell.count))
            unsafe bytes.append(contentsOf: cell.memory)
        }
        for index in bytes.indices { bytes[index] ^= bytes[index] &- firstLetter < 26 ? 0x20 : 0 }
        let start = built.cell(forText: Bytes(bytes)).bits
        for row in rows.lazy.map(Int.init) where target[row].isText { target[row].bits += start }
    }

    /// Text is decided only if it is printable ASCII, which cannot be the id of a schema or a binary number.
    @inline(__always) private static func cell(ofKey key: SQLRecordPlace.Part, as type: SQLType)
        -> ColumnCell
    {
        // The key lies in a record of the block, and each read is within its length.
        guard let memory = unsafe key.memory else { return .null }
        switch type {
        case .string:
            return unsafe memory.allSatisfy { $0 &- 0x20 < 0x5f }
                ? ColumnCell(text: key) : .undecided
        case .int where key.count == 4:
            return ColumnCell(integer: Int64(unsafe memory.loadUnaligned(as: Int32.self).bigEndian))
        case .bigint where key.count == 8:
            return ColumnCell(integer: unsafe memory.loadUnaligned(as: Int64.self).bigEndian)
        default: return .undecided
        }
    }
}

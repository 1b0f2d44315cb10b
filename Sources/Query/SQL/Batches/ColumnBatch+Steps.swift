internal import CApusJSONMembers

/// Each step is one loop over the rows.
extension ColumnBatch {
    /// Sets the cells of the rows that are not deferred. The others may refer to records that are gone.
    @inline(__always) private func set(_ target: CellColumn, _ cell: (Int) -> ColumnCell) {
        let isDeferred = isDeferred
        for row in isDeferred.indices where !isDeferred[row] { target[row] = cell(row) }
    }

    @inline(__always) private func set(
        _ target: CellColumn, _ left: Int, _ right: Int,
        _ cell: (ColumnCell, ColumnCell) -> ColumnCell
    ) {
        let left = column(left)
        let right = column(right)
        set(target) { cell(left[$0], right[$0]) }
    }

    @inline(__always) private func set(
        _ target: CellColumn, _ operand: Int, _ cell: (ColumnCell) -> ColumnCell
    ) {
        let operand = column(operand)
        set(target) { cell(operand[$0]) }
    }

    func run(_ step: ColumnProgram.Step, into target: CellColumn) {
        let places = places
        switch step {
        case .constant: break
        case .partition: set(target) { ColumnCell(integer: Int64(places[$0].partition)) }
        case .offset: set(target) { ColumnCell(integer: places[$0].offset) }
        case .timestamp: set(target) { ColumnCell(integer: places[$0].timestamp) }
        case .bareKey: set(target) { Self.cell(ofKey: places[$0].key, as: .string) }
        case .declaredKey(let type):
            set(target) { Self.cell(ofKey: places[$0].key, as: type) }
            // Any bytes are a string, but a number may have a wrong length.
            for row in places.indices where type != .string && target[row].isUndecided {
                isDeferred[row] = true
            }
        case .comparison(let comparison, let left, let right):
            set(target, left, right) { $0.compared(comparison, with: $1) }
        case .arithmetic(let sign, let left, let right, let range):
            set(target, left, right) { $0.applying(sign, $1, within: range) }
        case .decidedBy(let decisive, let left, let right):
            set(target, left, right) { $0.decided(by: decisive, or: $1) }
        case .not(let operand): set(target, operand) { $0.negation }
        case .value(let operand): set(target, operand) { $0.met_null ? .undecided : $0 }
        case .isNull(let operand):
            set(target, operand) { $0.isUndecided ? .undecided : ColumnCell(flag: $0.isNull) }
        case .isIn(let operand, let list): set(target, operand) { $0.isIn(list) }
        case .like(let operand, let pattern, let length):
            set(target, operand) { $0.like(pattern, length: length) }
        case .member(let wanted, let whole, let place):
            readMember(wanted, of: column(whole), at: place, into: target)
        case .coalesce(let first, let second): set(target, first, second) { $0.isNull ? $1 : $0 }
        case .choice(let when, let then, let otherwise):
            let when = column(when)
            let then = column(then)
            let otherwise = column(otherwise)
            set(target) { row in
                when[row].truth.map { $0 ? then[row] : otherwise[row] } ?? .undecided
            }
        }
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

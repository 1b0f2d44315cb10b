internal import ApusPrimitives
internal import CApusJSONMembers

/// One value in a column. It owns nothing: its text lies in a record or in the `ColumnBatch`, which keeps both alive.
///
/// Beyond the kinds that the scanner gives, it may be:
/// - `decimal`: the double that equals it. `count` is 1 more than the scale of a declared column, and 0 for a constant.
/// - `date`, `timestamp`: `bits` has the milliseconds since 1970, and `count` the nanoseconds beyond them.
/// - `built`: the index of a value in the batch's `BuiltValues`.
/// - `undecided`: only the row evaluator knows the value. This includes each failure and each cause for a warning.
typealias ColumnCell = apus_cell

extension ColumnCell {
    @inline(__always) init(_ kind: apus_cell_kind, _ bits: UInt64 = 0, count: Int = 0) {
        self.init(bits: bits, count: UInt32(truncatingIfNeeded: count), kind: kind)
    }

    @inline(__always) init(flag: Bool) { self.init(.boolean, flag ? 1 : 0) }

    @inline(__always) init(_ instant: Instant) {
        self.init(
            .timestamp, UInt64(bitPattern: instant.milliseconds), count: Int(instant.nanoseconds))
    }

    /// `SQLValue.instant` refuses a day that is further from 1970.
    @inline(__always) init(days: Int64) {
        self.init(
            days.magnitude < 1 << 28 ? .date : .undecided,
            UInt64(bitPattern: days &* millisecondsInDay))
    }

    @inline(__always) init(integer: Int64) { self.init(.integer, UInt64(bitPattern: integer)) }

    /// No cell is infinite or NaN.
    @inline(__always) init(double: Double) {
        self.init(double.isFinite ? .double : .undecided, double.bitPattern)
    }

    init(text: SQLRecordPlace.Part) { self.init(.text, UInt64(text.address), count: text.count) }

    @inline(__always) static var null: Self { Self(.null) }
    @inline(__always) static var undecided: Self { Self(.undecided) }

    @inline(__always) var isNull: Bool { kind == .null }
    @inline(__always) var isUndecided: Bool { kind == .undecided }
    @inline(__always) var isInteger: Bool { kind == .integer }
    @inline(__always) var isDouble: Bool { kind == .double }
    @inline(__always) var isText: Bool { kind == .text }
    @inline(__always) var isInstant: Bool { kind == .timestamp || kind == .date }
    @inline(__always) var instant: Instant {
        Instant(milliseconds: integer, nanoseconds: Int64(count))
    }
    @inline(__always) var integer: Int64 { Int64(bitPattern: bits) }
    @inline(__always) var double: Double { Double(bitPattern: bits) }

    /// As a condition, which null does not satisfy. nil if it is undecided, or is not a condition.
    @inline(__always) var truth: Bool? { kind == .boolean || isNull ? bits != 0 : nil }

    /// The bytes of text or JSON. They are valid while the cell's batch is not filled again.
    @inline(__always) var memory: UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(
            start: UnsafeRawPointer(bitPattern: UInt(bits)), count: Int(count))
    }
}

/// Keeps what cells refer to and no record has, such as a string whose escapes have been replaced.
struct BuiltValues {
    private var values: [SQLValue] = []
    private var texts: [Bytes] = []
    /// About how many bytes it holds.
    private(set) var weight = 0

    mutating func removeAll() {
        values.removeAll(keepingCapacity: true)
        texts.removeAll(keepingCapacity: true)
        weight = 0
    }

    mutating func cell(for value: SQLValue) -> ColumnCell {
        weight += value.weight
        switch value {
        case .null: return .null
        case .boolean(let flag): return ColumnCell(flag: flag)
        case .integer(let number): return ColumnCell(integer: number)
        case .double(let number) where number.isFinite: return ColumnCell(double: number)
        case .string(let text): return cell(forText: Bytes(text))
        case .date(let days) where days.magnitude < 1 << 28: return ColumnCell(days: days)
        default:
            if let instant = Instant(value), instant.milliseconds.magnitude < 1 << 54 {
                return ColumnCell(instant)
            }
            values.append(value)
            return ColumnCell(.built, UInt64(values.count - 1))
        }
    }

    mutating func cell(forText bytes: Bytes) -> ColumnCell {
        texts.append(bytes)
        // The memory of `Bytes` never moves, and `texts` keeps it.
        return unsafe bytes.withUnsafeBytes { ColumnCell(text: unsafe SQLRecordPlace.Part($0)) }
    }

    /// nil unless `cell.hasValue`.
    func value(of cell: ColumnCell) -> SQLValue? {
        // A cell's memory is only read, and its batch is alive.
        switch cell.kind {
        case .null: .null
        case .boolean: .boolean(cell.bits != 0)
        case .integer: .integer(cell.integer)
        case .double: .double(cell.double)
        case .text: .string(unsafe String(decoding: cell.memory, as: UTF8.self))
        case .nested: MemberScanner.parse(unsafe Bytes(copying: cell.memory), isTyped: false)
        case .date: .date(cell.integer / millisecondsInDay)
        case .timestamp: cell.instant.value
        case .built: values[Int(cell.bits)]
        case .decimal: cell.declaredDecimal.map(SQLValue.decimal)
        case .missing, .raw, .undecided: nil
        }
    }
}

extension ColumnCell {
    /// Whether it stands for exactly one `SQLValue`.
    @inline(__always) var hasValue: Bool { !isUndecided && (kind != .decimal || count > 0) }

    private static let powers: [Int64] = (0...mostDecimalDigits).map {
        (0..<$0).reduce(1) { power, _ in power * 10 }
    }
    /// A double tells all decimals of so many digits apart.
    private static var mostDecimalDigits: Int { 15 }

    /// Reads a number of JSON such as `-12.50`. nil for other text, and unless it surely fits the type.
    init?(decimal text: UnsafeRawBufferPointer, precision: Int, scale: Int) {
        var digits: Int64 = 0
        var places: Int?
        // Each read is within the text.
        guard (1...Self.mostDecimalDigits).contains(text.count),
            scale <= Self.mostDecimalDigits
        else { return nil }
        let isNegative = unsafe text[0] == UInt8(ascii: "-")
        for index in (isNegative ? 1 : 0)..<text.count {
            let byte = unsafe text[index]
            if byte == UInt8(ascii: ".") {
                places = 0
                continue
            }
            guard byte &- 0x30 < 10 else { return nil }
            digits = digits &* 10 &+ Int64(byte &- 0x30)
            places? += 1
        }
        let wholeDigits = min(precision, Self.mostDecimalDigits) - scale + (places ?? 0)
        guard places ?? 0 <= scale, wholeDigits >= 0, digits < Self.powers[wholeDigits] else {
            return nil
        }
        let number = Double(isNegative ? -digits : digits) / Double(Self.powers[places ?? 0])
        self.init(.decimal, number.bitPattern, count: scale + 1)
    }

    fileprivate var declaredDecimal: SQLDecimal? {
        guard count > 0, case let scale = Int(count) - 1 else { return nil }
        return SQLDecimal(
            unscaled: Int128(Int64((double * Double(Self.powers[scale])).rounded())), scale: scale)
    }
}

/// The cells of one column of a batch. It is a view, which is used only while its batch is alive.
@safe struct CellColumn {
    /// The rows of a batch. Its columns and its records then fit a processor's second cache.
    static var capacity: Int { 2048 }

    let base: UnsafeMutablePointer<ColumnCell>

    subscript(row: Int) -> ColumnCell {
        @inline(__always) get {
            precondition(UInt(bitPattern: row) < Self.capacity, "row outside the column")
            return unsafe base[row]
        }
        @inline(__always) nonmutating set {
            precondition(UInt(bitPattern: row) < Self.capacity, "row outside the column")
            unsafe base[row] = newValue
        }
    }
}

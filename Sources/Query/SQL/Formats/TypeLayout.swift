internal import ApusPrimitives

/// A declared type, prepared for finding the members of its structs by their names in the data.
///
/// A name in the data matches a declared name if it is the same, or becomes the same in upper case.
final class TypeLayout: Sendable {
    let type: SQLType
    /// Empty unless it is a struct.
    let fields: [SQLField]
    /// One for each field, or the one for the elements of an array or the values of a map.
    let children: [TypeLayout]
    /// What one such struct takes of a `MemberAllowance`.
    let cost: Int
    let isAvro: Bool
    /// As in `SQLFormat`.
    let isStrict: Bool
    let hints: HintTables?

    private let names: [[UInt8]]
    private let positions: [ExactString: Int]
    /// Positions by the hash of their names, with linear probing. -1 is free, and most slots are.
    private let slots: [Int]

    init(
        _ type: SQLType, isAvro: Bool, isStrict: Bool = false,
        hints: SchemaHints = SchemaHints()
    ) {
        self.type = type
        self.isStrict = isStrict
        self.isAvro = isAvro
        let parts: [SQLType]
        switch type {
        case .structure(let members): (fields, parts) = (members, members.map(\.type))
        case .array(let inner), .map(let inner): (fields, parts) = ([], [inner])
        default: (fields, parts) = ([], [])
        }
        children = parts.enumerated().map {
            TypeLayout($1, isAvro: isAvro, isStrict: isStrict, hints: hints[part: $0])
        }
        self.hints = HintTables(hints, for: type, fieldCount: fields.count)
        cost = fields.reduce(0) { $0 + 1 + $1.nameSize }
        let texts = fields.map { isAvro ? $0.avroName : $0.name }
        names = texts.map { Array($0.utf8) }
        positions = Dictionary(zip(texts.map(\.exact), 0...)) { first, _ in first }
        var slots = [Int](
            repeating: -1, count: 4 << (Int.bitWidth - texts.count.leadingZeroBitCount))
        for (position, name) in names.enumerated() {
            var slot = name.reduce(0, Self.hash) & (slots.count - 1)
            while slots[slot] >= 0 { slot = (slot + 1) & (slots.count - 1) }
            slots[slot] = position
        }
        self.slots = slots
    }

    @inline(__always) private static func hash(_ hash: Int, _ byte: UInt8) -> Int {
        hash &* 31 &+ Int(byte | 0x20)
    }

    /// Reports the fields that a name matches. Returns false instead if it has a backslash or is not ASCII.
    ///
    /// Safe: the memory is only read, within its count and during the call.
    @inline(__always) func match(
        plain name: UnsafeRawBufferPointer, _ found: (_ position: Int, _ isExact: Bool) -> Void
    ) -> Bool {
        var slot = 0
        for index in 0..<name.count {
            let byte = unsafe name[index]
            if byte >= 0x80 || byte == 0x5c { return false }
            slot = Self.hash(slot, byte)
        }
        while case let position = slots[slot & (slots.count &- 1)], position >= 0 {
            slot &+= 1
            let declared = names[position]
            guard declared.count == name.count else { continue }
            var (exact, upper): (UInt8, UInt8) = (0, 0)
            for index in declared.indices {
                let byte = unsafe name[index]
                exact |= declared[index] ^ byte
                upper |= declared[index] ^ (byte &- 0x61 < 26 ? byte &- 0x20 : byte)
            }
            if exact == 0 || upper == 0 { found(position, exact == 0) }
        }
        return true
    }

    /// Reports the fields that a name matches.
    func match(_ name: String, _ found: (_ position: Int, _ isExact: Bool) -> Void) {
        var name = name
        // The buffer is only read, inside the closure.
        if name.withUTF8({ unsafe match(plain: UnsafeRawBufferPointer($0), found) }) { return }
        if let position = positions[name.uppercased().exact] { found(position, false) }
        if let position = positions[name.exact] { found(position, true) }
    }

    /// A struct, from a value for each field.
    func structure(of values: some Sequence<SQLValue>) -> SQLValue {
        .object(zip(fields, values).map { SQLMember($0.name, $1) })
    }
}

/// Bounds the members of one record's structs. Each `{}` in an array becomes all declared members.
struct MemberAllowance {
    private var left: Int

    init(for bytes: Bytes) { left = 1 << 20 + bytes.count }

    mutating func spend(_ count: Int) throws {
        left -= count
        if left < 0 {
            throw Misfit(
                "the record's structs have more than a million members, or 32 MiB of names")
        }
    }
}

/// Why a part of a record cannot be read as its declared type.
struct Misfit: Error {
    let reason: String
    /// Such as `->LINES[2]->PRICE`. It grows while the error unwinds.
    var path = ""

    init(_ reason: String) { self.reason = reason }

    init(_ value: SQLValue, as type: SQLType) {
        let advice =
            value.string != nil && [.date, .time, .timestamp].contains(type)
            ? "; declare it as STRING, and use CAST or TIMESTAMP_FORMAT" : ""
        self.init(
            "\(value.sample) cannot be read as \(SQLValue.string("\(type)").shortened)\(advice)")
    }

    /// Adds a step to the path of what `body` throws.
    @inline(__always) static func within(
        _ step: @autoclosure () -> String, _ body: () throws -> SQLValue
    ) throws -> SQLValue {
        do { return try body() } catch var misfit as Misfit {
            misfit.path = step() + misfit.path
            throw misfit
        }
    }
}

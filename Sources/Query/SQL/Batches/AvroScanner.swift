internal import ApusPrimitives
internal import CApusJSONMembers

/// Puts the wanted fields of Avro records into columns. It declines whatever the registry's decoder might read
/// otherwise, or refuse.
struct AvroScanner {
    private let layout: AvroLayout
    private let isDeclared: Bool
    /// For each field, the column that gets it; -1 for none.
    private var targets: [Int]
    /// The columns that no field fills.
    private var missing: [Int] = []

    /// nil if a name could mean several fields, or several names mean one. For declared columns it is also nil if the
    /// schema needs an alias, a default or a conversion.
    init?(_ layout: AvroLayout, for program: ColumnProgram) {
        self.layout = layout
        isDeclared = program.isDeclaredAvro
        targets = layout.fields.map { _ in -1 }
        for (column, declared) in program.declaredFields.enumerated() {
            guard let field = declared.index(amongAvro: layout.fields.map(\.name)),
                targets[field] < 0,
                layout.fields[field].shape.fits(declared.type)
            else { return nil }
            targets[field] = column
        }
        for (column, name) in program.memberNames.enumerated() {
            let found = layout.fields.indices.filter { name.resembles(layout.fields[$0].name) }
            guard let field = found.first else {
                missing.append(column)
                continue
            }
            guard found.count == 1, targets[field] < 0 else { return nil }
            targets[field] = column
        }
    }

    /// Returns false, and leaves the row's cells meaningless, if it declines.
    func scan(_ data: UnsafeRawBufferPointer, into columns: [CellColumn], row: Int) -> Bool {
        var cursor = unsafe Cursor(data: data)
        for field in targets.indices {
            guard let cell = cursor.read(layout.fields[field].shape) else { return false }
            guard targets[field] >= 0 else { continue }
            if cell.isUndecided, !isDeclared { return false }
            columns[targets[field]][row] = cell
        }
        for column in missing { columns[column][row] = ColumnCell(.missing) }
        return cursor.remaining == 0
    }
}

extension SQLField {
    /// nil unless exactly one of the names matches.
    fileprivate func index(amongAvro names: [String]) -> Int? {
        let found = names.indices.filter { [names[$0], names[$0].uppercased()].contains(avroName) }
        return found.count == 1 ? found[0] : nil
    }
}

extension AvroLayout.Shape {
    /// Whether each value of it is read as this type, as it is.
    fileprivate func fits(_ type: SQLType) -> Bool {
        switch (self, type) {
        case (.boolean, .boolean), (.int, .int), (.int, .bigint), (.long, .bigint),
            (.double, .double),
            (.string, .string), (.date, .date), (.timestamp, .timestamp):
            return true
        case (.union(let branches), _):
            let others = branches.filter { if case .null = $0 { false } else { true } }
            return others.count == 1 && others[0].fits(type)
        case (.blocks(let element, isMap: false), .array(let inner)): return element.fits(inner)
        case (.blocks(.record(let parts, _), isMap: true), .map(let inner)):
            return parts[1].fits(inner)
        case (.record(let shapes, let names), .structure(let fields)):
            return fields.allSatisfy { field in
                field.index(amongAvro: names).map { shapes[$0].fits(field.type) } ?? false
            }
        default: return false
        }
    }
}

/// It reads only within its data, and lives only during a call that has that data.
@safe private struct Cursor {
    let data: UnsafeRawBufferPointer
    var place = 0
    /// A few bytes can announce billions of nulls.
    var elementsLeft = 10_000

    @inline(__always) var remaining: Int { unsafe data.count &- place }

    /// The cell is undecided for a value that is only skipped. nil if the data is not as the shape says.
    @inline(__always) mutating func read(_ shape: AvroLayout.Shape) -> ColumnCell? {
        switch shape {
        case .null: return .null
        case .long: return long().map(ColumnCell.init(integer:))
        case .int: return int().map(ColumnCell.init(integer:))
        case .string: return text()
        case .double:
            guard let start = take(8) else { return nil }
            let bits = unsafe data.loadUnaligned(fromByteOffset: start, as: UInt64.self)
                .littleEndian
            return ColumnCell(double: Double(bitPattern: bits))
        default: return readOther(shape)
        }
    }

    private mutating func readOther(_ shape: AvroLayout.Shape) -> ColumnCell? {
        switch shape {
        case .boolean:
            guard let start = take(1), case let byte = unsafe data[start], byte < 2 else {
                return nil
            }
            return ColumnCell(flag: byte == 1)
        case .date: return int().map(ColumnCell.init(days:))
        case .timestamp:
            return long().map {
                $0.magnitude < 1 << 54 ? ColumnCell(Instant(milliseconds: $0)) : .undecided
            }
        case .enumeration(let symbols):
            guard let index = index(below: symbols.count) else { return nil }
            // The memory of `Bytes` never moves, and the batch keeps the layout.
            return unsafe symbols[index].withUnsafeBytes {
                ColumnCell(text: unsafe SQLRecordPlace.Part($0))
            }
        case .union(let branches):
            guard let index = index(below: branches.count) else { return nil }
            return read(branches[index])
        case .opaque(let inner): return read(inner) == nil ? nil : .undecided
        case .bytes:
            guard let count = long() else { return nil }
            return take(count) == nil ? nil : .undecided
        case .fixed(let count): return take(Int64(count)) == nil ? nil : .undecided
        case .record(let fields, _):
            elementsLeft -= fields.count
            return elementsLeft >= 0 && fields.allSatisfy { read($0) != nil } ? .undecided : nil
        case .blocks(let element, _): return skipBlocks(of: element) ? .undecided : nil
        case .null, .int, .long, .double, .string: return read(shape)
        }
    }

    private mutating func skipBlocks(of element: AvroLayout.Shape) -> Bool {
        while let count = long(), (0...Int64(max(elementsLeft, 0))).contains(count) {
            if count == 0 { return true }
            elementsLeft -= Int(count)
            guard (0..<count).allSatisfy({ _ in read(element) != nil }) else { return false }
        }
        return false
    }

    /// Returns where the bytes begin.
    @inline(__always) private mutating func take(_ count: Int64) -> Int? {
        guard count >= 0, count <= remaining else { return nil }
        defer { place &+= Int(count) }
        return place
    }

    @inline(__always) private mutating func text() -> ColumnCell? {
        guard let count = long(), count <= 1 << 20, let start = take(count) else { return nil }
        let text = unsafe UnsafeRawBufferPointer(rebasing: data[start..<place])
        guard unsafe text.reduce(0, |) < 0x80 || String(validating: text, as: UTF8.self) != nil
        else { return nil }
        return ColumnCell(text: unsafe SQLRecordPlace.Part(text))
    }

    /// It declines the longest form, which has ten bytes.
    @inline(__always) private mutating func long() -> Int64? {
        var bits: UInt64 = 0
        var shift: UInt64 = 0
        while remaining > 0, shift < 63 {
            let byte = unsafe data[place]
            place &+= 1
            bits |= UInt64(byte & 0x7f) &<< shift
            if byte < 0x80 { return Int64(bitPattern: bits >> 1) ^ -Int64(bits & 1) }
            shift &+= 7
        }
        return nil
    }

    @inline(__always) private mutating func int() -> Int64? {
        long().flatMap { Int32(exactly: $0) == nil ? nil : $0 }
    }

    private mutating func index(below count: Int) -> Int? {
        long().flatMap { $0 >= 0 && $0 < count ? Int($0) : nil }
    }
}

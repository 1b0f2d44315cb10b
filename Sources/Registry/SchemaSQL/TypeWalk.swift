internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemas

/// Bounds the inference of one schema's columns. An SQL type spells out each use of a named type, so
/// a short schema can have an endless or a huge one.
final class TypeWalk {
    private static let mostLevels = 40
    private static let mostTypes = 20_000

    private var open: [AnyHashable] = []
    private var types = 0

    static func refusal(_ reason: String) -> SchemaError {
        SchemaError(.invalidSchema, "\(reason); declare the columns that you need")
    }

    /// Refuses columns that the catalog could not read back.
    static func declarable(_ columns: [SQLField]) throws -> [SQLField] {
        for column in columns {
            if let excess = column.type.excess { throw refusal(excess).within(column.name) }
        }
        return columns
    }

    /// - Parameter identity: the same for each use of a type.
    func visit<Value>(_ identity: AnyHashable, _ body: () throws -> Value) throws -> Value {
        if open.contains(identity) { throw Self.refusal("the type is recursive") }
        if open.count == Self.mostLevels {
            throw Self.refusal("types are nested more than \(Self.mostLevels) levels deep")
        }
        try count(types: 1)
        open.append(identity)
        defer { open.removeLast() }
        return try body()
    }

    private func count(types more: Int) throws {
        types += more
        if types > Self.mostTypes {
            throw Self.refusal("the columns have more than \(Self.mostTypes) parts")
        }
    }

    /// A struct with the names in upper case.
    func structure<Member>(_ members: [(String, Member)], _ type: (Member) throws -> SQLType) throws
        -> SQLType
    {
        var seen = Set<ExactString>()
        return .structure(
            try members.map { name, member in
                try count(types: name.utf8.count / 64)
                let upper = name.uppercased()
                guard seen.insert(upper.exact).inserted else {
                    throw Self.refusal("two fields are named \(upper.abridged) in upper case")
                }
                return SQLField(upper, try SchemaError.within(name) { try type(member) })
            })
    }

    /// A precision above 38 is mostly a default, so only a value that needs it is refused.
    static func decimal(precision: Int?, scale: Int?) throws -> SQLType {
        let (precision, scale) = (min(precision ?? 38, 38), scale ?? 0)
        guard precision > 0, (0...precision).contains(scale) else {
            throw refusal("DECIMAL(\(precision), \(scale)) is not a type")
        }
        return .decimal(precision: precision, scale: scale)
    }
}

extension SchemaError {
    /// Adds a name to the path of what `body` throws.
    static func within<Value>(_ name: String, _ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as SchemaError { throw error.within(name) }
    }
}

extension SQLValue {
    /// A decimal from its digits in big-endian two's complement. One with more than 38 digits stays
    /// bytes, so that it fails only if it is a declared column.
    init(unscaled bytes: Bytes, scale: Int) {
        var (number, fits) = (Int128(!bytes.isEmpty && bytes[0] >= 0x80 ? -1 : 0), true)
        for index in 0..<bytes.count where fits {
            let (shifted, overflows) = number.multipliedReportingOverflow(by: 256)
            (number, fits) = (shifted | Int128(bytes[index]), !overflows)
        }
        let decimal =
            scale < 0
            ? SQLDecimal("\(number)e\(-scale)") : SQLDecimal(unscaled: number, scale: scale)
        self = if fits, let decimal { .decimal(decimal) } else { .bytes(bytes.array) }
    }
}

internal import ApusPrimitives

extension Parser {
    static let types: [String: SQLType] = [
        "BOOLEAN": .boolean, "INT": .int, "INTEGER": .int, "BIGINT": .bigint, "DOUBLE": .double,
        "STRING": .string, "VARCHAR": .string, "DATE": .date, "TIME": .time,
        "TIMESTAMP": .timestamp, "BYTES": .bytes,
    ]

    /// PostgreSQL's names, which declarations take too. Each comes before those that it begins with.
    private static let coercions: KeyValuePairs<[String], Coercion> = [
        ["TEXT"]: .type(.string), ["CHARACTER", "VARYING"]: .type(.string),
        ["UUID"]: .type(.string), ["BOOL"]: .type(.boolean), ["INT4"]: .type(.int),
        ["INT8"]: .type(.bigint), ["INT2"]: .smallInteger, ["SMALLINT"]: .smallInteger,
        ["DOUBLE", "PRECISION"]: .type(.double), ["FLOAT8"]: .type(.double),
        ["FLOAT"]: .type(.double), ["FLOAT4"]: .type(.double), ["REAL"]: .type(.double),
        ["TIMESTAMPTZ"]: .instant, ["TIMESTAMP", "WITH", "TIME", "ZONE"]: .instant,
        ["TIMESTAMP", "WITHOUT", "TIME", "ZONE"]: .type(.timestamp), ["INTERVAL"]: .interval,
    ]

    /// The target of a cast. nil for JSON, which each value is already.
    mutating func coercion() throws(SQLError) -> Coercion? {
        if take("JSON") || take("JSONB") { return nil }
        if ["NUMERIC", "DECIMAL"].contains(next.keyword) {
            let place = advance().place
            return take("(") ? .type(try decimal(needsScale: false, at: place)) : .numeric
        }
        let target =
            if let named = namedCoercion() { named } else {
                Coercion.type(try elementType(level: depth))
            }
        if case .type(let element) = target, take("[", "]") { return .type(.array(element)) }
        guard target == .type(.string), take("(") else { return target }
        let length = try wholeNumber("a length")
        try expect(")")
        return .text(length: Int(length))
    }

    private mutating func namedCoercion() -> Coercion? {
        let named = Self.coercions.first { words, _ in
            words.indices.allSatisfy { peek($0).keyword == words[$0] }
        }
        for _ in named?.key ?? [] { advance() }
        return named?.value
    }

    /// The expressions around a type count as levels, because they share the stack.
    mutating func type() throws(SQLError) -> SQLType { try type(level: depth) }

    private mutating func type(level: Int) throws(SQLError) -> SQLType {
        let type = try elementType(level: level)
        // A declaration does not limit the length of a string.
        if type == .string, peek(1).kind == .number, take("(") {
            _ = try wholeNumber("a length")
            try expect(")")
        }
        return !type.isNested && level < SQLType.mostLevels && take("[", "]") ? .array(type) : type
    }

    private mutating func elementType(level: Int) throws(SQLError) -> SQLType {
        guard ["ARRAY", "MAP", "STRUCT"].contains(next.keyword) else { return try simpleType() }
        guard level < SQLType.mostLevels else {
            throw SQLError("a type may have at most \(SQLType.mostLevels) levels", at: next.place)
        }
        if take("STRUCT", "<>") || take("STRUCT", "<", ">") { return .structure([]) }
        let keyword = advance().keyword
        try expect("<")
        if keyword == "STRUCT" { return .structure(try members(level: level + 1)) }
        if keyword == "MAP" {
            let place = next.place
            guard try type(level: level + 1) == .string else { throw .mapKeys(at: place) }
            try expect(",")
        }
        let inner = try type(level: level + 1)
        try expect(">")
        return keyword == "MAP" ? .map(inner) : .array(inner)
    }

    private mutating func members(level: Int) throws(SQLError) -> [SQLField] {
        var (fields, taken) = ([SQLField](), Set<ExactString>())
        repeat {
            let place = next.place
            let name = try name("the name of a member", mayBeReserved: true).declared
            guard taken.insert(name.exact).inserted else { throw .repeatedMember(name, at: place) }
            fields.append(SQLField(name, try type(level: level)))
        } while take(",")
        try expect(">")
        return fields
    }

    private mutating func simpleType() throws(SQLError) -> SQLType {
        let name = next
        if take("VARCHAR", "(", "STRING", ")") { return .string }
        if take("JSON") || take("JSONB") { return .string }
        switch namedCoercion() {
        case .type(let type): return type
        case .instant: return .timestamp
        case .smallInteger: return .int
        case nil: break
        default: throw .unsupported("a column of type \(name.keyword)", at: name.place)
        }
        guard take("DECIMAL") || take("NUMERIC") else {
            guard let type = Self.types[name.keyword] else {
                throw expected(
                    "BOOLEAN, INT, BIGINT, DOUBLE, DECIMAL(p, s), STRING, BYTES, DATE, TIME, "
                        + "TIMESTAMP, ARRAY, MAP or STRUCT",
                    among: Self.types.keys.sorted() + ["DECIMAL", "ARRAY", "MAP", "STRUCT"])
            }
            advance()
            return type
        }
        guard take("(") else { throw expected("a precision and a scale, as in DECIMAL(10, 2),") }
        return try decimal(needsScale: name.keyword == "DECIMAL", at: name.place)
    }

    /// After the opening parenthesis.
    private mutating func decimal(needsScale: Bool, at place: TextPlace) throws(SQLError) -> SQLType
    {
        let precision = try wholeNumber("a precision")
        var scale: Int64 = 0
        if needsScale || next.keyword != ")" {
            try expect(",")
            scale = try wholeNumber("a scale")
        }
        try expect(")")
        guard precision <= SQLDecimal.mostDigits else {
            throw .unsupported("a DECIMAL of more than 38 digits", at: place)
        }
        guard precision > 0, scale <= precision else {
            throw SQLError(
                "the precision is from 1 to 38, and the scale is at most that", at: place)
        }
        return .decimal(precision: Int(precision), scale: Int(scale))
    }
}

extension SQLError {
    static func mapKeys(at place: TextPlace) -> SQLError {
        .unsupported("a MAP whose keys are not of type STRING", at: place)
    }

    static func repeatedMember(_ name: String, at place: TextPlace) -> SQLError {
        SQLError("two members are called \(name); rename one", at: place)
    }
}

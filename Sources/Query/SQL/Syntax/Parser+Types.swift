internal import ApusPrimitives

extension Parser {
    static let types: [String: SQLType] = [
        "BOOLEAN": .boolean, "INT": .int, "INTEGER": .int, "BIGINT": .bigint, "DOUBLE": .double,
        "STRING": .string, "VARCHAR": .string, "DATE": .date, "TIME": .time,
        "TIMESTAMP": .timestamp, "BYTES": .bytes,
    ]

    /// The expressions around a type count as levels, because they share the stack.
    mutating func type() throws(SQLError) -> SQLType { try type(level: depth) }

    private mutating func type(level: Int) throws(SQLError) -> SQLType {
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
        guard take("DECIMAL") else {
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
        let precision = try wholeNumber("a precision")
        try expect(",")
        let scale = try wholeNumber("a scale")
        try expect(")")
        guard precision <= SQLDecimal.mostDigits else {
            throw .unsupported("a DECIMAL of more than 38 digits", at: name.place)
        }
        guard precision > 0, scale <= precision else {
            throw SQLError(
                "the precision is from 1 to 38, and the scale is at most that", at: name.place)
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

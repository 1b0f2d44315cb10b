/// Lengths and positions count Unicode scalars, from 1.
extension Function {
    private typealias Scalars = [Unicode.Scalar]

    static let text: [String: Function] = [
        "UCASE": upperCase, "UPPER": upperCase, "LCASE": lowerCase, "LOWER": lowerCase,
        "LEN": length, "LENGTH": length, "TRIM": changing { $0.trimmed },
        "CONCAT": Function(1...Int.max, takesNulls: true) { values throws(Failure) in
            try joined(values[...], separator: "")
        },
        "CONCAT_WS": Function(2...Int.max, takesNulls: true) { values throws(Failure) in
            values[0].isNull ? .null : try joined(values.dropFirst(), separator: values[0].text())
        },
        "SUBSTRING": Function(2...3, substring), "REPLACE": Function(3...3, replace),
        "SPLIT": Function(2...2, split), "INSTR": Function(2...4, takesNulls: true, position),
        "MASK": Function(1...5, takesNulls: true, mask),
    ]

    private static let upperCase = changing { $0.uppercased() }
    private static let lowerCase = changing { $0.lowercased() }
    private static let length = Function(1...1) { values throws(Failure) in
        if case .bytes(let bytes) = values[0] { return .integer(Int64(bytes.count)) }
        return .integer(Int64(try values[0].text().unicodeScalars.count))
    }

    private static func changing(_ change: @escaping @Sendable (String) -> String) -> Function {
        Function(1...1) { values throws(Failure) in try .text(change(values[0].text())) }
    }

    private static func scalars(_ value: SQLValue) throws(Failure) -> Scalars {
        Array(try value.text().unicodeScalars)
    }

    private static func string(_ scalars: some Sequence<Unicode.Scalar>) -> SQLValue {
        .string(String(String.UnicodeScalarView(scalars)))
    }

    /// Leaves nulls out.
    static func joined(_ values: ArraySlice<SQLValue>, separator: String) throws(Failure)
        -> SQLValue
    {
        var (texts, bytes) = ([String](), 0)
        for value in values where !value.isNull {
            texts.append(value.description)
            bytes += texts[texts.count - 1].utf8.count + separator.utf8.count
            try SQLValue.requireRoom(forText: bytes)
        }
        return .string(texts.joined(separator: separator))
    }

    /// A negative position counts from the end.
    private static func substring(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let (text, position) = (try values[0].text().unicodeScalars, try values[1].whole())
        let rest =
            position < 0
            ? text.suffix(Int(clamping: position.magnitude)) : text.dropFirst(max(position - 1, 0))
        return string(values.count == 2 ? rest : rest.prefix(max(try values[2].whole(), 0)))
    }

    /// The pieces between the separators. An empty separator gives each scalar.
    private static func pieces(_ text: Scalars, _ separator: Scalars) throws(Failure) -> [Scalars
        .SubSequence]
    {
        try SQLValue.requireShortSearch(text.count, separator.count)
        guard text.count <= 1 << 21 else {
            throw Failure("the text has more than two million characters")
        }
        if separator.isEmpty { return text.indices.map { text[$0...$0] } }
        var (pieces, start, place) = ([Scalars.SubSequence](), 0, 0)
        while place + separator.count <= text.count {
            guard text[place...].starts(with: separator) else {
                place += 1
                continue
            }
            pieces.append(text[start..<place])
            place += separator.count
            start = place
        }
        return pieces + [text[start...]]
    }

    private static func split(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        .array(try pieces(scalars(values[0]), scalars(values[1])).map(string))
    }

    private static func replace(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let (text, old, new) = (
            try scalars(values[0]), try scalars(values[1]), try scalars(values[2])
        )
        if old.isEmpty { return values[0] }
        let pieces = try pieces(text, old)
        try SQLValue.requireRoom(
            forText: (pieces.count - 1) * values[2].text().utf8.count + text.count)
        return string(pieces.joined(separator: new))
    }

    /// 0 if it is not found. A negative start searches backwards from the end.
    private static func position(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        if values.contains(where: \.isNull) { return 0 }
        let (text, sought) = (try scalars(values[0]), try scalars(values[1]))
        let start = values.count > 2 ? try values[2].whole() : 1
        let occurrence = values.count > 3 ? try values[3].whole() : 1
        guard start != 0, occurrence > 0 else { return 0 }
        try SQLValue.requireShortSearch(text.count, sought.count)
        let places = (0...text.count).filter { text[$0...].starts(with: sought) }
        let candidates =
            start > 0
            ? places.filter { $0 >= start - 1 }
            : places.reversed().filter { $0 + sought.count <= text.count + start + 1 }
        return .integer(candidates.dropFirst(occurrence - 1).first.map { Int64($0 + 1) } ?? 0)
    }

    /// The further arguments replace upper case, lower case, digits and the rest. A null one keeps those.
    private static func mask(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        if values[0].isNull { return .null }
        var masks: [Unicode.Scalar?] = ["X", "x", "n", "-"]
        for (index, value) in values.dropFirst().enumerated() {
            let given = value.isNull ? [] : try scalars(value)
            guard value.isNull || given.count == 1 else { throw .expected("one character", value) }
            masks[index] = given.first
        }
        return string(
            try scalars(values[0]).map { scalar in
                switch scalar.properties.generalCategory {
                case .uppercaseLetter: masks[0] ?? scalar
                case .lowercaseLetter: masks[1] ?? scalar
                case .decimalNumber: masks[2] ?? scalar
                default: masks[3] ?? scalar
                }
            })
    }
}

/// Lengths and positions count Unicode scalars, from 1.
extension Function {
    private typealias Scalars = [Unicode.Scalar]

    static let text: [String: Function] = [
        "UCASE": upperCase, "UPPER": upperCase, "LCASE": lowerCase, "LOWER": lowerCase,
        "LEN": length, "LENGTH": length, "CHAR_LENGTH": length, "TRIM": changing { $0.trimmed },
        "CONCAT": Function(1...Int.max, .ofText { ([$0], $0) }, takesNulls: true) {
            values throws(Failure) in
            try joined(values[...], separator: "")
        }.orBytes,
        "||": Function(1...Int.max, .ofText { ([$0], $0) }, concatenated).orBytes,
        "CONCAT_WS": Function(2...Int.max, .ofText { ([$0], $0) }, takesNulls: true) {
            values throws(Failure) in
            values[0].isNull ? .null : try joined(values.dropFirst(), separator: values[0].text())
        }.orBytes,
        "SUBSTRING": ruled(2...3, .ofText { ([$0, .int], $0) }) { values, rules throws(Failure) in
            try rules.isStrict ? substr(values) : substring(values)
        }.orBytes,
        "REPLACE": Function(3...3, .of(.string, gives: .string), replace).whenTyped {
            values, _, usual throws(Failure) in
            guard values[1] == "" else { return try usual(values) }
            // Java finds the empty string at both ends and between all characters.
            let characters: [SQLValue] = try [""] + split(values).elements() + [""]
            return try joined(characters[...], separator: values[2].text())
        },
        "SPLIT": Function(2...2, .ofText { ([$0], .array($0)) }, split).whenTyped {
            values, _, usual throws(Failure) in
            values[0] == "" ? .array([""]) : try usual(values)
        }.orBytes,
        "INSTR": Function(
            2...4, .of(.string, .string, .int, gives: .int), takesNulls: true, position),
        "MASK": Function(1...5, .of(.string, gives: .string), takesNulls: true, mask),
        "LPAD": padding(atStart: true), "RPAD": padding(atStart: false),
        "INITCAP": ruled(1...1, .of(.string, gives: .string)) { values, rules throws(Failure) in
            try .text(capitalized(values[0].text(), afterSpacesOnly: !rules.isStrict))
        },
    ]

    /// Lets a function of strings take declared bytes, each of which it sees as one scalar.
    private var orBytes: Function {
        whenTyped { values, type, usual throws(Failure) in
            guard type == .bytes || type == .array(.bytes) else { return try usual(values) }
            func bytes(_ text: SQLValue) -> SQLValue {
                text.string.map { .bytes($0.unicodeScalars.map { UInt8(clamping: $0.value) }) }
                    ?? .null
            }
            let texts = values.map { value in
                guard case .bytes(let bytes) = value else { return value }
                return Self.string(bytes.lazy.map { Unicode.Scalar($0) })
            }
            return try type == .bytes ? bytes(usual(texts)) : usual(texts).mapParts(bytes)
        }
    }

    private static let upperCase = changing { $0.uppercased() }
    private static let lowerCase = changing { $0.lowercased() }
    private static let length = Function(1...1, .ofText { ([$0], .int) }) {
        values throws(Failure) in
        if case .bytes(let bytes) = values[0] { return .integer(Int64(bytes.count)) }
        return .integer(Int64(try values[0].text().unicodeScalars.count))
    }

    private static func changing(_ change: @escaping @Sendable (String) -> String) -> Function {
        Function(1...1, .of(.string, gives: .string)) { values throws(Failure) in
            try .text(change(values[0].text()))
        }
    }

    private static func scalars(_ value: SQLValue) throws(Failure) -> Scalars {
        Array(try value.text().unicodeScalars)
    }

    static func string(_ scalars: some Sequence<Unicode.Scalar>) -> SQLValue {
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

    /// A text that is too long is cut.
    private static func padding(atStart: Bool) -> Function {
        Function(3...3, .ofText { ([$0, .int, $0], $0) }) { values throws(Failure) in
            let (length, filler) = (try values[1].whole(), try values[2].text())
            guard length >= 0, !filler.isEmpty else { return .null }
            try SQLValue.requireRoom(forText: length)
            let kept = String(try values[0].text().unicodeScalars.prefix(length))
            let (times, rest) = (length - kept.unicodeScalars.count).quotientAndRemainder(
                dividingBy: filler.unicodeScalars.count)
            let last = String(filler.unicodeScalars.prefix(rest))
            try SQLValue.requireRoom(
                forText: kept.utf8.count + times * filler.utf8.count + last.utf8.count)
            let added = repeated(filler, times) + last
            return .string(atStart ? added + kept : kept + added)
        }.orBytes
    }

    /// By doubling, because `String(repeating:count:)` appends each copy by itself.
    static func repeated(_ text: String, _ count: Int) -> String {
        if count < 16 { return String(repeating: text, count: count) }
        let half = repeated(text, count / 2)
        return half + half + (count.isMultiple(of: 2) ? "" : text)
    }

    /// PostgreSQL's `||`. None of the values is null.
    private static func concatenated(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let isNested = { (value: SQLValue) in ["ARRAY", "STRUCT"].contains(value.typeName) }
        guard let nested = values.first(where: isNested) else {
            return try joined(values.map { .string($0.plainText) }[...], separator: "")
        }
        guard case let arrays = values.compactMap({ try? $0.elements() }),
            arrays.count == values.count
        else {
            throw Failure(
                "|| takes either texts or arrays, and has \(nested.sample); use ARRAY_APPEND, or CONCAT for text"
            )
        }
        return .array(Array(arrays.joined()))
    }

    /// - Parameter afterSpacesOnly: as ksqlDB does it, which also drops the spaces before the first word.
    private static func capitalized(_ text: String, afterSpacesOnly: Bool) -> String {
        func endsWord(_ scalar: Unicode.Scalar) -> Bool {
            afterSpacesOnly
                ? scalar == " " || (9...13).contains(scalar.value)
                : !scalar.properties.isAlphabetic && scalar.properties.numericType == nil
        }
        var (result, beginsWord) = ("", true)
        for scalar in text.lowercased().unicodeScalars.drop(while: {
            afterSpacesOnly && endsWord($0)
        }) {
            result += beginsWord ? scalar.properties.uppercaseMapping : String(scalar)
            beginsWord = endsWord(scalar)
        }
        return result
    }

    /// A negative position counts from the end.
    private static func substring(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let (text, position) = (try values[0].text().unicodeScalars, try values[1].whole())
        let rest =
            position < 0
            ? text.suffix(Int(clamping: position.magnitude)) : text.dropFirst(max(position - 1, 0))
        return .string(
            String(values.count == 2 ? rest : rest.prefix(max(try values[2].whole(), 0))))
    }

    /// The UTF-8 of the pieces between the separators. An empty separator gives each scalar.
    private static func pieces(_ whole: String, _ separator: String) throws(Failure) -> [ArraySlice<
        UInt8
    >] {
        guard whole.unicodeScalars.count <= 1 << 21 else {
            throw Failure("the text has more than two million characters")
        }
        if separator.isEmpty { return whole.unicodeScalars.map { ArraySlice($0.utf8) } }
        let (text, separator) = (Array(whole.utf8), Array(separator.utf8))
        var (pieces, start, place) = ([ArraySlice<UInt8>](), 0, 0)
        while place + separator.count <= text.count {
            guard text[place...].starts(with: separator) else {
                place += 1
                continue
            }
            pieces.append(text[start..<place])
            place += separator.count
            start = place
        }
        pieces.append(text[start...])
        return pieces
    }

    static func split(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        .array(
            try pieces(values[0].text(), values[1].text()).map {
                .string(String(decoding: $0, as: UTF8.self))
            })
    }

    private static func replace(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        let (text, old, new) = try (
            values[0].text(), values[1].text(), Array(values[2].text().utf8)
        )
        if old.isEmpty { return values[0] }
        let pieces = try pieces(text, old)
        try SQLValue.requireRoom(forText: (pieces.count - 1) * new.count + text.utf8.count)
        var result = Array(pieces[0])
        for piece in pieces.dropFirst() {
            result += new
            result += piece
        }
        return .string(String(decoding: result, as: UTF8.self))
    }

    /// 0 if it is not found. A negative start searches backwards from the end.
    static func position(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        if values.contains(where: \.isNull) { return 0 }
        let (text, sought) = (try scalars(values[0]), try scalars(values[1]))
        let start = values.count > 2 ? try values[2].whole() : 1
        let occurrence = values.count > 3 ? try values[3].whole() : 1
        guard start != 0, occurrence > 0 else { return 0 }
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

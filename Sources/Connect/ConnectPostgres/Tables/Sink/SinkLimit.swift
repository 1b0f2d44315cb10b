internal import ApusConnectData
internal import ApusPrimitives

/// What a column would round, cut or respell without an error.
enum SinkLimit {
    case scale(Int)
    /// - Parameter isWidened: whether the column may get a wider type later. That cast must keep its values too.
    case floating(isSingle: Bool, isWidened: Bool)
    case time(digits: Int, hasDate: Bool, hasClock: Bool, hasZone: Bool)
    case interval(digits: Int)
    case characters(Int, isPadded: Bool)
    case bytes(ClosedRange<Int>)
    /// The source has text, which a column of this kind may read as something else, such as `007` or `today`.
    case spelling(SinkColumn.Kind)

    /// There are none if the column takes each value of the schema as it is, or refuses it.
    static func all(
        for schema: ConnectSchema?, in column: SinkColumn, isCaptured: Bool, isWidened: Bool
    ) -> [SinkLimit] {
        let isText = isCaptured && schema?.kind == .string && SinkType(schema) == .plain
        let spelling: [SinkLimit] = isText && column.kind != .other ? [.spelling(column.kind)] : []
        return SinkLimit(schema, into: column, isWidened: isWidened).map { spelling + [$0] }
            ?? spelling
    }

    private init?(_ schema: ConnectSchema?, into column: SinkColumn, isWidened: Bool) {
        let type = SinkType(schema)
        let kind = type == .plain ? schema?.kind : nil
        switch column.typeName {
        case "numeric", "money":
            let needed = schema?.scale ?? (kind?.range == nil ? .max : 0)
            guard let scale = column.scale, scale < needed else { return nil }
            self = .scale(scale)
        case "float4":
            if [.int8, .int16, .float].contains(kind) { return nil }
            self = .floating(isSingle: true, isWidened: isWidened)
        case "float8":
            if [.int8, .int16, .int32, .float, .double].contains(kind) { return nil }
            self = .floating(isSingle: false, isWidened: isWidened)
        case "date", "time", "timetz", "timestamp", "timestamptz":
            guard let limit = Self.time(type, into: column) else { return nil }
            self = limit
        case "interval": self = .interval(digits: column.secondDigits)
        case "varchar" where column.modifier >= 4, "bpchar" where column.modifier >= 4:
            self = .characters(column.modifier - 4, isPadded: column.typeName == "bpchar")
        case "name": self = .bytes(0...TableName.mostBytes)
        case "char": self = .bytes(0...1)
        case "bit" where column.modifier > 0: self = .bytes(column.modifier...column.modifier)
        case "varbit" where column.modifier > 0: self = .bytes(0...column.modifier)
        default: return nil
        }
    }

    private static func time(_ type: SinkType, into column: SinkColumn) -> SinkLimit? {
        let name = column.typeName
        let hasDate = name == "date" || name.hasPrefix("timestamp")
        let hasClock = name != "date"
        let digits = column.secondDigits
        switch type {
        case .date: return nil
        case .timestamp(let unit) where hasDate && hasClock && "\(unit)".count - 1 <= digits:
            return nil
        case .time(let unit) where "\(unit)".count - 1 <= digits: return nil
        default:
            return .time(
                digits: digits, hasDate: hasDate, hasClock: hasClock,
                hasZone: !hasClock || name.hasSuffix("tz"))
        }
    }

    /// It also admits text that the server will refuse.
    func admits(_ value: ConnectValue, as text: String) -> Bool {
        switch self {
        case .scale(let scale):
            guard let number = Self.number(text), number.scale > scale else { return true }
            return number.rescaled(to: scale) != nil
        case .floating(let isSingle, let isWidened):
            if case .double(let number) = value {
                if !isSingle || number.isNaN || Double(Float(number)) == number { return true }
                if isWidened { return false }
            }
            return Self.floatingKeeps(text, isSingle: isSingle, isWidened: isWidened)
        case .time(let digits, let hasDate, let hasClock, let hasZone):
            let bytes = text.utf8
            guard let colon = bytes.firstIndex(of: UInt8(ascii: ":")) else { return true }
            let start = bytes[..<colon].lastIndex { !Self.isDigit($0) }.map(bytes.index(after:))
            let clock = bytes[(start ?? bytes.startIndex)...].prefix {
                Self.isDigit($0) || ":.".utf8.contains($0)
            }
            let zone = bytes[clock.endIndex...].drop { $0 == 0x20 }
            let hasOffset =
                zone.first.map { "+-".utf8.contains($0) } == true
                && zone.contains(where: Self.isNonzeroDigit)
            return (hasDate || !bytes[..<clock.startIndex].contains(where: Self.isDigit))
                && (hasClock || !clock.contains(where: Self.isNonzeroDigit))
                && (hasZone || !hasOffset) && Self.fraction(of: clock, fits: digits)
        case .interval(let digits):
            guard let micros = value.integer else {
                return Self.fraction(of: text.utf8[...], fits: digits)
            }
            return micros % (digits..<6).reduce(Int64(1)) { unit, _ in unit * 10 } == 0
        case .characters(let most, let isPadded):
            return text.utf8.count <= most
                || text.unicodeScalars.dropFirst(most).allSatisfy { isPadded && $0 == " " }
        case .bytes(let counts): return counts.contains(text.utf8.count)
        case .spelling(.integer): return Int64(text).map { String($0) } == text
        case .spelling(.boolean): return text == "true" || text == "false"
        case .spelling(.uuid): return text.utf8.count == 36 && text == TableName.folded(text)
        case .spelling(.number):
            // Only the names of NaN and the infinities are not decimals.
            return Self.number(text).map { $0.description == text } ?? true
        case .spelling(.time), .spelling(.localTimestamp):
            return text.utf8.contains { "-:P".utf8.contains($0) } || text == "infinity"
        case .spelling(.lexemes): return text.isEmpty || text.hasPrefix("'")
        case .spelling(let kind): return kind != .bytes && kind != .point
        }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 }
    private static func isNonzeroDigit(_ byte: UInt8) -> Bool { byte &- 0x31 < 9 }

    private static func number(_ text: String) -> BigDecimal? {
        BigDecimal(text.utf8.filter { $0 > 0x20 })
    }

    private static func fraction(of text: Substring.UTF8View, fits digits: Int) -> Bool {
        !text.drop { $0 != UInt8(ascii: ".") }.dropFirst().prefix(while: isDigit).dropFirst(digits)
            .contains(where: isNonzeroDigit)
    }

    /// Whether the column shows the same number again.
    private static func floatingKeeps(_ text: String, isSingle: Bool, isWidened: Bool) -> Bool {
        guard let given = number(text) else { return true }
        let shown = isSingle ? "\(Float(given.description) ?? .nan)" : "\(given.double)"
        guard let kept = number(shown) else { return false }
        let scale = max(given.scale, kept.scale)
        guard given.rescaled(to: scale) == kept.rescaled(to: scale) else { return false }
        // PostgreSQL's cast to numeric keeps 6 or 15 digits.
        return !isWidened
            || !given.description.utf8.filter(isDigit).drop { $0 == 0x30 }
                .dropFirst(isSingle ? 6 : 15).contains(where: isNonzeroDigit)
    }
}

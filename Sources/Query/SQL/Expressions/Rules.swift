internal import ApusPrimitives

/// How one statement compares and divides values.
///
/// `=`, `IN`, joins, groups, `DISTINCT`, set operations and sorting all ask here, so they agree on what is equal.
struct Rules: Sendable {
    private static let startOfYear10000: Int64 = 253_402_300_800_000
    /// As seconds, these are the years 2001 to 2096. As milliseconds, they are the first weeks of 1970.
    private static let likelySeconds: Range<Int64> = 1_000_000_000..<4_000_000_000

    /// Whether it is in PostgreSQL's dialect.
    let isStrict: Bool
    /// Whether it also reads topics without a declaration. JSON has no type for times, and may write 5.0 as 5. So text in
    /// ISO 8601 counts as a time, and a number's type does not decide how it is divided or rounded.
    let isUntyped: Bool

    init(_ dialect: SQLDialect, readsTopics: Bool = false) {
        isStrict = dialect == .postgres
        isUntyped = isStrict && readsTopics
    }

    // MARK: Comparing

    /// Values that `=` takes for equal have equal keys, if `canHash` holds for them.
    @inline(__always) func key(_ value: SQLValue) -> SQLValue {
        switch value {
        case .string(let text) where isUntyped: Instant(text: text)?.value ?? value
        case .date: (try? value.exactTimestamp()) ?? value
        default: value
        }
    }

    /// Whether the keys of the two tell if they are equal.
    @inline(__always) func canHash(_ left: SQLValue, with right: SQLValue) -> Bool {
        left.family == right.family || left.isNull || right.isNull
            || key(left).family == key(right).family
    }

    /// Below, at or above 0. It orders all values, and null comes last.
    func order(_ left: SQLValue, _ right: SQLValue) -> Int {
        guard left.family != 1 else { return left.order(right) }
        let (first, second) = (key(left), key(right))
        // A time among other text takes the place of its text in UTC.
        if left.string != nil, right.string != nil, first.family != second.family {
            return SQLValue.string(first.description).order(.string(second.description))
        }
        return first.order(second)
    }

    /// As `order`, for values that can be compared. Neither is null.
    func compare(_ left: SQLValue, _ right: SQLValue) throws(Failure) -> Int {
        switch (left, right) {
        case (.string, .string) where isUntyped: return order(left, right)
        case (.integer, .timestamp): try requireMilliseconds(left)
        case (.timestamp, .integer): try requireMilliseconds(right)
        default: break
        }
        return try left.compare(right)
    }

    /// nil if either is null.
    func holds(_ left: SQLValue, _ comparison: Expression.Comparison, _ right: SQLValue)
        throws(Failure) -> Bool?
    {
        left.isNull || right.isNull ? nil : comparison.holds(for: try compare(left, right))
    }

    // MARK: Numbers as times

    /// Throws if a number that is taken for milliseconds since 1970 is more likely in another unit.
    func requireMilliseconds(_ value: SQLValue) throws(Failure) {
        guard isStrict, case .integer(let number) = value else { return }
        if number >= Self.startOfYear10000 {
            throw Failure(
                "as milliseconds, \(number) is after the year 9999; for microseconds write DIV(…, 1000)"
            )
        }
        guard Self.likelySeconds.contains(number) else { return }
        throw Failure(
            "as milliseconds, \(number) is in early 1970; write TO_TIMESTAMP(…) for seconds, "
                + "or TO_TIMESTAMP(… / 1e3) if it is milliseconds")
    }

    /// Throws if the argument of TO_TIMESTAMP is more likely in another unit.
    func requireSeconds(_ value: SQLValue) throws(Failure) {
        guard isStrict, value.double ?? 0 >= Double(Self.startOfYear10000 / 1000) else { return }
        throw Failure(
            "as seconds, \(value) is after the year 9999; for milliseconds write FROM_UNIXTIME(…)")
    }

    // MARK: Arithmetic

    func apply(_ sign: Expression.Arithmetic, _ left: SQLValue, _ right: SQLValue) throws(Failure)
        -> SQLValue
    {
        if isUntyped, case .string(let text) = left, case .integer = right, text.utf8.count == 10,
            let days = Instant(text: text)?.days
        {
            return try sign.apply(.date(days), right)
        }
        guard isStrict, sign == .divide || sign == .remainder, let dividend = left.double,
            let divisor = right.double
        else { return try sign.apply(left, right) }
        guard divisor != 0 else { throw .divisionByZero }
        let result = try sign.apply(left, right)
        guard sign == .divide, (try? Expression.Arithmetic.multiply.apply(result, right)) != left
        else { return result }
        // PostgreSQL keeps 16 digits of a quotient, as a double does.
        switch result {
        case .integer where isUntyped: return .double(dividend / divisor)
        case .decimal(let number) where number.hasAtMost(digits: 15):
            return .double(dividend / divisor)
        default: return result
        }
    }
}

/// Notices keys whose types cannot be compared, which a hash or a sort would keep apart without a word.
struct KeyTypes {
    private let rules: Rules
    /// For each part of the key, its first value that is not null.
    private var examples: [SQLValue] = []

    init(_ rules: Rules) { self.rules = rules }

    /// As `check`. It also remembers the key's types.
    mutating func add(_ key: [SQLValue]) -> Mismatch? {
        examples += repeatElement(.null, count: max(key.count - examples.count, 0))
        for index in key.indices where examples[index].isNull { examples[index] = key[index] }
        return check(key)
    }

    /// The first part that cannot be compared with those that have been added.
    func check(_ key: [SQLValue]) -> Mismatch? {
        for index in 0..<min(key.count, examples.count)
        where !rules.canHash(key[index], with: examples[index]) {
            return Mismatch(index: index, value: key[index], example: examples[index])
        }
        return nil
    }

    struct Mismatch {
        let index: Int
        let value: SQLValue
        let example: SQLValue

        var failure: Failure { .incomparable(value, example) }
    }
}

extension Failure {
    static var divisionByZero: Failure { Failure("division by zero; divide by NULLIF(…, 0)") }

    static func incomparable(_ left: SQLValue, _ right: SQLValue) -> Failure {
        Failure("\(left.sample) cannot be compared with \(right.sample); use CAST")
    }
}

internal import ApusPrimitives
internal import ApusTime

/// A documented rule that has given another value than PostgreSQL would. The value stays, and a warning counts it.
///
/// This file has the condition of each. An expression that reads no column causes none. Those about null are in
/// `Compiler+Verdicts.swift`, and `Compiler+Surprises.swift` says which nodes are checked.
enum Surprise: Hashable {
    case timeAsText, nullMadeTrue, nullMadeFalse, truncatedQuotient, roundedQuotient, truncatedCast
    case farTime, earlyTime, offsetApplied, negativeHalf, nullJoined, emptySum, backslash
    case numberAsSpan, memberForPresent, timeSortedAsText, nullsLast, infiniteQuotient,
        timeBesideDate, evenHalf
    case nearHalf, positionBeforeStart, wordStart, dayOfYear, nestedJoined, testAsAlias

    private static let startOfYear10000: Int64 = 253_402_300_800_000
    /// As seconds, these are the years 2001 to 2096. As milliseconds, they are the first weeks of 1970.
    private static let likelySeconds: Range<Int64> = 1_000_000_000..<4_000_000_000

    // MARK: Conditions

    /// - Parameter holds: what the comparison has given.
    static func inComparing(
        _ left: SQLValue, _ comparison: Expression.Comparison, _ right: SQLValue, holds: Bool
    ) -> Surprise? {
        switch (left, right) {
        case (.string(let first), .string(let second)):
            guard CivilTime.beginsWithDate(first), CivilTime.beginsWithDate(second) else {
                return nil
            }
            // Without offsets, different dates sort as text just as they do as times.
            let isSameDay = first.utf8.prefix(10).elementsEqual(second.utf8.prefix(10))
            guard isSameDay || hasOffset(first) || hasOffset(second),
                let one = CivilTime.parse(first), let other = CivilTime.parse(second)
            else { return nil }
            return (try? comparison.holds(.integer(one), .integer(other))) == holds
                ? nil : .timeAsText
        case (.date, .string(let text)), (.string(let text), .date):
            guard text.utf8.count > 10,
                let day = try? SQLType.date.cast(.string(String(text.prefix(10))))
            else { return nil }
            let asDates = try? comparison.holds(
                left.string == nil ? left : day, right.string == nil ? right : day)
            return asDates == holds ? nil : .timeBesideDate
        case (.integer, .timestamp): return inReadingTime(left)
        case (.timestamp, .integer): return inReadingTime(right)
        default: return nil
        }
    }

    /// Whether both are times as text, and the one that sorts first is the later time.
    static func areOutOfTimeOrder(_ left: SQLValue, _ right: SQLValue) -> Bool {
        guard case .string(let first) = left, case .string(let second) = right,
            CivilTime.beginsWithDate(first), CivilTime.beginsWithDate(second)
        else { return false }
        let isAlike =
            first.utf8.count == second.utf8.count && first.utf8.last == 0x5a
            && second.utf8.last == 0x5a
            && first.utf8.dropFirst(10).first == second.utf8.dropFirst(10).first
        if isAlike { return false }
        return inComparing(left, left.order(right) < 0 ? .atMost : .atLeast, right, holds: true)
            != nil
    }

    private static func hasOffset(_ time: String) -> Bool {
        time.utf8.dropFirst(10).prefix(54).contains { $0 == 0x2b || $0 == 0x2d }
    }

    static func inDividing(_ left: SQLValue, by right: SQLValue, gives result: SQLValue)
        -> Surprise?
    {
        switch (left, right, result) {
        case (.integer(let left), .integer(let right), .integer(let quotient)):
            quotient &* right == left ? nil : .truncatedQuotient
        case (_, _, .decimal):
            (try? Expression.Arithmetic.multiply.apply(result, right)) == left
                ? nil : .roundedQuotient
        default: nil
        }
    }

    /// For a value that is taken for an instant.
    static func inReadingTime(_ value: SQLValue) -> Surprise? {
        guard case .integer(let number) = value else { return nil }
        return number >= startOfYear10000
            ? .farTime : likelySeconds.contains(number) ? .earlyTime : nil
    }

    /// For a difference of which a field is taken.
    static func inReadingSpan(_ value: SQLValue) -> Surprise? {
        value.double == nil ? nil : .numberAsSpan
    }

    /// For the argument of TO_TIMESTAMP.
    static func inReadingSeconds(_ value: SQLValue) -> Surprise? {
        value.double ?? 0 >= Double(startOfYear10000 / 1000) ? .farTime : nil
    }

    /// For `::timestamp`, `::date` and `::time`, with which PostgreSQL ignores an offset.
    static func inReadingLocalTime(_ value: SQLValue) -> Surprise? {
        guard let text = value.string, hasOffset(text) else { return inReadingTime(value) }
        return ["+00", "+0000", "+00:00"].contains(where: text.hasSuffix) ? nil : .offsetApplied
    }

    static func inCastingToInteger(_ value: SQLValue) -> Surprise? {
        guard let number = value.double, value.integer == nil else { return nil }
        return value.nearestWhole.double == number.rounded(.towardZero) ? nil : .truncatedCast
    }

    /// For an operand of `||`.
    static func inJoining(_ value: SQLValue) -> Surprise? {
        switch value {
        case .null: .nullJoined
        case .array: .nestedJoined
        case .object: Interval(value) == nil ? .nestedJoined : nil
        default: nil
        }
    }

    /// For `::int`. A JSON number is a double here, and would be a NUMERIC in PostgreSQL.
    static func inRoundingToEven(_ value: SQLValue) -> Surprise? {
        guard case .double(let number) = value, number.isFinite else { return nil }
        return number.rounded(.toNearestOrEven) == number.rounded() ? nil : .evenHalf
    }

    /// For a member with a name such as `current_date`.
    static func inReadingPresent(_ value: SQLValue) -> Surprise? {
        value.isNull ? nil : .memberForPresent
    }

    static func inRounding(_ values: [SQLValue], by round: Function.Body) -> Surprise? {
        guard values[0].double ?? 0 < 0,
            let mirrored = try? round([values[0].negated()] + values.dropFirst()).negated()
        else { return nil }
        return (try? round(values)) == mirrored ? nil : .negativeHalf
    }

    // MARK: Sentences

    /// - Parameter example: the first value, such as "the STRING 'a'".
    func sentence(count: Int, example: String) -> String {
        let times = count == 1 ? "once" : "\(count) times"
        return switch self {
        case .timeAsText:
            "times were compared as text, which gave another answer \(times), first for \(example); "
                + "write TIMESTAMP '…', or ::timestamptz after one side"
        case .nullMadeTrue:
            "NOT of a comparison with a null or a missing member was true \(times); "
                + "add AND … IS NOT NULL to leave those out, or OR … IS NULL to keep them"
        case .nullMadeFalse:
            "a condition on a null or a missing member gave true or false \(times), and not null; "
                + "test for the null with CASE, or write (…) IS TRUE"
        case .truncatedQuotient:
            "a division of two integers dropped its remainder \(times), first for \(example); "
                + "cast one of them to DOUBLE, or write DIV(a, b) if that is meant"
        case .roundedQuotient:
            "a quotient of decimals was rounded \(times), to as few as six places; "
                + "cast one side to DOUBLE, or put ROUND around it"
        case .truncatedCast:
            "CAST dropped a fraction that would round up \(times), first for \(example); "
                + "::bigint rounds, and TRUNC says that this is meant"
        case .farTime:
            "a number gave a time after the year 9999 \(times), first \(example); divide microseconds "
                + "by 1000, because a time is milliseconds, or seconds for TO_TIMESTAMP"
        case .earlyTime:
            "a number gave a time in early 1970 \(times), first \(example); "
                + "it is read as milliseconds, so use TO_TIMESTAMP for seconds"
        case .numberAsSpan:
            "a difference was a number and not an interval \(times), first \(example), and was read as milliseconds; "
                + "two dates give days, so cast both sides to TIMESTAMP"
        case .offsetApplied:
            "a time with an offset was converted to UTC \(times), first \(example); "
                + "write ::timestamptz if that is meant, or cut the offset off with LEFT"
        case .negativeHalf:
            "ROUND took a negative half upwards \(times), first for \(example); "
                + "a cast to DECIMAL(precision, scale) takes it away from zero"
        case .nullJoined:
            "|| left a null out \(times), and did not give null; write CONCAT if that is meant"
        case .emptySum:
            "SUM of no values gave 0 \(times), and not null; write COALESCE(SUM(…), 0) if that is meant"
        case .backslash:
            "LIKE took a backslash for itself, which gave another answer \(times); add ESCAPE '\\'"
        case .timeSortedAsText:
            "times were ordered as text, which gave another order \(times), first for \(example); "
                + "write ::timestamptz after them"
        case .nullsLast:
            "DESC put a null last \(times), and not first; write NULLS LAST or NULLS FIRST"
        case .infiniteQuotient:
            "a division by zero gave Infinity or NaN \(times); divide by NULLIF(…, 0) to get null"
        case .timeBesideDate:
            "a date was compared as its midnight with text that has a time, which gave another answer "
                + "\(times); leave the time out, or write TIMESTAMP '…'"
        case .evenHalf:
            "a cast took the half of a DOUBLE to the even number \(times), first for \(example); "
                + "::numeric::int takes it away from zero, and ::float8::int says that this is meant"
        case .nearHalf:
            "ROUND had a DOUBLE that just missed a half \(times), first \(example); "
                + "write ::numeric after the numbers that it is computed from"
        case .positionBeforeStart:
            "SUBSTRING had a position below 1, which gave another text \(times); "
                + "positions count from 1, and RIGHT takes the end"
        case .wordStart:
            "INITCAP began words only after spaces, or dropped leading ones, \(times), first for \(example)"
        case .dayOfYear:
            "a pattern took D for the day of the year \(times); write dd for the day of the month and "
                + "EEE for the weekday, or use TO_CHAR and TO_DATE, which take PostgreSQL's patterns"
        case .nestedJoined:
            "|| joined an array or a struct as text \(times); use ARRAY_CAT or ARRAY_APPEND, "
                + "or write CONCAT if text is meant"
        case .testAsAlias:
            "ISNULL or NOTNULL was taken for the name of a column; write IS NULL or IS NOT NULL, "
                + "or choose another name"
        case .memberForPresent:
            "a member of this name was read \(times), and the present stands in where it is null; "
                + "write the member in backticks, or NOW() for the present"
        }
    }
}

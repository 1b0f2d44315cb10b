internal import ApusPrimitives

/// A span of time. Months and days are kept apart, because a month has no fixed length.
///
/// `SQLValue` has no case for it. Within a query it is a struct with one member, and in a result it is text.
struct Interval {
    /// No name in a statement can match it by accident.
    fileprivate static let memberName = "\0interval"
    private static let units: [(names: [String], months: Int64, days: Int64, time: Int64)] = [
        (["millisecond", "msec", "ms"], 0, 0, 1), (["second", "sec", "s"], 0, 0, 1000),
        (["minute", "min", "m"], 0, 0, 60_000), (["hour", "hr", "h"], 0, 0, 3_600_000),
        (["day", "d"], 0, 1, 0), (["week", "w"], 0, 7, 0), (["month", "mon"], 1, 0, 0),
        (["year", "yr", "y"], 12, 0, 0), (["decade"], 120, 0, 0),
    ]

    let months: Int64
    let days: Int64
    let milliseconds: Int64
    /// Beyond the milliseconds, so from 0 to below a million. Only a difference of times has any.
    let nanoseconds: Int64

    /// Throws if a part is longer than about a million years.
    init(months: Int64 = 0, days: Int64 = 0, milliseconds: Int64 = 0, nanoseconds: Int64 = 0)
        throws(Failure)
    {
        guard months.magnitude < 1 << 24, days.magnitude < 1 << 29, milliseconds.magnitude < 1 << 55
        else { throw .overflow }
        self.months = months
        self.days = days
        let (carried, rest) = nanoseconds.floorDivided(by: 1_000_000)
        self.milliseconds = milliseconds + carried
        self.nanoseconds = rest
    }

    /// nil unless the value is an interval.
    init?(_ value: SQLValue) {
        guard case .object(let members) = value, members.count == 1,
            members[0].name.exact == Self.memberName.exact,
            case .array(let parts) = members[0].value,
            case let numbers = parts.compactMap(\.integer), (3...4).contains(numbers.count)
        else { return nil }
        try? self.init(
            months: numbers[0], days: numbers[1], milliseconds: numbers[2],
            nanoseconds: numbers.count == 4 ? numbers[3] : 0)
    }

    var value: SQLValue {
        let parts = ([months, days, milliseconds] + (nanoseconds == 0 ? [] : [nanoseconds])).map(
            SQLValue.integer)
        return .object([SQLMember(Self.memberName, .array(parts))])
    }

    /// In milliseconds, with 30 days to a month. Intervals are compared by it.
    var length: Int64 { (months * 30 + days) * millisecondsInDay + milliseconds }

    func adding(_ other: Interval) throws(Failure) -> Interval {
        try Interval(
            months: months + other.months, days: days + other.days,
            milliseconds: milliseconds + other.milliseconds,
            nanoseconds: nanoseconds + other.nanoseconds)
    }

    /// A fraction of a month goes into the days, and a fraction of a day into the time.
    func scaled(_ scale: (Double) -> Double) throws(Failure) -> Interval {
        func whole(_ number: Double) throws(Failure) -> Int64 {
            guard let whole = Int64(exactly: number.rounded(.towardZero)) else { throw .overflow }
            return whole
        }
        let newMonths = scale(Double(months))
        let newDays = scale(Double(days)) + newMonths.truncatingRemainder(dividingBy: 1) * 30
        let spilt = newDays.truncatingRemainder(dividingBy: 1) * Double(millisecondsInDay)
        let time = scale(Double(milliseconds)) + spilt
        let finer =
            nanoseconds == 0 ? 0 : (time - time.rounded()) * 1e6 + scale(Double(nanoseconds))
        return try Interval(
            months: whole(newMonths), days: whole(newDays), milliseconds: whole(time.rounded()),
            nanoseconds: whole(finer.rounded()))
    }

    // MARK: Text

    /// Reads text such as `90 minutes`, `1.5h`, `1 day 02:30:00` or `2 weeks ago`. A number alone is seconds.
    init(parsing text: String) throws(Failure) {
        var mistake: Failure { .expected("an interval such as '1 day 2 hours'", .string(text)) }
        guard text.utf8.count <= 200 else { throw mistake }
        var rest = Substring(text.lowercased()).drop { $0 == " " }
        func take(while belongs: (Character) -> Bool) -> String {
            let taken = rest.prefix(while: belongs)
            rest = rest[taken.endIndex...].drop { $0 == " " }
            return String(taken)
        }
        var sum = try Interval()
        repeat {
            let amount = take { "+-.:0123456789".contains($0) }
            let unit = take(while: \.isLetter)
            guard let part = try Self.part(amount, unit) else { throw mistake }
            sum = try sum.adding(part)
        } while !rest.isEmpty && rest != "ago"
        self = rest.isEmpty ? sum : try sum.scaled { -$0 }
    }

    static func isUnit(_ word: String) -> Bool { (try? part("1", word.lowercased())) != nil }

    private static func part(_ amount: String, _ name: String) throws(Failure) -> Interval? {
        if name.isEmpty, amount.contains(":") {
            let fields = amount.split(separator: ":", omittingEmptySubsequences: false)
            let numbers = fields.compactMap { Double($0) }
            guard numbers.count == fields.count, numbers.count <= 3,
                numbers.dropFirst().allSatisfy({ $0 >= 0 && $0 < 60 })
            else { return nil }
            let seconds = zip(numbers, [3600.0, 60, 1]).reduce(0) { $0 + abs($1.0) * $1.1 }
            let sign: Int64 = amount.hasPrefix("-") ? -1 : 1
            return try Interval(milliseconds: sign * 1000).scaled { $0 * seconds }
        }
        let name = name.isEmpty ? "s" : name
        let unit = units.first { $0.names.contains { $0 == name || $0 + "s" == name } }
        guard let unit, let count = Double(amount) else { return nil }
        return try Interval(months: unit.months, days: unit.days, milliseconds: unit.time)
            .scaled { $0 * count }
    }

    /// As PostgreSQL writes it, such as `1 mon 2 days 03:04:05.5`.
    var text: String {
        var words: [String] = []
        var followsNegative = false
        for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")]
        where count != 0 {
            let sign = followsNegative && count > 0 ? "+" : ""
            words.append("\(sign)\(count) \(unit)\(count == 1 ? "" : "s")")
            followsNegative = count < 0
        }
        if milliseconds != 0 || words.isEmpty {
            let sign = milliseconds < 0 ? "-" : followsNegative ? "+" : ""
            let hours = abs(milliseconds) / 3_600_000
            let rest = SQLValue.time(abs(milliseconds) % 3_600_000).plainText.dropFirst(2)
            words.append("\(sign)\(hours < 10 ? "0" : "")\(hours)\(rest)")
        }
        return words.joined(separator: " ")
    }
}

extension SQLType {
    static let interval = SQLType.structure([SQLField(Interval.memberName, .array(.bigint))])

    var hasInterval: Bool {
        self == .interval || innerTypes?.contains(where: \.hasInterval) == true
    }

    /// The type of its values in a result.
    var shown: SQLType {
        switch self {
        case .interval: .string
        case .array(let element): .array(element.shown)
        case .map(let value): .map(value.shown)
        case .structure(let fields): .structure(fields.map { SQLField($0.name, $0.type.shown) })
        default: self
        }
    }
}

extension SQLValue {
    /// The same, with text in place of each interval, and whole milliseconds in each timestamp.
    var shown: SQLValue {
        switch self {
        case .array(let elements): .array(elements.map(\.shown))
        case .object(let members):
            Interval(self).map { .string($0.text) }
                ?? Instant(self).map { .timestamp($0.milliseconds) }
                ?? .object(members.map { SQLMember($0.name, $0.value.shown) })
        default: self
        }
    }

    /// What `::text` gives. It is `description` without needless zeros, and with a space after a date.
    var plainText: String {
        var text = description
        switch self {
        case .double: return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
        case _ where family == 5 || family == 6:
            while text.last == "0" { text.removeLast() }
            if text.last == "." { text.removeLast() }
            return String(text.map { $0 == "T" ? " " : $0 })
        default: return text
        }
    }
}

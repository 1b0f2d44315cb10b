internal import ApusPrimitives

/// What a pattern has read from a text. Fields that say the same thing have to agree.
struct TimeFields {
    /// Later years would overflow the milliseconds of a `TIMESTAMP`.
    private static let lastYear: Int64 = 999_999

    private var year: Int64?
    private var month: Int64?
    private var day: Int64?
    private var dayOfYear: Int64?
    /// 0 is Thursday.
    private var weekday: Int64?
    private var hour: Int64?
    /// From 1 to 24.
    private var clockHour: Int64?
    private var hourOfHalf: Int64?
    /// From 1 to 12.
    private var clockHourOfHalf: Int64?
    /// 0 is before noon.
    private var half: Int64?
    private var minute: Int64?
    private var second: Int64?
    private var millisecond: Int64?
    private var offset: Int64?

    /// Returns false if the field has another value already.
    mutating func set(_ letter: Unicode.Scalar, to value: Int64) -> Bool {
        func store(in field: inout Int64?) -> Bool {
            (exchange(&field, with: value) ?? value) == value
        }
        return switch letter {
        case "y", "u": store(in: &year)
        case "M", "L": store(in: &month)
        case "d": store(in: &day)
        case "D": store(in: &dayOfYear)
        case "E": store(in: &weekday)
        case "H": store(in: &hour)
        case "k": store(in: &clockHour)
        case "K": store(in: &hourOfHalf)
        case "h": store(in: &clockHourOfHalf)
        case "a": store(in: &half)
        case "m": store(in: &minute)
        case "s": store(in: &second)
        case "S": store(in: &millisecond)
        default: store(in: &offset)
        }
    }

    /// nil if there is no such time.
    func milliseconds(in zone: TimeZoneRules) -> Int64? {
        guard var days, let hourOfDay else { return nil }
        var time = CivilTime()
        time.hour = hourOfDay
        time.minute = minute ?? 0
        time.second = second ?? 0
        time.millisecond = millisecond ?? 0
        time.offset = offset
        if time.hour == 24, time.minute == 0, time.second == 0, time.millisecond == 0 {
            time.hour = 0
            if hasWholeDate { days += 1 }
        }
        (time.year, time.month, time.day) = UTCTime.date(days)
        return time.milliseconds(in: zone)
    }

    private var hasWholeDate: Bool {
        year != nil && (dayOfYear != nil || month != nil && day != nil)
    }

    /// Since 1970; nil if there is no such day.
    private var days: Int64? {
        let year = year ?? 1970
        guard abs(year) <= Self.lastYear, (1...12).contains(month ?? 1),
            (1...31).contains(day ?? 1),
            (1...366).contains(dayOfYear ?? 1)
        else { return nil }
        let days =
            dayOfYear.map { UTCTime.days(year, 1, 1) + $0 - 1 }
            ?? UTCTime.days(year, month ?? 1, day ?? 1)
        let date = UTCTime.date(days)
        guard date.year == year, date.month == month ?? date.month, date.day == day ?? date.day
        else { return nil }
        if hasWholeDate, let weekday, weekday != days.floorDivided(by: 7).remainder { return nil }
        return days
    }

    /// nil if an hour is out of range, or contradicts another field.
    private var hourOfDay: Int64? {
        guard clockHour ?? 0 <= 24, hourOfHalf ?? 0 < 12, clockHourOfHalf ?? 0 <= 12 else {
            return nil
        }
        let ofDay = [hour, clockHour.map { $0 % 24 }].compactMap(\.self)
        let ofHalf = [hourOfHalf, clockHourOfHalf.map { $0 % 12 }].compactMap(\.self)
        guard let first = ofDay.first ?? ofHalf.first else { return half == 1 ? 12 : 0 }
        guard ofDay.allSatisfy({ $0 == first }), ofHalf.allSatisfy({ $0 == first % 12 }) else {
            return nil
        }
        guard let half, !ofDay.isEmpty else { return first + 12 * (half ?? 0) }
        // Java refuses "01 PM" for `HH a`, but it can mean only one thing.
        if half == 1, (1..<12).contains(first) { return first + 12 }
        return first % 24 / 12 == half ? first : nil
    }
}

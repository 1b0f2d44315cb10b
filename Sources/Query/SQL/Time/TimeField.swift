internal import ApusPrimitives

/// A field of `EXTRACT`, or a unit of `DATE_TRUNC`. Times are in UTC, and weeks are those of ISO 8601.
enum TimeField: String, CaseIterable {
    case microsecond, millisecond, second, minute, hour, day, week, month, quarter, year, decade
    case century, dow, isodow, doy, isoyear, epoch

    init(named name: String) throws(Failure) {
        let name = name.lowercased()
        let singular = name.hasSuffix("s") ? String(name.dropLast()) : name
        guard let field = Self(rawValue: singular) else {
            let names = Self.allCases.map(\.rawValue).joined(separator: ", ")
            throw .expected("one of \(names)", .string(name))
        }
        self = field
    }

    /// Whether its values have three places.
    var hasFraction: Bool { self == .second || self == .epoch }

    /// Whether a time of day has it.
    var isOfClock: Bool {
        [.microsecond, .millisecond, .second, .minute, .hour, .epoch].contains(self)
    }

    /// In thousandths if it `hasFraction`.
    func number(inInstant instant: Int64) -> Int64 {
        let (days, time) = instant.floorDivided(by: millisecondsInDay)
        let (year, month, day) = UTCTime.date(days)
        let sinceMonday = (days + 3).floorDivided(by: 7).remainder
        // A week belongs to the year that has its Thursday.
        let thursday = days - sinceMonday + 3
        switch self {
        case .microsecond: return time % 60_000 * 1000
        case .millisecond, .second: return time % 60_000
        case .minute: return time / 60_000 % 60
        case .hour: return time / 3_600_000
        case .day: return day
        case .week: return (thursday - UTCTime.days(UTCTime.date(thursday).year, 1, 1)) / 7 + 1
        case .month: return month
        case .quarter: return (month + 2) / 3
        case .year: return year
        case .decade: return year.floorDivided(by: 10).quotient
        case .century: return (year + 99).floorDivided(by: 100).quotient
        case .dow: return (sinceMonday + 1) % 7
        case .isodow: return sinceMonday + 1
        case .doy: return days - UTCTime.days(year, 1, 1) + 1
        case .isoyear: return UTCTime.date(thursday).year
        case .epoch: return instant
        }
    }

    /// In thousandths if it `hasFraction`.
    func number(in interval: Interval) throws(Failure) -> Int64 {
        let time = interval.milliseconds
        switch self {
        case .microsecond: return time % 60_000 * 1000
        case .millisecond, .second: return time % 60_000
        case .minute: return time / 60_000 % 60
        case .hour: return time / 3_600_000
        case .day: return interval.days
        case .month: return interval.months % 12
        case .year: return interval.months / 12
        // A whole year has 365.25 days here, which is 5.25 more than twelve months have.
        case .epoch: return interval.length + interval.months / 12 * (millisecondsInDay * 21 / 4)
        default: throw Failure("an interval has no \(rawValue)")
        }
    }

    /// The start of the unit that the instant lies in.
    func truncate(_ instant: Int64) throws(Failure) -> Int64 {
        func multiple(of length: Int64) -> Int64 {
            instant.floorDivided(by: length).quotient * length
        }
        let days = instant.floorDivided(by: millisecondsInDay).quotient
        func start(_ first: (_ year: Int64, _ month: Int64) -> (Int64, Int64)) -> Int64 {
            let date = UTCTime.date(days)
            let (year, month) = first(date.year, date.month)
            return UTCTime.days(year, month, 1) * millisecondsInDay
        }
        switch self {
        case .microsecond, .millisecond: return instant
        case .second: return multiple(of: 1000)
        case .minute: return multiple(of: 60_000)
        case .hour: return multiple(of: 3_600_000)
        case .day: return days * millisecondsInDay
        case .week: return (days - (days + 3).floorDivided(by: 7).remainder) * millisecondsInDay
        case .month: return start { ($0, $1) }
        case .quarter: return start { ($0, ($1 - 1) / 3 * 3 + 1) }
        case .year: return start { year, _ in (year, 1) }
        case .decade: return start { year, _ in (year.floorDivided(by: 10).quotient * 10, 1) }
        case .century:
            return start { year, _ in ((year - 1).floorDivided(by: 100).quotient * 100 + 1, 1) }
        case .dow, .isodow, .doy, .isoyear, .epoch:
            throw Failure("\(rawValue) is not a unit that a time can be cut to")
        }
    }
}

extension Interval {
    /// The months come first. A day that the new month does not have becomes its last.
    func added(to instant: Int64) -> Int64 {
        var (day, time) = instant.floorDivided(by: millisecondsInDay)
        if months != 0 {
            let date = UTCTime.date(day)
            func firstDay(after count: Int64) -> Int64 {
                let (years, month) = (date.month - 1 + count).floorDivided(by: 12)
                return UTCTime.days(date.year + years, month + 1, 1)
            }
            day = min(firstDay(after: months) + date.day, firstDay(after: months + 1)) - 1
        }
        time += milliseconds
        return (day + days) * millisecondsInDay + time
    }
}

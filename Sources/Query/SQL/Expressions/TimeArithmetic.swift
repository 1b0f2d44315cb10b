internal import ApusPrimitives
internal import ApusTime

/// Arithmetic on times and intervals.
extension Expression.Arithmetic {
    /// nil if the operator does not take such values. Beside an interval, text and a number can be times too.
    func apply(toTimes left: SQLValue, _ right: SQLValue) throws(Failure) -> SQLValue? {
        switch (Interval(left), self, Interval(right)) {
        case (let first?, .add, let second?): return try first.adding(second).value
        case (let first?, .subtract, let second?):
            return try first.adding(second.scaled { -$0 }).value
        case (nil, .add, let span?): return try Self.shift(left, by: span)
        case (let span?, .add, nil): return try Self.shift(right, by: span)
        case (nil, .subtract, let span?): return try Self.shift(left, by: span.scaled { -$0 })
        case (let span?, .multiply, nil), (nil, .multiply, let span?):
            guard let factor = left.double ?? right.double else { return nil }
            return try span.scaled { $0 * factor }.value
        case (let span?, .divide, nil):
            guard let divisor = right.double else { return nil }
            if divisor == 0 { throw .divisionByZero }
            return try span.scaled { $0 / divisor }.value
        case (nil, .add, nil), (nil, .subtract, nil): return try apply(withoutInterval: left, right)
        default: return nil
        }
    }

    private func apply(withoutInterval left: SQLValue, _ right: SQLValue) throws(Failure)
        -> SQLValue?
    {
        switch (left, self, right) {
        case (.date(let day), _, .integer(let count)), (.integer(let count), .add, .date(let day)):
            return try SQLType.date.cast(
                .date(Int64(apply(.integer(day), .integer(count)).whole())))
        case (.date(let last), .subtract, .date(let first)):
            return try apply(.integer(last), .integer(first))
        case (.time(let last), .subtract, .time(let first)):
            return try Interval(milliseconds: last &- first).value
        default:
            // Text such as '2500' reads as a year, but is more likely a number.
            func mayBeTime(_ value: SQLValue) -> Bool {
                value.string.map(CivilTime.beginsWithDate) ?? (value.double == nil)
            }
            guard self == .subtract, mayBeTime(left), mayBeTime(right),
                let last = try? left.instant(), let first = try? right.instant()
            else { return nil }
            let (days, rest) = (last - first).quotientAndRemainder(dividingBy: millisecondsInDay)
            func isDate(_ value: SQLValue) -> Bool {
                if case .date = value { true } else { value.string?.utf8.count == 10 }
            }
            if isDate(left), isDate(right) { return .integer(days) }
            return try Interval(
                days: days, milliseconds: rest, nanoseconds: left.finerPart - right.finerPart
            ).value
        }
    }

    private static func shift(_ time: SQLValue, by span: Interval) throws(Failure) -> SQLValue {
        if case .time(let start) = time {
            return .time((start &+ span.milliseconds).floorDivided(by: millisecondsInDay).remainder)
        }
        let moved = try SQLValue.timestamp(span.added(to: time.instant())).instant()
        let (carried, rest) = (time.finerPart + span.nanoseconds).floorDivided(by: 1_000_000)
        return Instant(milliseconds: moved + carried, nanoseconds: rest).value
    }

    /// The type of the result for declared columns; nil unless the operands are such times or intervals.
    func typeForTimes(_ left: SQLType, _ right: SQLType) -> SQLType? {
        func isInstant(_ type: SQLType) -> Bool { [.timestamp, .date, .string].contains(type) }
        switch (left, self, right) {
        case (.interval, .add, .interval), (.interval, .subtract, .interval),
            (.time, .subtract, .time):
            return .interval
        case (let time, .add, .interval), (let time, .subtract, .interval),
            (.interval, .add, let time):
            return time == .time ? .time : isInstant(time) || time == .bigint ? .timestamp : nil
        case (.interval, .multiply, let factor), (.interval, .divide, let factor),
            (let factor, .multiply, .interval):
            return factor.isNumber ? .interval : nil
        case (.date, .subtract, .date): return .bigint
        case (.date, .add, let count) where count == .int || count == .bigint,
            (.date, .subtract, let count) where count == .int || count == .bigint,
            (let count, .add, .date) where count == .int || count == .bigint:
            return .date
        default:
            let hasTime = left.isTemporal || right.isTemporal
            return self == .subtract && hasTime && isInstant(left) && isInstant(right)
                ? .interval : nil
        }
    }
}

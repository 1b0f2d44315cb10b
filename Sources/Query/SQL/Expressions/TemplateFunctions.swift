internal import ApusPrimitives
internal import ApusTime

/// PostgreSQL's functions that write and read by a pattern, and that make times of their parts.
extension Function {
    static let templates: [String: Function] = [
        "TO_CHAR": writing, "TO_DATE": reading(.date),
        "TO_TIMESTAMP with a pattern": reading(.timestamp),
        "MAKE_DATE": Function(3...3, .of(.double, gives: .date)) { values throws(Failure) in
            try SQLType.date.cast(timestamp(ofParts: values + [0, 0, 0]))
        },
        "MAKE_TIMESTAMP": Function(6...6, .of(.double, gives: .timestamp), timestamp(ofParts:)),
        "MAKE_INTERVAL": Function(7...7, .of(.double, gives: .interval)) { values throws(Failure) in
            let units: [(months: Int64, days: Int64, time: Int64)] = [
                (12, 0, 0), (1, 0, 0), (0, 7, 0), (0, 1, 0), (0, 0, 3_600_000), (0, 0, 60_000),
                (0, 0, 1000),
            ]
            var sum = try Interval()
            for (unit, value) in zip(units, values) {
                let count = try value.number()
                let one = try Interval(
                    months: unit.months, days: unit.days, milliseconds: unit.time)
                sum = try sum.adding(one.scaled { $0 * count })
            }
            return sum.value
        },
        "AGE": Function(1...2, .of(.timestamp, gives: .interval)) { _, surroundings in
            { values throws(Failure) in
                let last =
                    values.count == 2
                    ? try values[0].instant() : try TimeField.day.truncate(surroundings.now())
                return try age(from: values[values.count - 1].instant(), to: last).value
            }
        },
    ]

    private static let writing = Function(
        2...2, Signature { ([$0[0] ?? .string, .string], .string) }
    ) {
        literals, _ throws(Failure) in
        let times = LastResult(TimeTemplate.init)
        let numbers = LastResult(NumberTemplate.init)
        if let pattern = literals[1], let text = pattern.string {
            let hasDigits =
                text.contains(where: "09".contains) && !text.contains(where: ":-YyHh".contains)
            if hasDigits || literals[0]?.double != nil {
                _ = try numbers.value(for: pattern)
            } else {
                _ = try times.value(for: pattern)
            }
        }
        return { values throws(Failure) in
            if values[0].double != nil {
                guard let number = try Coercion.numeric.apply(values[0]).exact else {
                    throw .overflow
                }
                return .string(try numbers.value(for: values[1]).format(number))
            }
            let template = try times.value(for: values[1])
            if let span = Interval(values[0]) { return .string(try template.format(span)) }
            if case .time(let time) = values[0] { return .string(try template.format(time)) }
            return .string(
                try template.format(values[0].instant(), nanoseconds: values[0].finerPart))
        }
    }

    private static func reading(_ type: SQLType) -> Function {
        Function(2...2, .of(.string, gives: type)) { literals, _ throws(Failure) in
            let templates = LastResult(TimeTemplate.init)
            if let pattern = literals[1], !pattern.isNull { _ = try templates.value(for: pattern) }
            return { values throws(Failure) in
                let template = try templates.value(for: values[1])
                guard let time = try template.parse(values[0].text(), ignoringOffset: type == .date)
                else { throw Failure("\(values[0].sample) does not fit the pattern") }
                return try type.cast(.timestamp(time))
            }
        }
    }

    /// The parts go from the year to the seconds, which may have a fraction.
    private static func timestamp(ofParts values: [SQLValue]) throws(Failure) -> SQLValue {
        let mistake = Failure("there is no such date or time")
        for value in values where !(0..<300_000).contains(try value.number()) { throw mistake }
        var time = CivilTime()
        time.year = Int64(try values[0].whole())
        time.month = Int64(try values[1].whole())
        time.day = Int64(try values[2].whole())
        time.hour = Int64(try values[3].whole())
        time.minute = Int64(try values[4].whole())
        time.millisecond = Int64((try values[5].number() * 1000).rounded())
        guard time.year > 0, time.millisecond <= 60_000, let instant = time.milliseconds(in: .utc)
        else { throw mistake }
        return .timestamp(instant)
    }

    /// Subtracts field by field. A month that is borrowed has as many days as that of the earlier time.
    private static func age(from first: Int64, to last: Int64) throws(Failure) -> Interval {
        let (startDay, startTime) = min(first, last).floorDivided(by: millisecondsInDay)
        let (endDay, endTime) = max(first, last).floorDivided(by: millisecondsInDay)
        let start = UTCTime.date(startDay)
        let end = UTCTime.date(endDay)
        let (borrowed, time) = (endTime - startTime).floorDivided(by: millisecondsInDay)
        var days = end.day - start.day + borrowed
        var months = (end.year - start.year) * 12 + end.month - start.month
        if days < 0 {
            days += UTCTime.days(start.year + start.month / 12, start.month % 12 + 1, 1)
            days -= UTCTime.days(start.year, start.month, 1)
            months -= 1
        }
        let sign: Int64 = last < first ? -1 : 1
        return try Interval(months: sign * months, days: sign * days, milliseconds: sign * time)
    }
}

internal import ApusPrimitives

/// PostgreSQL's functions of time, in UTC.
extension Function {
    static let calendar: [String: Function] = [
        "NOW": present(.timestamp, arity: 0...0), "CURRENT_TIMESTAMP": present(.timestamp),
        "CURRENT_DATE": present(.date), "CURRENT_TIME": present(.time),
        "DATE_TRUNC": withField(gives: .timestamp) { unit, time throws(Failure) in
            .timestamp(try unit.truncate(time.instant()))
        },
        "EXTRACT": withField(gives: .decimal(precision: 12, scale: 0), extract),
        "EXTRACT of seconds": withField(gives: .decimal(precision: 18, scale: 3), extract),
        "DATE_PART": withField(gives: .double) { field, time throws(Failure) in
            .double(try extract(field, time).number())
        },
        "DATE_BIN": Function(3...3, takingTime(after: [.interval], gives: .timestamp), bin),
        "DATE": Function(1...1, takingTime(after: [], gives: .date)) { values throws(Failure) in
            try SQLType.date.cast(values[0])
        },
        "TO_TIMESTAMP": Function(1...1, .of(.double, gives: .timestamp)) { values throws(Failure) in
            guard let instant = Int64(exactly: (try values[0].number() * 1000).rounded()) else {
                throw .overflow
            }
            return try SQLType.timestamp.cast(.timestamp(instant))
        },
    ]

    /// The argument is a record's member of the same name, which comes first.
    private static func present(_ type: SQLType, arity: ClosedRange<Int> = 0...1) -> Function {
        var function = Function(arity, .of(type, gives: type)) { _, surroundings in
            { values throws(Failure) in
                if let member = values.first, !member.isNull { return member }
                return try type.cast(.timestamp(surroundings.now()))
            }
        }
        function.takesNulls = true
        return function
    }

    /// The times keep their types, so that `ROWTIME` needs no conversion.
    private static func takingTime(after leading: [SQLType], gives result: SQLType) -> Signature {
        Signature { types throws(Failure) in
            let times = types.dropFirst(leading.count).map { $0 ?? .timestamp }
            guard times.allSatisfy({ $0.isTemporal || [.bigint, .string, .interval].contains($0) })
            else { throw Failure("a time") }
            return (leading + times, result)
        }
    }

    /// The fields that count microseconds, and in which place after the point.
    private static let microsecondPlaces: [TimeField: Int] = [
        .microsecond: 0, .millisecond: 3, .second: 6, .epoch: 6,
    ]

    private static func withField(
        gives result: SQLType,
        _ body: @escaping @Sendable (TimeField, SQLValue) throws(Failure) -> SQLValue
    ) -> Function {
        Function(2...2, takingTime(after: [.string], gives: result)) {
            literals, surroundings throws(Failure) in
            let fields = LastResult(TimeField.init(named:))
            if let name = literals[0], !name.isNull { _ = try body(fields.value(for: name), 0) }
            let isFine = surroundings.rules.isStrict && !surroundings.storesResults
            return { values throws(Failure) in
                let field = try fields.value(for: values[0])
                let coarse = try body(field, values[1])
                let finer = isFine ? Interval(values[1])?.nanoseconds ?? values[1].finerPart : 0
                guard finer >= 1000, let scale = microsecondPlaces[field],
                    let rest = SQLDecimal(unscaled: Int128(finer / 1000), scale: scale)
                else { return coarse }
                return try Expression.Arithmetic.add.apply(coarse, .decimal(rest))
            }
        }
    }

    /// It gives a decimal, so that a division of it does not truncate.
    private static func extract(_ field: TimeField, _ time: SQLValue) throws(Failure) -> SQLValue {
        let number: Int64
        if let interval = Interval(time) {
            number = try field.number(in: interval)
        } else if case .time(let sinceMidnight) = time, field.isOfClock {
            number = field.number(inInstant: sinceMidnight % millisecondsInDay)
        } else {
            number = field.number(inInstant: try time.instant())
        }
        return SQLDecimal(unscaled: Int128(number), scale: field.hasFraction ? 3 : 0)
            .map(SQLValue.decimal) ?? .null
    }

    /// The arguments are the length of a bin, the time, and the start of any one bin.
    private static func bin(_ values: [SQLValue]) throws(Failure) -> SQLValue {
        guard let span = Interval(try Coercion.interval.apply(values[0])), span.months == 0,
            span.length > 0
        else { throw .expected("a positive interval without months", values[0]) }
        let time = try values[1].instant()
        let intoBin = (time - (try values[2].instant())).floorDivided(by: span.length).remainder
        return try SQLType.timestamp.cast(.timestamp(time - intoBin))
    }
}

internal import ApusPrimitives
internal import ApusTime

/// Times are in UTC unless a call names a zone.
extension Function {
    static let time: [String: Function] = [
        "UNIX_TIMESTAMP": Function(0...1, .of(.timestamp, gives: .bigint)) { _, surroundings in
            { values throws(Failure) in .integer(try values.first?.instant() ?? surroundings.now())
            }
        },
        "FROM_UNIXTIME": Function(1...1, .of(.bigint, gives: .timestamp)) {
            values throws(Failure) in
            .timestamp(try values[0].instant())
        },
        "UNIX_DATE": Function(0...1, .of(.date, gives: .int)) { _, surroundings in
            { values throws(Failure) in
                let instant = try values.first?.instant() ?? surroundings.now()
                return .integer(instant.floorDivided(by: millisecondsInDay).quotient)
            }
        },
        "FROM_DAYS": Function(1...1, .of(.int, gives: .date)) { values throws(Failure) in
            try SQLType.date.cast(.date(Int64(values[0].whole())))
        },
        "FORMAT_TIMESTAMP": formatting(.timestamp), "PARSE_TIMESTAMP": parsing(.timestamp),
        "TIMESTAMPTOSTRING": formatting(.bigint), "STRINGTOTIMESTAMP": parsing(.bigint),
        "FORMAT_DATE": formatting(.date), "PARSE_DATE": parsing(.date),
        "FORMAT_TIME": formatting(.time), "PARSE_TIME": parsing(.time),
    ]

    private static func formatting(_ type: SQLType) -> Function {
        withPattern(for: type, .of(type, .string, gives: .string)) {
            value, pattern, zone, _ throws(Failure) in
            if type == .time, case .time(let time) = try type.cast(value) {
                return .string(pattern.format(time, in: .utc))
            }
            return .string(pattern.format(try value.instant(), in: zone))
        }
    }

    private static func parsing(_ type: SQLType) -> Function {
        withPattern(for: type, .of(.string, gives: type), type == .date ? .simpleDate : .formatter)
        {
            value, pattern, zone, surroundings throws(Failure) in
            guard
                let milliseconds = pattern.parse(try value.text(), in: zone, now: surroundings.now)
            else {
                throw Failure("\(value.sample) does not fit the pattern")
            }
            return try type.cast(.timestamp(milliseconds))
        }
    }

    /// A function of a value, a pattern and maybe a zone. A date or a time of day has no zone.
    private static func withPattern(
        for type: SQLType, _ signature: Signature, _ dialect: TimePattern.Dialect = .formatter,
        _ body:
            @escaping @Sendable (SQLValue, TimePattern, TimeZoneRules, Surroundings) throws(Failure)
            -> SQLValue
    ) -> Function {
        let letters = type == .date ? "y u M L d D E" : type == .time ? "H k K h m s S a" : nil
        return Function(letters == nil ? 2...3 : 2...2, signature) {
            literals, surroundings throws(Failure) in
            let patterns = LastResult<TimePattern> { text throws(Failure) in
                if surroundings.rules.isStrict, isForPostgres(text) {
                    throw Failure(
                        "D is the day of the year here; write dd for the day of the month and EEE for the "
                            + "weekday, or use TO_CHAR and TO_DATE, which take PostgreSQL's patterns"
                    )
                }
                let pattern = try TimePattern(written: text, dialect)
                if let letters, !pattern.hasOnly(letters) {
                    throw Failure("a pattern for a \(type) has only the letters \(letters)")
                }
                return pattern
            }
            let zones = LastResult { name throws(Failure) in try zone(name, surroundings.files) }
            if let text = literals[1], !text.isNull { _ = try patterns.value(for: text) }
            if let name = literals.dropFirst(2).first ?? nil, !name.isNull {
                _ = try zones.value(for: name)
            }
            return { values throws(Failure) in
                let zone = values.count == 3 ? try zones.value(for: values[2]) : .utc
                return try body(values[0], patterns.value(for: values[1]), zone, surroundings)
            }
        }
    }

    /// Whether it has the day of the year beside a month, or within `Dy` or `Day`.
    private static func isForPostgres(_ pattern: String) -> Bool {
        let pieces = pattern.split(separator: "'", omittingEmptySubsequences: false)
        let letters = stride(from: 0, to: pieces.count, by: 2).map { pieces[$0] }.joined(
            separator: " ")
        let beginsName = zip(letters, letters.dropFirst()).contains {
            $0 == "D" && "ay".contains($1)
        }
        return beginsName
            || letters.contains("D") && letters.contains("M") && !letters.contains("d")
    }

    static func zone(_ name: String, _ files: any FileSystem) throws(Failure)
        -> TimeZoneRules
    {
        do { return try TimeZoneRules(named: name, files) } catch { throw Failure("\(error)") }
    }
}

internal import ApusPrimitives
internal import ApusTime

/// PostgreSQL's functions that take a time zone.
extension Function {
    static let zoned: [String: Function] = [
        Expression.atTimeZone: atTimeZone,
        "DATE_TRUNC in a zone": Function(
            3...3, Signature { ([.string, $0[1] ?? .timestamp, .string], .timestamp) }
        ) { literals, surroundings throws(Failure) in
            let fields = LastResult(TimeField.init(named:))
            let zones = try zones(checking: literals[2], surroundings)
            return { values throws(Failure) in
                let field = try fields.value(for: values[0])
                let zone = try zones.value(for: values[2])
                let instant = try values[1].instant()
                let local = zone.localTime(at: instant)
                let start = try field.truncate(local)
                // A unit shorter than a day keeps the offset, which tells the two passes of an hour apart.
                return .timestamp(
                    field.isOfClock ? instant - (local - start) : zone.instant(at: start))
            }
        },
    ]

    /// The arguments are the time, whether it is written as a local one, and the zones. Each zone turns an instant
    /// into a local time, or a local time into an instant. Text with a time and no offset is a local time.
    private static let atTimeZone = Function(
        3...Int.max, Signature { ([$0[0] ?? .timestamp, .boolean, .string], .timestamp) }
    ) { literals, surroundings throws(Failure) in
        let all = try literals.dropFirst(2).map { name throws(Failure) in
            try zones(checking: name, surroundings)
        }
        return { values throws(Failure) in
            var time = try values[0].instant()
            let clock = values[0].string?.utf8.dropFirst(10)
            var isLocal =
                values[1] == true
                || clock.map { !$0.isEmpty && !$0.contains(where: "Z+-".utf8.contains) } == true
            for (zones, name) in zip(all, values.dropFirst(2)) {
                let zone = try zones.value(for: name)
                time = isLocal ? zone.instant(at: time) : zone.localTime(at: time)
                isLocal.toggle()
            }
            return Instant(milliseconds: time, nanoseconds: values[0].finerPart).value
        }
    }

    /// In hours east of UTC. An abbreviation has no summer time, even if a zone file has its name.
    private static let abbreviations: KeyValuePairs<String, Int64> = [
        "UTC": 0, "GMT": 0, "Z": 0, "WET": 0, "BST": 1, "CET": 1, "MET": 1, "CEST": 2, "EET": 2,
        "EEST": 3, "JST": 9, "EDT": -4, "EST": -5, "CDT": -5, "CST": -6, "MDT": -6, "MST": -7,
        "PDT": -7, "PST": -8,
    ]

    private static func zones(checking literal: SQLValue?, _ surroundings: Surroundings)
        throws(Failure) -> LastResult<TimeZoneRules>
    {
        let zones = LastResult<TimeZoneRules> { name throws(Failure) in
            let upper = name.uppercased()
            if let hours = abbreviations.first(where: { $0.key == upper })?.value {
                return TimeZoneRules(offset: hours * 3600)
            }
            guard let fixed = TimeZoneRules(fixed: upper) else {
                return try zone(name, surroundings.files)
            }
            guard name.contains(":") || name.count(where: \.isNumber) <= 2 else {
                throw .expected("an offset with a colon", .string(name))
            }
            // PostgreSQL follows POSIX here, in which an offset counts westwards.
            return TimeZoneRules(offset: -fixed.offset(atSecond: 0))
        }
        if let literal, !literal.isNull { _ = try zones.value(for: literal) }
        return zones
    }
}

extension TimeZoneRules {
    /// Both are in milliseconds.
    fileprivate func localTime(at instant: Int64) -> Int64 {
        instant + 1000 * offset(atSecond: instant.floorDivided(by: 1000).quotient)
    }

    /// A local time that occurs twice is the later one, and one that never occurs has the earlier offset.
    fileprivate func instant(at local: Int64) -> Int64 {
        let second = local.floorDivided(by: 1000).quotient
        let after = offset(atSecond: second + 86_400)
        let isAfter = offset(atSecond: second - after) == after
        return local - 1000 * (isAfter ? after : offset(atSecond: second - 86_400))
    }
}

internal import ApusPrimitives

/// Times are in UTC unless a call names a zone.
extension Function {
    private static let zoneFolder = "/usr/share/zoneinfo/"

    static let time: [String: Function] = [
        "UNIX_TIMESTAMP": Function(0...1) { _, surroundings in
            { values throws(Failure) in .integer(try values.first?.instant() ?? surroundings.now())
            }
        },
        "FROM_UNIXTIME": Function(1...1) { values throws(Failure) in
            .timestamp(try values[0].instant())
        },
        "FORMAT_TIMESTAMP": formatting, "TIMESTAMPTOSTRING": formatting,
        "PARSE_TIMESTAMP": parsing(SQLValue.timestamp),
        "STRINGTOTIMESTAMP": parsing(SQLValue.integer),
    ]

    private static let formatting = withPattern { value, pattern, zone throws(Failure) in
        .string(pattern.format(try value.instant(), in: zone))
    }

    private static func parsing(_ make: @escaping @Sendable (Int64) -> SQLValue) -> Function {
        withPattern { value, pattern, zone throws(Failure) in
            guard let milliseconds = pattern.parse(try value.text(), in: zone) else {
                throw Failure("\(value.sample) does not fit the pattern")
            }
            return make(milliseconds)
        }
    }

    /// A function of a value, a pattern and maybe a zone.
    private static func withPattern(
        _ body:
            @escaping @Sendable (SQLValue, TimePattern, TimeZoneRules) throws(Failure) -> SQLValue
    ) -> Function {
        Function(2...3) { literals, surroundings throws(Failure) in
            let patterns = LastResult(TimePattern.init)
            let zones = LastResult { name throws(Failure) in try zone(name, surroundings.files) }
            if let text = literals[1], !text.isNull { _ = try patterns.value(for: text) }
            if let name = literals.dropFirst(2).first ?? nil, !name.isNull {
                _ = try zones.value(for: name)
            }
            return { values throws(Failure) in
                let zone = values.count == 3 ? try zones.value(for: values[2]) : .utc
                return try body(values[0], patterns.value(for: values[1]), zone)
            }
        }
    }

    private static func zone(_ name: String, _ files: any FileSystem) throws(Failure)
        -> TimeZoneRules
    {
        if let fixed = TimeZoneRules(fixed: name) { return fixed }
        // Without a dot, the name cannot lead out of the folder.
        let isPlain = name.utf8.allSatisfy {
            ($0 | 0x20) &- 0x61 < 26 || "0123456789/_+-".utf8.contains($0)
        }
        guard isPlain, let file = try? files.readAll(zoneFolder + name, limit: 1 << 20),
            let rules = TimeZoneRules(file: file)
        else {
            throw Failure(
                "\(SQLValue.string(name).sample) names no time zone in \(zoneFolder); "
                    + "use one such as 'Europe/Berlin' or '+02:00', and install tzdata")
        }
        return rules
    }
}

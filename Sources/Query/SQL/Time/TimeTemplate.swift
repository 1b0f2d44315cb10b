internal import ApusPrimitives
internal import ApusTime

/// A pattern of PostgreSQL's `TO_CHAR`, `TO_DATE` and `TO_TIMESTAMP`, with English names. Times are in UTC.
struct TimeTemplate {
    private enum Part {
        case text(UInt8)
        /// `written` shows the case of a name. `FM` before a field drops its padding, and `TH` after it adds a suffix.
        case field(String, written: [UInt8], isPadded: Bool, suffix: [UInt8])
    }

    /// Each comes before those that it begins with.
    private static let fields = [
        "HH24", "HH12", "HH", "MI", "SSSSS", "SSSS", "SS", "MS", "US", "AM", "PM", "YYYY", "YY",
        "IYYY",
        "MONTH", "MON", "MM", "DAY", "DY", "DDD", "DD", "D", "ID", "IW", "WW", "W", "Q", "TZH",
        "TZM",
        "OF",
    ]

    private var parts: [Part] = []

    init(_ pattern: String) throws(Failure) {
        guard pattern.utf8.count <= 1000 else { throw Failure("a pattern may have 1000 bytes") }
        var rest = Array(pattern.utf8)[...]
        while let byte = rest.first {
            if byte == UInt8(ascii: "\"") {
                let quoted = rest.dropFirst().prefix { $0 != byte }
                parts += quoted.map(Part.text)
                rest = rest.dropFirst(quoted.count + 2)
                continue
            }
            guard Name.folded(byte) &- 0x61 < 26 else {
                parts.append(.text(rest.removeFirst()))
                continue
            }
            let isPadded = rest.takeName(among: ["FM"]) == nil
            let start = rest
            guard let index = rest.takeName(among: Self.fields) else {
                let shown = SQLValue.string(String(decoding: start, as: UTF8.self)).shortened
                throw Failure(
                    "the pattern is not supported from '\(shown)' on; put text in double quotes, "
                        + "and use \(Self.fields.joined(separator: " "))")
            }
            let written = Array(start[..<rest.startIndex])
            let suffix = Array(rest.prefix(2))
            let hasSuffix = rest.takeName(among: ["TH"]) != nil
            parts.append(
                .field(
                    Self.fields[Int(index)], written: written, isPadded: isPadded,
                    suffix: hasSuffix ? suffix : []))
        }
    }

    // MARK: Writing

    /// - Parameter nanoseconds: those beyond the milliseconds.
    func format(_ instant: Int64, nanoseconds: Int64 = 0) throws(Failure) -> String {
        let (days, time) = instant.floorDivided(by: millisecondsInDay)
        func number(_ field: TimeField) -> Int64 { field.number(inInstant: instant) }
        let month = TimePattern.months[Int(number(.month)) - 1]
        let weekday = TimePattern.weekdays[Int(days.floorDivided(by: 7).remainder)]
        let names: KeyValuePairs = [
            "MONTH": month, "MON": String(month.prefix(3)), "DAY": weekday,
            "DY": String(weekday.prefix(3)), "AM": time < millisecondsInDay / 2 ? "am" : "pm",
        ]
        return try write(names: names) { field in
            switch field {
            case "YYYY": (number(.year), 4)
            case "YY": (number(.year) % 100, 2)
            case "IYYY": (number(.isoyear), 4)
            case "MM": (number(.month), 2)
            case "DDD": (number(.doy), 3)
            case "DD": (number(.day), 2)
            case "D": (number(.dow) + 1, 1)
            case "ID": (number(.isodow), 1)
            case "IW": (number(.week), 2)
            case "WW": ((number(.doy) + 6) / 7, 2)
            case "W": ((number(.day) + 6) / 7, 1)
            case "Q": (number(.quarter), 1)
            case "OF", "TZH", "TZM": (0, 2)
            default: Self.number(field, ofClock: time, nanoseconds)
            }
        }
    }

    func format(_ span: Interval) throws(Failure) -> String {
        guard min(span.months, span.days, span.milliseconds) >= 0 else {
            throw Failure("TO_CHAR of a negative interval is not supported")
        }
        return try write(names: [:]) { field in
            switch field {
            case "YYYY": (span.months / 12, 4)
            case "YY": (span.months / 12 % 100, 2)
            case "MM": (span.months % 12, 2)
            case "DD": (span.days, 2)
            default: Self.number(field, ofClock: span.milliseconds, span.nanoseconds)
            }
        }
    }

    private static func number(_ field: String, ofClock time: Int64, _ nanoseconds: Int64) -> (
        Int64, Int
    )? {
        switch field {
        case "HH24": (time / 3_600_000, 2)
        case "HH12", "HH": ((time / 3_600_000 + 11) % 12 + 1, 2)
        case "MI": (time / 60_000 % 60, 2)
        case "SS": (time / 1000 % 60, 2)
        case "SSSS", "SSSSS": (time / 1000, 1)
        case "MS": (time % 1000, 3)
        case "US": (time % 1000 * 1000 + nanoseconds / 1000, 6)
        default: nil
        }
    }

    /// - Parameter number: gives the value of a field, and its least number of digits.
    private func write(names: KeyValuePairs<String, String>, number: (String) -> (Int64, Int)?)
        throws(Failure) -> String
    {
        var bytes: [UInt8] = []
        for part in parts {
            guard case .field(let field, let written, let isPadded, let suffix) = part else {
                if case .text(let byte) = part { bytes.append(byte) }
                continue
            }
            var text: String
            if let name = names.first(where: { $0.key == (field == "PM" ? "AM" : field) })?.value {
                text =
                    written[0] >= 0x61
                    ? name.lowercased() : written[1] < 0x61 ? name.uppercased() : name
                if isPadded, field == "MONTH" || field == "DAY" {
                    text += String(repeating: " ", count: 9 - name.count)
                }
            } else if let (value, width) = number(field) {
                let keepsZeros = isPadded || ["MS", "US", "TZH", "TZM"].contains(field)
                text = field == "OF" || field == "TZH" ? "+" : ""
                text += String(
                    repeating: "0", count: keepsZeros ? max(width - String(value).count, 0) : 0)
                text += String(value)
                if let first = suffix.first {
                    let last = abs(value) % 100 / 10 == 1 ? 0 : Int(abs(value) % 10)
                    let ending = ["th", "st", "nd", "rd"][last < 4 ? last : 0]
                    text += first < 0x61 ? ending.uppercased() : ending
                }
            } else {
                throw Failure("an interval has no \(field)")
            }
            bytes += text.utf8
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    // MARK: Reading

    /// nil if the text does not fit. It may end early, and more may follow it. Any sign stands for any other.
    func parse(_ text: String, ignoringOffset: Bool) throws(Failure) -> Int64? {
        var rest = Array(text.utf8.prefix(2000))[...]
        var time = CivilTime()
        time.year = 0
        var isAfternoon = false
        var hasHalfDays = false
        var offsetSign: Int64 = 1
        for (index, part) in parts.enumerated() where !rest.isEmpty {
            guard case .field(let field, _, _, let suffix) = part else {
                guard case .text(let byte) = part, let next = rest.first else { continue }
                if Self.isAlphanumeric(byte) || !Self.isAlphanumeric(next) { rest.removeFirst() }
                continue
            }
            rest = rest.drop { $0 == 0x20 }
            var isDelimited = true
            if case .field? = parts.dropFirst(index + 1).first { isDelimited = false }
            let digits = 1...(isDelimited ? 6 : field == "YYYY" ? 4 : 2)
            let value: Int64?
            switch field {
            case "MONTH": value = rest.takeName(among: TimePattern.months)
            case "MON":
                value = rest.takeName(among: TimePattern.months.map { String($0.prefix(3)) })
            case "DAY": value = rest.takeName(among: TimePattern.weekdays)
            case "DY":
                value = rest.takeName(among: TimePattern.weekdays.map { String($0.prefix(3)) })
            case "AM", "PM": value = rest.takeName(among: ["AM", "PM"])
            case "MS", "US": value = rest.takeFraction(digits: 1...(field == "MS" ? 3 : 6))
            case "TZH":
                guard let sign = rest.takeName(among: ["+", "-"]) else { return nil }
                offsetSign = 1 - 2 * sign
                value = rest.takeNumber(digits: 1...2)
            default: value = rest.takeNumber(digits: digits)
            }
            guard let value else { return nil }
            rest = rest.dropFirst(suffix.count)
            switch field {
            case "YYYY": time.year = value
            case "YY": time.year = value + (value < 70 ? 2000 : value < 100 ? 1900 : 0)
            case "MONTH", "MON": time.month = value + 1
            case "MM": time.month = value
            case "DD": time.day = value
            case "HH24", "HH12", "HH":
                time.hour = value
                hasHalfDays = hasHalfDays || field != "HH24"
            case "MI": time.minute = value
            case "SS": time.second = value
            case "MS", "US": time.millisecond = value
            case "AM", "PM":
                isAfternoon = value == 1
                hasHalfDays = true
            case "TZH", "TZM":
                time.offset = (time.offset ?? 0) + offsetSign * value * (field == "TZH" ? 3600 : 60)
            case "DAY", "DY": break
            default: throw Failure("reading \(field) is not supported")
            }
        }
        if hasHalfDays {
            guard (1...12).contains(time.hour) else { return nil }
            time.hour = time.hour % 12 + (isAfternoon ? 12 : 0)
        }
        if ignoringOffset { time.offset = nil }
        return time.milliseconds(in: .utc)
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        byte &- 0x30 < 10 || Name.folded(byte) &- 0x61 < 26
    }
}

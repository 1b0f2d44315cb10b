internal import ApusPrimitives

/// A pattern of Java's `DateTimeFormatter`, with its common letters and English names.
struct TimePattern {
    private enum Part {
        case text([UInt8])
        case field(letter: Unicode.Scalar, width: Int)
    }

    private static let months = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]
    private static let weekdays = [
        "Thursday", "Friday", "Saturday", "Sunday", "Monday", "Tuesday", "Wednesday",
    ]
    private static let widths: [Unicode.Scalar: Int] = [
        "y": 4, "u": 4, "M": 4, "d": 2, "H": 2, "h": 2, "m": 2, "s": 2, "S": 9, "a": 1, "E": 4,
        "X": 3, "Z": 3,
    ]

    private var parts: [Part] = []

    init(_ pattern: String) throws(Failure) {
        var rest = Array(pattern.unicodeScalars)[...]
        var isQuoted = false
        while let scalar = rest.popFirst() {
            if scalar == "'", rest.first != "'" {
                isQuoted.toggle()
            } else if isQuoted
                || !(scalar.isASCII && scalar.properties.isAlphabetic || scalar == "[")
            {
                if scalar == "'" { rest.removeFirst() }
                parts.append(.text(Array(scalar.utf8)))
            } else {
                let width = 1 + rest.prefix { $0 == scalar }.count
                rest.removeFirst(width - 1)
                guard width <= Self.widths[scalar] ?? 0 else {
                    throw Failure(
                        "\(String(repeating: String(scalar), count: min(width, 20))) is not supported "
                            + "in a pattern; use yyyy MM dd HH hh mm ss SSS a EEE X Z, "
                            + "and quote other letters")
                }
                parts.append(.field(letter: scalar, width: width))
            }
        }
        if isQuoted { throw Failure("a quote in the pattern is not closed") }
    }

    func hasOnly(_ letters: String) -> Bool {
        for case .field(let letter, _) in parts where !letters.unicodeScalars.contains(letter) {
            return false
        }
        return true
    }

    // MARK: Writing

    func format(_ milliseconds: Int64, in zone: TimeZoneRules) -> String {
        let offset = zone.offset(atSecond: milliseconds.floorDivided(by: 1000).quotient)
        let (days, time) = (milliseconds + offset * 1000).floorDivided(by: millisecondsInDay)
        let (year, month, day) = UTCTime.date(days)
        let hour = time / 3_600_000
        var output: [UInt8] = []
        for part in parts {
            guard case .field(let letter, let width) = part else {
                if case .text(let text) = part { output += text }
                continue
            }
            let text =
                switch letter {
                case "y", "u": Self.padded(width == 2 ? abs(year) % 100 : year, width)
                case "M" where width > 2: Self.name(Self.months[Int(month - 1)], width)
                case "M": Self.padded(month, width)
                case "d": Self.padded(day, width)
                case "H": Self.padded(hour, width)
                case "h": Self.padded((hour + 11) % 12 + 1, width)
                case "m": Self.padded(time / 60_000 % 60, width)
                case "s": Self.padded(time / 1000 % 60, width)
                case "S": String((Self.padded(time % 1000, 3) + "000000").prefix(width))
                case "a": hour < 12 ? "AM" : "PM"
                case "E": Self.name(Self.weekdays[Int(days.floorDivided(by: 7).remainder)], width)
                default: Self.text(ofOffset: offset, letter, width)
                }
            output += text.utf8
        }
        return String(decoding: output, as: UTF8.self)
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        let digits = String(number.magnitude)
        let zeros = String(repeating: "0", count: max(width - digits.utf8.count, 0))
        return (number < 0 ? "-" : "") + zeros + digits
    }

    private static func name(_ full: String, _ width: Int) -> String {
        width == 4 ? full : String(full.prefix(3))
    }

    private static func text(ofOffset offset: Int64, _ letter: Unicode.Scalar, _ width: Int)
        -> String
    {
        if letter == "X", offset == 0 { return "Z" }
        let (hours, minutes) = (abs(offset) / 3600, abs(offset) / 60 % 60)
        let start = (offset < 0 ? "-" : "+") + padded(hours, 2)
        if letter == "X", width == 1, minutes == 0 { return start }
        return start + (letter == "X" && width == 3 ? ":" : "") + padded(minutes, 2)
    }

    // MARK: Reading

    /// Milliseconds since 1970; nil if the text does not fit. What the pattern leaves out is as on 1 January 1970.
    ///
    /// - Parameter isLenient: whether a month or a day may lack its leading zero, and more text may follow.
    func parse(_ text: String, in zone: TimeZoneRules, isLenient: Bool = false) -> Int64? {
        var rest = Array(text.utf8)[...]
        var (time, isAfternoon) = (CivilTime(), false)
        for part in parts {
            guard case .field(let letter, let width) = part else {
                guard case .text(let text) = part,
                    rest.starts(with: text, by: { Name.folded($0) == Name.folded($1) })
                else { return nil }
                rest.removeFirst(text.count)
                continue
            }
            let least = isLenient && width == 2 && (letter == "M" || letter == "d") ? 1 : width
            guard let number = Self.field(letter, least, from: &rest) else { return nil }
            switch letter {
            case "y", "u": time.year = width == 2 ? 2000 + number : number
            case "M": time.month = number
            case "d": time.day = number
            case "H": time.hour = number
            case "h": time.hour = (1...12).contains(number) ? number % 12 : 24
            case "m": time.minute = number
            case "s": time.second = number
            case "S": time.millisecond = number
            case "a": isAfternoon = number == 1
            case "E": break
            default: time.offset = number
            }
        }
        if isAfternoon, time.hour < 12 { time.hour += 12 }
        let isComplete = rest.first.map { isLenient && $0 &- 0x30 >= 10 } ?? true
        return isComplete ? time.milliseconds(in: zone) : nil
    }

    private static func field(
        _ letter: Unicode.Scalar, _ width: Int, from rest: inout ArraySlice<UInt8>
    ) -> Int64? {
        switch letter {
        case "M" where width > 2:
            rest.takeName(among: months.map { name($0, width) }).map { $0 + 1 }
        case "E": rest.takeName(among: weekdays.map { name($0, width) })
        case "a": rest.takeName(among: ["AM", "PM"])
        case "X", "Z": rest.takeName(among: ["Z"]) == nil ? rest.takeOffset() : 0
        case "S": rest.takeFraction(digits: width...width)
        case "y", "u": rest.takeNumber(digits: width == 2 ? 2...2 : width...4)
        default: rest.takeNumber(digits: width...2)
        }
    }
}

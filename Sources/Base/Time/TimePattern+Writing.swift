internal import ApusPrimitives

extension TimePattern {
    /// Optional sections are always written.
    package func format(_ milliseconds: Int64, in zone: TimeZoneRules) -> String {
        let offset = zone.offset(atSecond: milliseconds.floorDivided(by: 1000).quotient)
        let (days, time) = (milliseconds + offset * 1000).floorDivided(
            by: UTCTime.millisecondsInDay)
        let (year, month, day) = UTCTime.date(days)
        let hour = time / 3_600_000
        var output: [UInt8] = []
        for part in parts {
            guard case .field(let field) = part else {
                if case .text(let text) = part { output += text }
                continue
            }
            let width = field.width
            let text =
                switch field.letter {
                // The year before 1 is 1 BC.
                case "y": Self.text(ofYear: year > 0 ? year : 1 - year, width)
                case "u": Self.text(ofYear: year, width)
                case "M", "L":
                    field.isNumber
                        ? Self.padded(month, width) : Self.name(Self.months[Int(month - 1)], width)
                case "d": Self.padded(day, width)
                case "D": Self.padded(days - UTCTime.days(year, 1, 1) + 1, width)
                case "E": Self.name(Self.weekdays[Int(days.floorDivided(by: 7).remainder)], width)
                case "H": Self.padded(hour, width)
                case "k": Self.padded((hour + 23) % 24 + 1, width)
                case "K": Self.padded(hour % 12, width)
                case "h": Self.padded((hour + 11) % 12 + 1, width)
                case "m": Self.padded(time / 60_000 % 60, width)
                case "s": Self.padded(time / 1000 % 60, width)
                case "S": String((Self.padded(time % 1000, 3) + "000000").prefix(width))
                case "a": hour < 12 ? "AM" : "PM"
                default: Self.text(ofOffset: offset, OffsetStyle(field))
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

    /// With four letters or more, a year that has more digits than that gets a sign.
    private static func text(ofYear year: Int64, _ width: Int) -> String {
        if width == 2 { return padded(abs(year) % 100, width) }
        let text = padded(year, width)
        return width >= 4 && year > 0 && text.utf8.count > width ? "+" + text : text
    }

    static func name(_ full: String, _ width: Int) -> String {
        width == 4 ? full : String(full.prefix(3))
    }

    private static func text(ofOffset offset: Int64, _ style: OffsetStyle) -> String {
        var units = [abs(offset) / 3600, abs(offset) / 60 % 60, abs(offset) % 60]
            .prefix(style.units.upperBound)
        if units.allSatisfy({ $0 == 0 }) { return style.prefix + style.zero }
        while units.count > style.units.lowerBound, units.last == 0 { units.removeLast() }
        return style.prefix + (offset < 0 ? "-" : "+")
            + units.map { padded($0, 2) }.joined(separator: style.separator)
    }
}

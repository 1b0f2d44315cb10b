internal import ApusPrimitives

/// A date and a time as they were written, not yet checked.
package struct CivilTime {
    package var (year, month, day): (Int64, Int64, Int64) = (1970, 1, 1)
    package var (hour, minute, second, millisecond): (Int64, Int64, Int64, Int64) = (0, 0, 0, 0)
    /// In seconds east of UTC; nil if none was written.
    package var offset: Int64?

    package init() {}

    /// nil if there is no such time.
    package func milliseconds(in zone: TimeZoneRules) -> Int64? {
        guard (1...12).contains(month), hour < 24, minute < 60, second < 60,
            case let days = UTCTime.days(year, month, day), UTCTime.date(days) == (year, month, day)
        else { return nil }
        let local = days * 86_400 + hour * 3600 + minute * 60 + second
        return (local - (offset ?? zone.offset(atLocalSecond: local))) * 1000 + millisecond
    }

    /// Whether the text has at least ten bytes, with hyphens where those of a date are.
    package static func beginsWithDate(_ text: String) -> Bool {
        let bytes = text.utf8
        return bytes.count >= 10 && bytes.dropFirst(4).first == 0x2d
            && bytes.dropFirst(7).first == 0x2d
    }

    /// Reads ISO 8601, from `2024` to `2024-05-01T10:30:00.250+02:00`. A space may stand for the `T`, and UTC is meant
    /// unless an offset is written.
    package static func parse(_ text: String) -> Int64? { ISOTime(text)?.milliseconds }
}

/// Each of these removes what it has read. It removes nothing if it returns nil.
extension ArraySlice<UInt8> {
    package mutating func takeNumber(digits: ClosedRange<Int>) -> Int64? {
        let found = prefix(digits.upperBound).prefix { $0 &- 0x30 < 10 }
        guard digits.contains(found.count) else { return nil }
        removeFirst(found.count)
        return found.reduce(0) { $0 * 10 + Int64($1 - 0x30) }
    }

    /// A fraction of a second, in milliseconds.
    package mutating func takeFraction(digits: ClosedRange<Int>) -> Int64? {
        let before = count
        guard let number = takeNumber(digits: digits) else { return nil }
        return (count..<before).reduce(number * 1000) { scaled, _ in scaled / 10 }
    }

    /// The index of the name.
    package mutating func takeName(among names: [String]) -> Int64? {
        let index = names.firstIndex {
            starts(with: $0.utf8) { $0.lowercasedASCII == $1.lowercasedASCII }
        }
        if let index { removeFirst(names[index].utf8.count) }
        return index.map(Int64.init)
    }

    /// `Z`, `+02`, `+0200` or `+02:00`, in seconds.
    package mutating func takeOffset() -> Int64? {
        let length =
            first == UInt8(ascii: "Z")
            ? 1 : 1 + dropFirst().prefix(5).prefix { $0 &- 0x30 < 11 }.count
        guard let zone = TimeZoneRules(fixed: String(decoding: prefix(length), as: UTF8.self))
        else { return nil }
        removeFirst(length)
        return zone.offset(atSecond: 0)
    }
}

internal import ApusPrimitives

/// Dates and times as PostgreSQL spells them, in the style ISO.
enum TableTime {
    /// The numbers by which the Java driver and Debezium mean an infinite timestamp. Debezium counts microseconds.
    static let infinity: Int64 = 9_223_372_036_825_200_000
    static let negativeInfinity: Int64 = -9_223_372_036_832_400_000

    private static let microsecondsInDay: Int64 = 86_400_000_000

    // MARK: Writing

    static func date(days: Int64) -> String {
        // Debezium's infinities overflow, and differ between its snapshots and its stream. None is a date of PostgreSQL.
        switch days {
        case -622_191_234, -622_191_233, -2_147_472_692, 2_146_033_979...: "infinity"
        case -625_821_272, -2_147_472_691, ...Int64(Int32.min): "-infinity"
        default: day(days, followedBy: "")
        }
    }

    /// The time is in UTC. A column without a zone ignores the zone.
    static func timestamp(_ count: Int64, perSecond: Int64) -> String {
        let scale: Int64 = perSecond == 1000 ? 1000 : 1
        if count == .max || count == infinity || count == infinity / scale { return "infinity" }
        if count == .min || count == negativeInfinity || count == negativeInfinity / scale {
            return "-infinity"
        }
        let (days, rest) = count.floorDivided(by: 86_400 * perSecond)
        return day(days, followedBy: " " + time(rest, perSecond: perSecond) + "+00")
    }

    /// For times whose microseconds since 1970 need more than 64 bits.
    static func timestamp(milliseconds: Int64, microseconds: Int64) -> String {
        let (days, rest) = milliseconds.floorDivided(by: 86_400_000)
        return day(
            days, followedBy: " " + time(rest * 1000 + microseconds, perSecond: 1_000_000) + "+00")
    }

    /// - Parameter count: since midnight, and not negative.
    static func time(_ count: Int64, perSecond: Int64) -> String {
        let (seconds, rest) = count.quotientAndRemainder(dividingBy: perSecond)
        return "\(padded(seconds / 3600, 2)):\(padded(seconds / 60 % 60, 2)):"
            + "\(padded(seconds % 60, 2)).\(padded(rest * (1_000_000_000 / perSecond), 9))"
    }

    /// ISO 8601 has a sign before a long year, and counts the years before 1 from 0.
    static func respelled(iso text: String) -> String {
        guard text.hasPrefix("+") || text.hasPrefix("-") || text.hasPrefix("0000-"),
            let end = text.dropFirst().firstIndex(of: "-"), let year = Int32(text[..<end])
        else { return text }
        return year > 0
            ? padded(Int64(year), 4) + text[end...]
            : padded(1 - Int64(year), 4) + text[end...] + " BC"
    }

    private static func day(_ days: Int64, followedBy time: String) -> String {
        let (year, month, day) = UTCTime.date(days)
        return "\(padded(year > 0 ? year : 1 - year, 4))-\(padded(month, 2))-\(padded(day, 2))"
            + time + (year > 0 ? "" : " BC")
    }

    private static func padded(_ number: Int64, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(width - digits.utf8.count, 0)) + digits
    }

    // MARK: Reading

    /// Reads a date, a time, or both, with or without a zone. It is nil for an infinity.
    ///
    /// - Returns: the milliseconds since 1970 in UTC, and the microseconds after them.
    static func read(_ text: String) -> (milliseconds: Int64, microseconds: Int64)? {
        var words = text.utf8.split(separator: 0x20)[...]
        var days: Int64 = 0
        let isBC = words.last?.elementsEqual("BC".utf8) == true
        if isBC { words.removeLast() }
        if let first = words.first, !first.contains(UInt8(ascii: ":")) {
            guard let parts = numbers(first, "-"), parts.count == 3 else { return nil }
            days = UTCTime.days(isBC ? 1 - parts[0] : parts[0], parts[1], parts[2])
            words.removeFirst()
        }
        guard let inDay = words.first.map(microseconds) ?? 0 else { return nil }
        let (milliseconds, rest) = inDay.floorDivided(by: 1000)
        return (days * (microsecondsInDay / 1000) + milliseconds, rest)
    }

    private static func microseconds(_ text: Substring.UTF8View) -> Int64? {
        let sign = text.firstIndex(where: "+-".utf8.contains) ?? text.endIndex
        let point = text[..<sign].firstIndex(of: UInt8(ascii: ".")) ?? sign
        func seconds(_ clock: Substring.UTF8View) -> Int64? {
            numbers(clock, ":").map { zip($0, [3600, 60, 1]).map { $0 * $1 }.reduce(0, +) }
        }
        let digits = (Array(text[point..<sign].dropFirst()) + "000000".utf8).prefix(6)
        guard let local = seconds(text[..<point]), let offset = seconds(text[sign...].dropFirst()),
            let fraction = Int64(String(decoding: digits, as: UTF8.self))
        else { return nil }
        let isWest = text[sign...].first == UInt8(ascii: "-")
        return (isWest ? local + offset : local - offset) * 1_000_000 + fraction
    }

    /// The numbers are small enough for any sum of them.
    private static func numbers(_ text: Substring.UTF8View, _ separator: Unicode.Scalar) -> [Int64]?
    {
        let parts = text.split(separator: UInt8(ascii: separator))
        let numbers = parts.compactMap { Int64(Substring($0)) }.filter { 0..<10_000_000 ~= $0 }
        return numbers.count == parts.count ? numbers : nil
    }
}

package import ApusPrimitives

/// A time zone: a fixed offset, or the rules of a zone file (RFC 8536). Offsets are in seconds east of UTC.
package struct TimeZoneRules: Sendable {
    /// A change that happens each year, such as at 02:00 on the last Sunday of March.
    private struct YearlyChange {
        let month: Int64, week: Int64, weekday: Int64, seconds: Int64

        /// Reads a rule such as `M3.5.0/2`.
        init?(_ text: Substring) {
            let halves = text.split(separator: "/")
            guard text.hasPrefix("M"), let day = halves.first else { return nil }
            let parts = day.dropFirst().split(separator: ".").compactMap { Int8($0) }
            guard parts.count == 3, (1...12).contains(parts[0]),
                let seconds = halves.count == 1 ? 7200 : TimeZoneRules.seconds(halves[1])
            else { return nil }
            (month, week, weekday) = (Int64(parts[0]), Int64(parts[1]), Int64(parts[2]))
            self.seconds = seconds
        }

        /// In local seconds since 1970. The fifth week is the month's last.
        func moment(in year: Int64) -> Int64 {
            let first = UTCTime.days(year, month, 1)
            var day = first + (weekday - first - 4).floorDivided(by: 7).remainder + (week - 1) * 7
            if UTCTime.date(day).month != month { day -= 7 }
            return day * 86_400 + seconds
        }
    }

    private static let folder = "/usr/share/zoneinfo/"
    package static let utc = TimeZoneRules(offset: 0)

    /// Ascending, in seconds since 1970.
    private var changes: [(moment: Int64, offset: Int64)] = []
    private var firstOffset: Int64
    /// What holds after the last change.
    private var yearly: (standard: Int64, summer: Int64, start: YearlyChange, end: YearlyChange)?

    package init(offset: Int64) { firstOffset = offset }

    /// Reads `UTC`, `Z`, or an offset such as `+02:00`, `-0530` or `GMT+2`.
    package init?(fixed text: some StringProtocol) {
        let rest = Substring(
            text.hasPrefix("UTC") || text.hasPrefix("GMT") ? text.dropFirst(3) : text[...])
        if !text.isEmpty, rest.isEmpty || text == "Z" {
            self = .utc
            return
        }
        let isCompact = rest.utf8.count == 5 && !rest.contains(":")
        guard rest.hasPrefix("+") || rest.hasPrefix("-"),
            let offset = Self.seconds(isCompact ? "\(rest.prefix(3)):\(rest.suffix(2))" : rest),
            abs(offset) <= 18 * 3600
        else { return nil }
        self.init(offset: offset)
    }

    /// A fixed offset, or a zone of the system's `tzdata`.
    package init(named name: String, _ files: any FileSystem) throws(TimeError) {
        if let fixed = Self(fixed: name) {
            self = fixed
            return
        }
        // Without a dot, the name cannot lead out of the folder.
        let isPlain = name.utf8.allSatisfy {
            ($0 | 0x20) &- 0x61 < 26 || "0123456789/_+-".utf8.contains($0)
        }
        guard isPlain, let file = try? files.readAll(Self.folder + name, limit: 1 << 20),
            let rules = Self(file: file)
        else {
            throw TimeError(
                "'\(name.prefix(40))' names no time zone in \(Self.folder); "
                    + "use one such as 'Europe/Berlin' or '+02:00', and install tzdata")
        }
        self = rules
    }

    /// nil unless it is a zone file of version 2 or later.
    init?(file: Bytes) {
        /// The numbers of transitions and of types, and the length of the block with its header.
        func block(at start: Int, timeBytes: Int) -> (times: Int, types: Int, length: Int)? {
            guard start + 44 <= file.count, file.slice(start..<start + 4) == Bytes("TZif") else {
                return nil
            }
            let count = (0..<6).map { Int(file.load(at: start + 20 + 4 * $0, as: UInt32.self)) }
            let tables = count[3] * (timeBytes + 1) + count[4] * 6 + count[2] * (timeBytes + 4)
            return (count[3], count[4], 44 + count[0] + count[1] + count[5] + tables)
        }
        guard let old = block(at: 0, timeBytes: 4), let new = block(at: old.length, timeBytes: 8),
            new.types > 0, old.length + new.length <= file.count
        else { return nil }
        let times = old.length + 44
        let offsets = (0..<new.types).map {
            Int64(file.load(at: times + new.times * 9 + $0 * 6, as: Int32.self))
        }
        firstOffset = offsets[0]
        for index in 0..<new.times {
            let type = Int(file[times + new.times * 8 + index])
            guard type < offsets.count else { return nil }
            changes.append((file.load(at: times + index * 8, as: Int64.self), offsets[type]))
        }
        readYearlyRule(file.slice(old.length + new.length..<file.count).text ?? "")
    }

    /// Reads a footer such as `CET-1CEST,M3.5.0,M10.5.0/3`, whose offsets count westwards.
    private mutating func readYearlyRule(_ footer: String) {
        let parts = footer.split { $0 == "," || $0 == "\n" }
        guard parts.count == 3, let start = YearlyChange(parts[1]), let end = YearlyChange(parts[2])
        else { return }
        var isInName = false
        let numbers = parts[0].split { character in
            if character == "<" || character == ">" { isInName = character == "<" }
            return isInName || character == ">" || character.isLetter
        }.compactMap(Self.seconds)
        guard let west = numbers.first else { return }
        yearly = (-west, numbers.count > 1 ? -numbers[1] : 3600 - west, start, end)
    }

    /// Reads `[+-]h[:mm[:ss]]`.
    private static func seconds(_ text: Substring) -> Int64? {
        let isSigned = text.hasPrefix("-") || text.hasPrefix("+")
        let parts = text.dropFirst(isSigned ? 1 : 0)
            .split(separator: ":", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt8($0) }
        guard numbers.count == parts.count, parts.count <= 3,
            numbers.dropFirst().allSatisfy({ $0 < 60 })
        else { return nil }
        let total = zip(numbers, [3600, 60, 1]).reduce(0) { $0 + Int64($1.0) * $1.1 }
        return text.hasPrefix("-") ? -total : total
    }

    package func offset(atSecond moment: Int64) -> Int64 {
        if let yearly, moment >= changes.last?.moment ?? .min {
            let year = UTCTime.date(moment.floorDivided(by: 86_400).quotient).year
            let start = yearly.start.moment(in: year) - yearly.standard
            let end = yearly.end.moment(in: year) - yearly.summer
            let isSummer =
                start < end ? (start..<end).contains(moment) : !(end..<start).contains(moment)
            return isSummer ? yearly.summer : yearly.standard
        }
        var (low, high) = (0, changes.count)
        while low < high {
            let middle = (low + high) / 2
            if changes[middle].moment <= moment { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? firstOffset : changes[low - 1].offset
    }

    /// The offset of a time on the wall. One that occurs twice or never has the offset before the change, as in Java.
    package func offset(atLocalSecond local: Int64) -> Int64 {
        let (before, after) = (offset(atSecond: local - 86_400), offset(atSecond: local + 86_400))
        let isAfter =
            offset(atSecond: local - before) != before && offset(atSecond: local - after) == after
        return isAfter ? after : before
    }
}

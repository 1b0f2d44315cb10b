internal import ApusPrimitives

/// A time that has been read from ISO 8601, from `2024` to `2024-05-01T10:30:00.250+02:00`.
///
/// A space may stand for the `T`, and a month or a day may have one digit. UTC is meant unless an offset is written.
package struct ISOTime {
    /// Since 1970.
    package let milliseconds: Int64
    /// Beyond the milliseconds, so below a million.
    package let nanoseconds: Int64
    /// Whether it names at least a day.
    package let hasDay: Bool

    package init?(_ text: String) {
        var text = text
        // The text is only read, within the closure.
        guard let time = text.withUTF8({ unsafe ISOTime(UnsafeRawBufferPointer($0)) }) else {
            return nil
        }
        self = time
    }

    /// Queries call it for each record, so it allocates nothing.
    package init?(_ text: UnsafeRawBufferPointer) {
        var reader = unsafe Reader(text: text)
        guard let year = reader.number(digits: 4...4) else { return nil }
        var month: Int64? = 1
        var day: Int64? = 1
        var clock: (seconds: Int64, nanoseconds: Int64)? = (0, 0)
        if reader.take("-") { month = reader.number(digits: 1...2) }
        hasDay = reader.take("-")
        if hasDay { day = reader.number(digits: 1...2) }
        if hasDay, reader.take("T") || reader.take(" ") { clock = reader.clock() }
        guard reader.isAtEnd, let month, let day, let clock, (1...12).contains(month), day >= 1
        else { return nil }
        let days = UTCTime.days(year, month, day)
        // A day that its month lacks would be one of the next month.
        if day > 28, UTCTime.date(days).day != day { return nil }
        milliseconds = (days * 86_400 + clock.seconds) * 1000 + clock.nanoseconds / 1_000_000
        nanoseconds = clock.nanoseconds % 1_000_000
    }
}

/// It reads only within its text, and lives only during a call that has that text.
@safe private struct Reader {
    let text: UnsafeRawBufferPointer
    var place = 0

    @inline(__always) var isAtEnd: Bool { unsafe place >= text.count }
    /// 0 at the end.
    @inline(__always) private var next: UInt8 { isAtEnd ? 0 : unsafe text[place] }

    @inline(__always) mutating func take(_ sign: Unicode.Scalar) -> Bool {
        guard UInt32(next) == sign.value else { return false }
        place &+= 1
        return true
    }

    @inline(__always) mutating func number(digits: ClosedRange<Int>) -> Int64? {
        let start = place
        var number: Int64 = 0
        while place &- start < digits.upperBound, case let digit = next &- 0x30, digit < 10 {
            number = number &* 10 &+ Int64(digit)
            place &+= 1
        }
        return place &- start >= digits.lowerBound ? number : nil
    }

    /// The time of day in UTC, which an offset can move to another day.
    mutating func clock() -> (seconds: Int64, nanoseconds: Int64)? {
        guard let hour = number(digits: 2...2), hour < 24 else { return nil }
        let minute = take(":") ? number(digits: 2...2) : 0
        let hasSecond = take(":")
        let second = hasSecond ? number(digits: 2...2) : 0
        let nanoseconds = hasSecond && take(".") ? fraction() : 0
        guard let minute, minute < 60, let second, second < 60, let nanoseconds,
            let offset = offset()
        else { return nil }
        return (hour * 3600 + minute * 60 + second - offset, nanoseconds)
    }

    /// In nanoseconds.
    private mutating func fraction() -> Int64? {
        let start = place
        return number(digits: 1...9).map { (place - start..<9).reduce($0) { sum, _ in sum * 10 } }
    }

    /// Nothing, `Z`, `+02`, `+0200` or `+02:00`, in seconds.
    private mutating func offset() -> Int64? {
        if isAtEnd || take("Z") { return 0 }
        let isWest = take("-")
        guard isWest || take("+"), let hours = number(digits: 1...2) else { return nil }
        guard let minutes = take(":") || !isAtEnd ? number(digits: 2...2) : 0, minutes < 60,
            hours * 60 + minutes <= 18 * 60
        else { return nil }
        return (hours * 3600 + minutes * 60) * (isWest ? -1 : 1)
    }
}

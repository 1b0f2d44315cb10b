internal import ApusConnectData
internal import ApusPrimitives

/// A date or a timestamp that a record has as a number.
struct CalendarTime {
    /// The years 1 to 9999, in milliseconds since 1970.
    static let range: Range<Int64> = -62_135_596_800_000..<253_402_300_800_000
    static let day: Int64 = 86_400_000

    /// Since 1970 in UTC, rounded down.
    let milliseconds: Int64
    /// The digits of the second's fraction after the first three.
    private let finerDigits: String
    private let isDate: Bool

    /// nil for a time of day, and outside `range`. Debezium's stand-ins for the infinities give nil too.
    init?(_ number: Int64, _ meaning: TimeMeaning) {
        switch meaning {
        case .date:
            guard let days = Int32(exactly: number) else { return nil }
            milliseconds = Int64(days) * Self.day
            finerDigits = ""
        case .timestamp(let perSecond) where number != .max && number != .min:
            let (whole, rest) = number.floorDivided(by: perSecond / 1000)
            milliseconds = whole
            finerDigits = Self.digits(of: rest, below: perSecond / 1000)
        default: return nil
        }
        isDate = meaning == .date
        guard Self.range ~= milliseconds else { return nil }
    }

    /// In ISO 8601, with all digits of its unit.
    var text: String {
        let whole = UTCTime.text(Timestamp(milliseconds))
        return isDate ? String(whole.prefix(10)) : "\(whole.dropLast())\(finerDigits)Z"
    }

    /// Such as `09:30:00.250`. It is nil unless it lies within a day, whose end PostgreSQL allows too.
    static func text(ofTime number: Int64, perSecond: Int64) -> String? {
        guard 0...86_400 * perSecond ~= number else { return nil }
        let seconds = number / perSecond
        let parts = [seconds / 3600, seconds / 60 % 60, seconds % 60]
        return parts.map { digits(of: $0, below: 100) }.joined(separator: ":") + "."
            + digits(of: number % perSecond, below: perSecond)
    }

    /// - Parameter power: of ten. The result has a digit for each of its zeros.
    private static func digits(of number: Int64, below power: Int64) -> String {
        String(String(power + number).dropFirst())
    }
}

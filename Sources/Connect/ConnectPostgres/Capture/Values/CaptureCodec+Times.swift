internal import ApusConnectData
internal import ApusPrimitives

private let microsInDay: Int64 = 86_400_000_000

/// A date, a time of day, or both, in UTC and in the Gregorian calendar.
private struct Moment {
    var days: Int64 = 0
    /// Since midnight. It is a whole day for 24:00.
    var micros: Int64 = 0
    /// 1 for infinity, -1 for -infinity, and otherwise 0.
    var infinity: Int64 = 0

    /// Reads the style ISO, such as `0044-03-15 12:00:00.5+00 BC`.
    init(_ bytes: Bytes, hasDate: Bool = true) throws {
        var text = CapturedText(bytes)
        if hasDate {
            if text.next &- 0x30 >= 10 {
                infinity = text.skip("-") ? -1 : 1
                try text.expect("i")
                return
            }
            let year = try text.number(digits: 7)
            try text.expect("-")
            let month = try text.number()
            try text.expect("-")
            let isBC = bytes[bytes.count - 1] == UInt8(ascii: "C")
            days = UTCTime.days(isBC ? 1 - year : year, month, try text.number())
            guard text.skip(" "), text.next != UInt8(ascii: "B") else { return }
        }
        micros = try Self.seconds(&text) * 1_000_000 + text.fraction()
        let sign: Int64 = text.skip("+") ? -1 : text.skip("-") ? 1 : 0
        if sign == 0 { return }
        let shifted = (micros + sign * (try Self.seconds(&text)) * 1_000_000).floorDivided(
            by: microsInDay)
        days += shifted.quotient
        micros = shifted.remainder
    }

    /// Reads hours, and minutes and seconds if they follow.
    private static func seconds(_ text: inout CapturedText) throws -> Int64 {
        var seconds = try text.number() * 3600
        if text.skip(":") { seconds += try text.number() * 60 }
        if text.skip(":") { seconds += try text.number() }
        return seconds
    }

    /// Since 1970, in units of which a second has so many. It is nil beyond 64 bits.
    func count(perSecond: Int64) -> Int64? {
        let (whole, isOver) = days.multipliedReportingOverflow(by: 86_400 * perSecond)
        let inDay = perSecond == 1000 ? micros / 1000 : micros * (perSecond / 1_000_000)
        let (sum, isSumOver) = whole.addingReportingOverflow(inDay)
        return isOver || isSumOver ? nil : sum
    }

    /// ISO 8601, with at least so many digits of the second's fraction.
    func text(hasDate: Bool = true, hasTime: Bool = true, digits: Int = 0) -> ConnectValue {
        if infinity != 0 { return .string(infinity > 0 ? "infinity" : "-infinity") }
        var text: [UInt8] = []
        text.reserveCapacity(32)
        func add(_ mark: Unicode.Scalar?, _ number: Int64, width: Int = 2) {
            if let mark { text.append(UInt8(ascii: mark)) }
            let start = text.count
            var rest = number.magnitude
            while rest > 0 || text.count - start < width {
                text.append(UInt8(rest % 10) + 0x30)
                rest /= 10
            }
            text[start...].reverse()
        }
        if hasDate {
            let (year, month, day) = UTCTime.date(days)
            add(year < 0 ? "-" : year > 9999 ? "+" : nil, year, width: 4)
            add("-", month)
            add("-", day)
        }
        if hasTime {
            let seconds = micros / 1_000_000
            add(hasDate ? "T" : nil, seconds / 3600 % 24)
            add(":", seconds / 60 % 60)
            add(":", seconds % 60)
            add(".", micros % 1_000_000, width: 6)
            for _ in min(digits, 6)..<6 where text.last == 0x30 { text.removeLast() }
            if text.last == UInt8(ascii: ".") { text.removeLast() }
        }
        text.append(UInt8(ascii: "Z"))
        return .string(String(decoding: text, as: UTF8.self))
    }
}

/// An interval's parts, each with its own sign.
private struct IntervalParts {
    var years: Int64 = 0
    var months: Int64 = 0
    var days: Int64 = 0
    var hours: Int64 = 0
    var minutes: Int64 = 0
    var micros: Int64 = 0
    /// As in `Moment`.
    var infinity: Int64 = 0

    /// Reads the style ISO 8601, such as `P1Y-2MT3.5S`.
    init(_ bytes: Bytes) throws {
        var text = CapturedText(bytes)
        guard text.skip("P") else {
            infinity = text.skip("-") ? -1 : 1
            try text.expect("i")
            return
        }
        var isTime = false
        while !text.isAtEnd {
            if text.skip("T") { isTime = true }
            let sign: Int64 = text.skip("-") ? -1 : 1
            let number = sign * (try text.number(digits: 11))
            let fraction = sign * (try text.fraction())
            switch Unicode.Scalar(try text.take()) {
            case "Y": years = number
            case "M" where isTime: minutes = number
            case "M": months = number
            case "D": days = number
            case "H": hours = number
            case "S": micros = number * 1_000_000 + fraction
            default: throw CapturedText.malformed
            }
        }
    }

    /// A year counts as 365.25 days, and a month as a twelfth of that.
    var totalMicros: Int64 {
        if infinity != 0 { return infinity > 0 ? .max : .min }
        let seconds =
            (years * 12 + months) * 2_629_800 + days * 86_400 + hours * 3600 + minutes * 60
        return Int64(clamping: Int128(seconds) * 1_000_000 + Int128(micros))
    }

    var text: String {
        if infinity != 0 { return infinity > 0 ? "infinity" : "-infinity" }
        var fraction = String(1_000_000 + micros.magnitude % 1_000_000).dropFirst()
        while fraction.last == "0" { fraction.removeLast() }
        let seconds =
            "\(micros < 0 ? "-" : "")\(micros.magnitude / 1_000_000)\(fraction.isEmpty ? "" : ".")\(fraction)"
        return "P\(years)Y\(months)M\(days)DT\(hours)H\(minutes)M\(seconds)S"
    }
}

extension CaptureCodec {
    private static let epoch = "1970-01-01 00:00:00"

    /// nil unless the type is a date, a time or an interval.
    static func time(_ type: CapturedType, _ format: CaptureFormat) -> Self? {
        let digits = type.modifier < 0 ? 6 : Int(type.modifier)
        switch type.name {
        case "date": return date(format.times)
        case "time": return timeOfDay(format.times, digits: digits)
        case "timestamp": return timestamp(format.times, digits: digits)
        case "timestamptz":
            return Self(
                named(.string, "time.ZonedTimestamp"), zero: .string("1970-01-01T00:00:00Z"),
                computedDefault: epoch
            ) { try Moment($0).text(digits: digits) }
        case "timetz": return zonedTime(keepsOffset: !format.allowsStandIns)
        case "interval" where format.intervals == .string:
            return Self(
                named(.string, "time.Interval"), zero: .string("P0Y0M0DT0H0M0S"),
                computedDefault: "PT0S"
            ) {
                .string(try IntervalParts($0).text)
            }
        case "interval":
            let codec = Self(
                named(.int64, "time.MicroDuration"), zero: .integer(0), computedDefault: "PT0S"
            ) {
                .integer(try IntervalParts($0).totalMicros)
            }
            if format.averagesMonths { return codec }
            return codec.reporting(.months) { text, value in
                let parts = try IntervalParts(text)
                return parts.years != 0 || parts.months != 0
                    || parts.infinity == 0 && (value == .integer(.max) || value == .integer(.min))
            }
        default: return nil
        }
    }

    private static func zonedTime(keepsOffset: Bool) -> Self {
        Self(named(.string, "time.ZonedTime"), zero: .string("00:00:00Z")) {
            guard keepsOffset else { return try Moment($0, hasDate: false).text(hasDate: false) }
            // The server leaves out an offset's minutes if they are zero.
            let text = try CapturedText.string($0)
            if text.hasSuffix("+00") { return .string(String(text.dropLast(3)) + "Z") }
            return .string(text.dropLast(2).last == ":" ? text : text + ":00")
        }
    }

    private static func date(_ mode: CaptureFormat.Times) -> Self {
        if mode == .isostring {
            return Self(
                named(.string, "time.IsoDate"), zero: .string("1970-01-01Z"), computedDefault: epoch
            ) {
                try Moment($0).text(hasTime: false)
            }
        }
        let schema = mode == .connect ? ConnectSchema(.date) : named(.int32, "time.Date")
        return Self(schema, zero: .integer(0), computedDefault: epoch) {
            let moment = try Moment($0)
            return .integer(Int64(Int32(clamping: moment.days + moment.infinity << 32)))
        }
    }

    private static func timeOfDay(_ mode: CaptureFormat.Times, digits: Int) -> Self {
        func counted(_ schema: ConnectSchema, perSecond: Int64) -> Self {
            Self(schema, zero: .integer(0), computedDefault: "00:00:00") {
                try Moment($0, hasDate: false).count(perSecond: perSecond).map(ConnectValue.integer)
                    ?? .null
            }
        }
        switch mode {
        case .isostring:
            return Self(
                named(.string, "time.IsoTime"), zero: .string("00:00:00Z"),
                computedDefault: "00:00:00"
            ) {
                try Moment($0, hasDate: false).text(hasDate: false)
            }
        case .connect: return counted(ConnectSchema(.time), perSecond: 1000)
        case .adaptive where digits <= 3:
            return counted(named(.int32, "time.Time"), perSecond: 1000)
        case .nanoseconds: return counted(named(.int64, "time.NanoTime"), perSecond: 1_000_000_000)
        default: return counted(named(.int64, "time.MicroTime"), perSecond: 1_000_000)
        }
    }

    private static func timestamp(_ mode: CaptureFormat.Times, digits: Int) -> Self {
        func counted(_ schema: ConnectSchema, perSecond: Int64) -> Self {
            let codec = Self(schema, zero: .integer(0), computedDefault: epoch) {
                let moment = try Moment($0)
                let isNano = perSecond > 1_000_000
                if moment.infinity == 0 {
                    return moment.count(perSecond: perSecond).map(ConnectValue.integer)
                        ?? (isNano ? .null : .integer(.max))
                }
                if isNano { return .integer(moment.infinity > 0 ? .max : .min) }
                // These are the numbers that Debezium has for the infinities.
                let millis: Int64 =
                    moment.infinity > 0 ? 9_223_372_036_825_200 : -9_223_372_036_832_400
                return .integer(millis * (perSecond / 1000))
            }
            return codec.reporting(.value) { text, value in
                value.integer == Int64.max && text[0] != UInt8(ascii: "i")
            }
        }
        switch mode {
        case .isostring:
            return Self(
                named(.string, "time.IsoTimestamp"), zero: .string("1970-01-01T00:00:00Z"),
                computedDefault: epoch
            ) { try Moment($0).text() }
        case .connect: return counted(ConnectSchema(.timestamp), perSecond: 1000)
        case .nanoseconds:
            return counted(named(.int64, "time.NanoTimestamp"), perSecond: 1_000_000_000)
        case _ where digits <= 3 && mode != .microseconds:
            return counted(named(.int64, "time.Timestamp"), perSecond: 1000)
        default: return counted(named(.int64, "time.MicroTimestamp"), perSecond: 1_000_000)
        }
    }
}

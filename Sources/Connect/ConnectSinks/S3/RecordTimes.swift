internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import ApusTime

/// Finds the time of a record, and the periods of a day in the connector's zone. Times are milliseconds since 1970.
struct RecordTimes {
    private enum Extractor: String, CaseIterable {
        case wallclock = "Wallclock"
        case record = "Record"
        case field = "RecordField"
    }

    static let day = CalendarTime.day
    /// Numbers without a unit that are far more likely days or seconds than milliseconds in the first months of 1970.
    private static let doubtful: [Range<UInt64>] = [1..<3_000_000, 100_000_000..<10_000_000_000]

    let zone: String
    private let extractor: Extractor
    private let field: String
    private let offsets: JavaTimeFormat?
    private let iso: JavaTimeFormat?
    private var known: (minute: Int64, offset: Int64)?

    init(_ settings: SettingsReader) {
        let files = settings.host.runtime.world.files
        let zone = settings.optionalText("timezone", "The zone of folders and schedules.") ?? "UTC"
        self.zone = zone
        extractor = settings.choice(
            "timestamp.extractor", default: .wallclock, "Where a record's time comes from.")
        field = settings.text("timestamp.field", default: "timestamp", "The field of RecordField.")
        offsets = settings.checking("timezone") {
            try JavaTimeFormat("xx", isSimpleDate: false, zone: zone, files: files)
        }
        iso = try? JavaTimeFormat(
            "yyyy-MM-dd'T'HH:mm:ss[XXXXX][XX]", isSimpleDate: false, files: files)
    }

    var usesWallClock: Bool { extractor == .wallclock }

    /// nil if records get the time of the wall clock.
    mutating func time(of record: ConnectRecord) throws(ConnectError) -> Int64? {
        if usesWallClock { return nil }
        let time = extractor == .record ? record.timestamp : try timeInField(of: record.value)
        guard let time, CalendarTime.range ~= time else {
            throw ConnectError(
                .record,
                extractor == .record
                    ? "it has no usable timestamp"
                    : "its field \(field) must have a date or a timestamp in the years 1 to 9999: with a schema, in ISO 8601, "
                        + "or as milliseconds since 1970")
        }
        return time
    }

    private mutating func timeInField(of value: ConnectDatum) throws(ConnectError) -> Int64? {
        let datum = field.split(separator: ".").reduce(value) { $0[String($1)] ?? .null }
        if let text = datum.value.text { return time(in: text) }
        guard let number = datum.value.integer else { return nil }
        if let meaning = TimeMeaning(datum.schema) {
            guard let time = CalendarTime(number, meaning)?.milliseconds else { return nil }
            return meaning == .date ? midnight(of: time) : time
        }
        guard Self.doubtful.contains(where: { $0 ~= number.magnitude }) else { return number }
        throw ConnectError(
            .record,
            "its field \(field) has no unit, and \(number) seems to count days or seconds rather than milliseconds; use "
                + "a converter with schemas, or the transform TimestampConverter")
    }

    private mutating func time(in text: String) -> Int64? {
        guard text.utf8.count < 60 else { return nil }
        guard text.contains("T") else {
            let date = text.dropFirst().contains("-") ? UTCTime.parse(text) : nil
            return date.map { midnight(of: $0.rawValue) }
        }
        // The fraction has any length, and no period is shorter than a second.
        let rest = text.drop { $0 != "." }.dropFirst().drop(while: \.isNumber)
        return iso?.time(of: String(text.prefix { $0 != "." } + rest))
    }

    /// A date has no zone, so it begins when the zone's clocks show it.
    ///
    /// - Parameter utc: its start in UTC.
    private mutating func midnight(of utc: Int64) -> Int64 {
        let noon = utc + Self.day / 2
        let near = offset(at: noon)
        return start(ofPeriod: Self.day, at: noon - offset(at: noon - near))
    }

    /// The start of the period that has the time. Periods count from 1970 on the zone's clocks.
    mutating func start(ofPeriod length: Int64, at time: Int64) -> Int64 {
        let offset = offset(at: time)
        let local = time + offset - Self.remainder(time + offset, length)
        // The clocks may have been changed since the period began.
        let earlier = self.offset(at: local - offset)
        return self.offset(at: local - earlier) == earlier
            ? local - earlier : local - min(offset, earlier)
    }

    /// The next multiple of the interval since midnight, or the next midnight if that is sooner.
    mutating func next(every interval: Int64, after time: Int64) -> Int64 {
        let passed = Self.remainder(time + offset(at: time), Self.day)
        return time + min(interval - passed % interval, Self.day - passed)
    }

    private static func remainder(_ time: Int64, _ length: Int64) -> Int64 {
        (time % length + length) % length
    }

    private mutating func offset(at time: Int64) -> Int64 {
        if zone == "UTC" { return 0 }
        if let known, known.minute == time / 60_000 { return known.offset }
        // Such as -0330.
        let number = offsets?.text(of: time).flatMap { Int64($0) } ?? 0
        let offset = (number / 100 * 60 + number % 100) * 60_000
        known = (time / 60_000, offset)
        return offset
    }
}

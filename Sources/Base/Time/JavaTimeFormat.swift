package import ApusPrimitives

/// A Java pattern for times in one zone. Times are milliseconds since 1970.
package struct JavaTimeFormat {
    private let pattern: TimePattern
    private let zone: TimeZoneRules

    /// Throws an error whose description is a sentence for the user.
    ///
    /// - Parameter isSimpleDate: whether the pattern is for `SimpleDateFormat`, and not for `DateTimeFormatter`.
    package init(
        _ text: String, isSimpleDate: Bool, zone name: String = "UTC", files: any FileSystem
    ) throws {
        pattern = try TimePattern(text, isSimpleDate ? .simpleDate : .formatter)
        zone = try TimeZoneRules(named: name, files)
    }

    /// nil for a time that is more than a million years away.
    package func text(of time: Int64) -> String? {
        time.magnitude < 1 << 55 ? pattern.format(time, in: zone) : nil
    }

    /// - Parameter now: for `SimpleDateFormat`, which takes a year of two digits for one of the last 80 years or the next 20.
    package func time(of text: String, now: () -> Int64 = { 0 }) -> Int64? {
        pattern.parse(text, in: zone, now: now)
    }
}

internal import ApusPrimitives

extension UTCTime {
    /// A time on a command line. Digits that hardly mean milliseconds are refused:
    ///
    /// - seconds, as `date +%s` prints them, and microseconds or nanoseconds;
    /// - a date of this century without separators, also with minutes or seconds.
    static func typed(_ text: String) -> Timestamp? {
        guard let number = Int64(text), number > 0 else { return parse(text) }
        let digits = String(number)
        let isOtherUnit =
            digits.count == 10 || [16, 19].contains(digits.count) && digits.first == "1"
        let isDate = [8, 12, 14].contains(digits.count) && digits.hasPrefix("20")
        return isOtherUnit || isDate ? nil : parse(text)
    }
}

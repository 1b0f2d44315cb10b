internal import ApusPrimitives

extension UTCTime {
    /// A time on a command line. Ten digits are refused: they are seconds, as `date +%s` prints them, and
    /// as milliseconds they would mean the first months of 1970.
    static func typed(_ text: String) -> Timestamp? {
        if let number = Int64(text), (1_000_000_000..<10_000_000_000).contains(number) {
            return nil
        }
        return parse(text)
    }
}

package import ApusPrimitives

extension LogError {
    /// The damage of a log whose files lack these offsets.
    ///
    /// - Parameter evidence: why that is known, or what else is wrong.
    package static func lost(
        _ offsets: [Range<Offset>], in directory: String,
        _ evidence: String = "files were removed, truncated or replaced"
    ) -> LogError {
        let ranges = offsets.filter { !$0.isEmpty }.map {
            "\($0.lowerBound) to \($0.upperBound.advanced(by: -1))"
        }
        let more = ranges.count > 5 ? " and \(ranges.count - 5) more ranges" : ""
        let records =
            ranges.isEmpty
            ? "its records"
            : "the records at offsets \(ranges.prefix(5).joined(separator: ", "))\(more)"
        return .corrupt(file: directory, position: 0, reason: "\(records) are lost: \(evidence)")
    }
}

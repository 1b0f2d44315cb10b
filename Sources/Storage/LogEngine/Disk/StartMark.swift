internal import ApusPrimitives

/// An empty file in a log's own directory, whose name has the log start offset.
///
/// The log directory's checkpoint stays behind when a log is moved by hand, and this file goes with the log. It counts only
/// while the checkpoint has no entry for the log. A log that starts with its first segment needs none.
///
/// Invariant: no mark is above the log start offset.
enum StartMark {
    /// What a log knows of its mark.
    enum Knowledge: Sendable, Equatable {
        case unknown, absent
        case at(Offset)
    }

    private static let prefix = "apus-log-start-"

    static func path(_ start: Offset, in directory: String) -> String {
        "\(directory)/\(prefix)\(start)"
    }

    /// Ascending. A power cut can leave more than one.
    static func all(in directory: String, _ files: any FileSystem) throws(FileError) -> [Offset] {
        try files.list(directory).filter { $0.hasPrefix(prefix) }.compactMap { name in
            let digits = name.dropFirst(prefix.count)
            return Int64(digits).flatMap { $0 > 0 && "\($0)" == digits ? Offset($0) : nil }
        }.sorted()
    }
}

package import ApusPrimitives

/// An empty file in the directory of a store's log. Every record below the offset in its name was on disk.
///
/// Above the checkpointed recovery point, a power cut can leave any gap, and recovery removes what follows one. The mark
/// tells a lost file from that. A log's first sync makes it, the first after a roll or a crash moves it, and a clean stop
/// removes it. Nothing waits for its own name to be durable, because an older mark, or none, is true as well.
package enum SyncMark {
    private static let prefix = "apus-synced-"

    /// The highest mark among the names of a log's files; zero if there is none.
    package static func highest(among names: [String]) -> Offset {
        names.compactMap(offset).max() ?? .zero
    }

    /// nil for any other name.
    static func offset(_ name: String) -> Offset? {
        guard name.hasPrefix(prefix), let number = Int64(name.dropFirst(prefix.count)),
            case let offset = Offset(number), offset > .zero, offset <= .largestBase,
            name == prefix + String(number)
        else { return nil }
        return offset
    }

    static func path(_ offset: Offset, in directory: String) -> String {
        directory + "/" + prefix + String(offset.rawValue)
    }
}

internal import ApusPrimitives

/// Tells the names that Apus and Kafka give their files from those of a user's files.
///
/// Whatever removes files that it has found by listing a directory asks here first. A name counts only if all
/// of it has the right form: `upload.tmp` and `partition.metadata.bak` are a user's.
package enum OwnFileName {
    /// What follows a file's name while it is written, swapped or deleted.
    private static let stages = [
        ".deleted", ".cleaned", ".swap", ".tmp", ".part", ".fetched", ArchiveFile.installSuffix,
    ]
    /// A dot, the id of a backup's run, and `.tmp`.
    private static let stagedSuffixCount = 27
    private static let ofLogDirectory = [
        ".lock", CleanShutdownMarker.fileName, "meta.properties", "bootstrap.checkpoint",
        "quorum-port", ".apus-probe", "apus-epoch-notes.2",
    ]

    /// Whether nothing but a partition's directory has a file of this name.
    static func provesLog(_ name: String) -> Bool {
        let stem = stem(of: name)
        if case .live = LogFileName(stem) { return true }
        return stem == PartitionMetadata.fileName || stem == LeaderEpochCheckpoint.fileName
            || isMetadataSnapshot(stem)
    }

    /// Whether this file in a partition's directory is the log's.
    package static func isOfLog(_ name: String) -> Bool {
        if provesLog(name) { return true }
        let stem = stem(of: name)
        return isReserved(stem) || stem == "quorum-state" || stem == "remote_log_snapshot"
    }

    /// Whether this file at the top of a log directory is its owner's.
    package static func isOfLogDirectory(_ name: String) -> Bool {
        let stem = stem(of: name)
        return isReserved(stem) || ofLogDirectory.contains(stem)
            || OffsetCheckpoint(rawValue: stem) != nil
    }

    /// Whether a store's backup has written this file, and has yet to give it its name.
    package static func isStaged(_ name: String) -> Bool {
        hasStagedSuffix(name) && (isOfLog(name) || isOfLogDirectory(name))
    }

    private static func hasStagedSuffix(_ name: String) -> Bool {
        let suffix = name.suffix(stagedSuffixCount)
        return suffix.hasPrefix(".") && suffix.hasSuffix(".tmp")
            && UUID128(suffix.dropFirst().dropLast(".tmp".count)) != nil
    }

    /// The name without its stages.
    private static func stem(of name: String) -> String {
        var rest = name.dropLast(hasStagedSuffix(name) ? stagedSuffixCount : 0)
        while let stage = stages.first(where: { rest.hasSuffix($0) }) {
            rest = rest.dropLast(stage.count)
        }
        return String(rest)
    }

    /// The files that Apus adds are named `apus-` and then small letters, digits and dashes.
    private static func isReserved(_ stem: String) -> Bool {
        stem.hasPrefix("apus-")
            && stem.utf8.allSatisfy { isDigitOrDash($0) || (0x61...0x7a).contains($0) }
    }

    /// `<20 digits>-<epoch>.checkpoint`. Kafka adds a third number to one that is unfinished.
    private static func isMetadataSnapshot(_ stem: String) -> Bool {
        guard stem.hasSuffix(".checkpoint") else { return false }
        let numbers = stem.utf8.dropLast(".checkpoint".utf8.count)
        return numbers.allSatisfy(isDigitOrDash)
            && numbers.prefix { $0 != UInt8(ascii: "-") }.count == 20
    }

    private static func isDigitOrDash(_ letter: UInt8) -> Bool {
        (0x30...0x39).contains(letter) || letter == UInt8(ascii: "-")
    }
}

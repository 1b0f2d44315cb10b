internal import ApusLogEngine
internal import ApusPrimitives

/// Carries a plan out. No segment is changed in place, because a backup may share it.
///
/// | step | after a crash |
/// |---|---|
/// | 1. write and sync the new segments as `.cleaned` files | the next opening removes them |
/// | 2. remove the indexes, snapshots, epochs and key indexes that describe the old ones | they are rebuilt |
/// | 3. link each discarded segment as `apus-damaged-<base offset>` | the same |
/// | 4. rename the new segments, newest first, and then remove the discarded ones | what is still lost is found again |
extension SalvagePlan {
    private static let chunkBytes = 1 << 20

    var changesSegments: Bool { !written.isEmpty || !discarded.isEmpty }

    /// All of it is on disk when this returns.
    ///
    /// - Precondition: the log is damaged, so that it uses none of its files.
    func write(to log: Log) throws(FileError) {
        let (files, directory) = (log.context.world.files, log.directoryPath)
        func path(_ base: Offset) -> String { directory + "/" + LogFileName.name(base, .log) }
        if try files.attributes(directory) == nil {
            try files.createDirectoryDurably(directory)
            try files.replaceDurably(
                directory + "/" + PartitionMetadata.fileName,
                with: PartitionMetadata.encode(log.topicID), directory: directory)
        }
        let segments = written.sorted { $0.key > $1.key }
        for (base, pieces) in segments {
            try Self.write(pieces, to: files.open(path(base) + ".cleaned", .replace)) {
                (source) throws(FileError) in try files.open(path(source), .read)
            }
        }
        let outdated = try files.list(directory).filter(isOutdated).map { directory + "/" + $0 }
        try files.removeIfPresent(outdated + KeyIndexContents.paths(in: log))
        for base in discarded where try files.attributes(path(base))?.size ?? 0 > 0 {
            let kept = "\(directory)/apus-damaged-\(base)"
            try files.removeIfPresent([kept])
            _ = try files.link(path(base), to: kept)
        }
        try files.synchronizeDirectory(directory)
        for (base, _) in segments { try files.rename(path(base) + ".cleaned", to: path(base)) }
        try files.synchronizeDirectory(directory)
        try files.removeIfPresent(discarded.filter { written[$0] == nil }.map(path))
        try files.synchronizeDirectory(directory)
    }

    private func isOutdated(_ name: String) -> Bool {
        guard case .live(let base, let kind) = LogFileName(name) else {
            return name == LeaderEpochCheckpoint.fileName
        }
        let isChanged = written[base] != nil || discarded.contains(base)
        return switch kind {
        case .log: false
        // Also those of a segment that stays: it may have been truncated, or the active one.
        case .index, .timeindex: true
        case .txnindex: isChanged
        case .snapshot: written.keys.contains { $0 <= base } || discarded.contains { $0 <= base }
        }
    }

    private static func write(
        _ pieces: [Piece], to file: any File, source: (Offset) throws(FileError) -> any File
    ) throws(FileError) {
        var size = 0
        for piece in pieces {
            switch piece {
            case .new(let bytes):
                try file.write(bytes, at: size)
                size += bytes.count
            case .kept(let range, let base):
                let original = try source(base)
                for position in stride(from: range.lowerBound, to: range.upperBound, by: chunkBytes)
                {
                    let count = min(chunkBytes, range.upperBound - position)
                    try file.write(original.read(count: count, at: position), at: size)
                    size += count
                }
            }
        }
        try file.synchronize()
    }
}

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

extension LogContents {
    /// Call it when the recovery point has risen. It touches the disk only once for a segment, and once after a crash.
    mutating func moveSyncMark() {
        guard isMarkOfEarlierRun || segments[activeIndex].baseOffset >= markedUpTo,
            recoveryPoint > markedUpTo, context.refusesLoss, LogInventory.covers(partition)
        else { return }
        isMarkOfEarlierRun = false
        markedUpTo = recoveryPoint
        let path = SyncMark.path(recoveryPoint, in: directory)
        do throws(FileError) {
            if let old = syncMarks.last {
                try files.rename(SyncMark.path(old, in: directory), to: path)
                syncMarks.removeLast()
            } else {
                _ = try files.open(path, .replace)
            }
            syncMarks.append(recoveryPoint)
        } catch {
            // The records are on disk, so their commit succeeds. The next roll creates a new mark.
            if error.isMissing { syncMarks = [] }
            context.world.log(.debug, "log \(partition) has no mark of its last sync: \(error)")
        }
    }

    /// Call it once the checkpoint says as much, and before the log may be truncated.
    mutating func removeSyncMarks() throws(LogError) {
        if syncMarks.isEmpty { return }
        let paths = syncMarks.map { SyncMark.path($0, in: directory) }
        try context.committing { [files] () throws(FileError) in try files.removeIfPresent(paths) }
        try context.synchronizeNames(in: directory)
        syncMarks = []
    }
}

internal import ApusPrimitives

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

internal import ApusPrimitives
internal import Synchronization

/// Whether the directory's disk responds and has room.
extension LogDirectory {
    package static let probeName = ".apus-probe"
    /// A full disk has room again when a twentieth of it is free, or this many bytes.
    private static let enoughRoom = 64 << 20

    /// A write failed for lack of space, and `checkRoom` has not found room since. Writes are still
    /// attempted.
    package var isFull: Bool { context.isFull.load(ordering: .relaxed) }

    /// Grows with each log that is created, deleted or checked by housekeeping, and with each deleted file that is
    /// removed. It tells long work from work that hangs, and takes no lock.
    package var upkeepSteps: Int {
        context.upkeepSteps.load(ordering: .relaxed)
            &+ context.removals.removedCount.load(ordering: .relaxed)
    }

    /// The oldest sync of the logs' files, directories, checkpoints or journal that has begun and not ended. No other
    /// sync of this directory has its number. It does not wait for the disk, and the probe's sync does not count.
    package var oldestSync: (path: String, number: UInt64)? { context.unpooledFiles.oldest }

    /// Calls `body` whenever the directory goes offline or becomes full. It is called from the thread
    /// that was writing, possibly under a log's lock, so it must not block or use a log.
    package func onTrouble(_ body: @escaping @Sendable () -> Void) {
        context.troubleObserver.withLock { $0 = body }
    }

    /// Writes and syncs a small file. Blocks for as long as the disk hangs. A failure has the same effect
    /// as that of any other write. Returns false if the process has no descriptor for the file.
    @discardableResult
    package func probe() -> Bool {
        guard !isOffline, isLocked else { return true }
        do throws(LogError) {
            try context.writing { () throws(FileError) in
                let file = try context.world.files.open(path + "/" + Self.probeName, .create)
                try file.write(Bytes("ok\n"), at: 0)
                try file.synchronize()
            }
        } catch {
            if case .io(let cause) = error, cause.isOutOfDescriptors { return false }
        }
        return true
    }

    /// Removes the deleted files that are due, and clears `isFull` if there is enough room. Blocks.
    package func checkRoom() {
        guard !isOffline, isLocked else { return }
        runDeferredDeletions(now: context.world.clock.monotonic())
        guard let (total, free) = try? context.world.files.capacity(path),
            free > min(total / 20, Self.enoughRoom)
        else { return }
        context.isFull.store(false, ordering: .relaxed)
    }

    /// Removes deleted files now, before they are due. Returns whether there were any.
    @discardableResult
    package func removeDeletedFiles() -> Bool { context.removals.runAll(world: context.world) }

    /// The names of the first hundred tails that were set aside here and not removed since. Blocks.
    package var truncatedTails: [String] {
        let files = context.world.files
        let names = ((try? files.list(path)) ?? []).filter { name in
            name.hasSuffix("-stray")
                && (try? files.attributes("\(path)/\(name)/\(Log.tailMarker)")) != nil
        }
        return Array(names.prefix(100))
    }

    /// The first hundred journals that were kept here and not removed since. Blocks.
    package var keptJournals: [KeptJournal] {
        Array(((try? KeptJournal.list(in: path, context.world.files)) ?? []).prefix(100))
    }

    /// The first hundred other directories that were set aside here and not removed since. Blocks.
    package var strayLogs: [(path: String, byteCount: Int)] {
        let files = context.world.files
        let paths = ((try? files.list(path)) ?? []).filter(PartitionDirectoryName.isStray)
            .map { "\(path)/\($0)" }
            .filter { stray in
                ![Log.tailMarker, JournalFile.fileName].contains {
                    (try? files.attributes("\(stray)/\($0)")) != nil
                }
            }
        return paths.prefix(100).map { ($0, context.sizeOfFiles(in: $0) ?? 0) }
    }

    /// The repairs that wait for free space.
    package var roomShortages: [RoomShortage] {
        let now = context.world.clock.monotonic()
        return context.recentFailures.withLock { $0.room.shortages(at: now) }
    }

    package var failsReads: Bool { isRecent(context.recentFailures.withLock { $0.read }) }

    /// A write has failed for lack of space, and either that was lately or the disk has next to none. Blocks.
    package var refusesWrites: Bool {
        guard isFull else { return false }
        return isRecent(context.recentFailures.withLock { $0.write })
            || (try? context.world.files.capacity(path).free) ?? 0 < 1 << 20
    }

    private func isRecent(_ time: MonotonicTime?) -> Bool {
        time.map { context.world.clock.monotonic().milliseconds(since: $0) < RecentFailures.memory }
            ?? false
    }
}

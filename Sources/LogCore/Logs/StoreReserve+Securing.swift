internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Room for an append to several partitions, which cannot take back what it has written to the first.
///
/// | free space | what happens |
/// |---|---|
/// | ample | nothing more than the one call that measures it |
/// | scarce | the store's other appends wait until this one is written |
/// | too little, or the last write has failed | the same, but first as many bytes are written to a file without a name |
///
/// That write decides, because a file system does not report quotas, compression or the blocks that it keeps
/// for root. If it fails, the directory counts as full, as after any other write.
extension StoreReserve {
    /// With so much free space beyond its own needs, an append does not hold up others.
    private static let ampleBytes = 64 << 20
    private static let blockBytes = 4 << 10
    private static let probeName = "apus-room.tmp"

    /// Runs `write` if batches of `bytes` fit in so many partitions.
    ///
    /// - Parameter write: must not call `requireWhole`.
    /// - Throws: `storageFull` without running it.
    func securing(
        _ bytes: Int, in partitions: Int, for write: () throws(LogStoreError) -> Void
    ) throws(LogStoreError) {
        try requireWhole()
        guard let directory = owned, let (total, free) = capacity else { return try write() }
        // Index entries, and the rest of each file's last block.
        let needed = bytes + bytes / 128 + min(partitions * Self.blockBytes, total / 64)
        if free - Self.ampleBytes >= 8 * needed, !directory.isFull { return try write() }
        try turn.withLock { (_) throws(LogStoreError) in
            isTurnTaken.store(true, ordering: .sequentiallyConsistent)
            defer { isTurnTaken.store(false, ordering: .sequentiallyConsistent) }
            try requireNothingLent()
            if directory.isFull || capacity?.free ?? 0 < needed { try probe(needed, in: directory) }
            try write()
        }
    }

    private func probe(_ bytes: Int, in directory: LogDirectory) throws(LogStoreError) {
        let (files, path) = (directory.context.world.files, directory.path + "/" + Self.probeName)
        do throws(LogError) {
            try directory.context.writing { () throws(FileError) in
                let file = try files.open(path, .replace)
                try files.remove(path)
                // Some file systems free a removed file's blocks only later.
                defer { try? file.truncate(to: 0) }
                for position in stride(from: 0, to: bytes, by: Self.filler.count) {
                    let count = min(bytes - position, Self.filler.count)
                    try file.write(Self.filler.slice(0..<count), at: position)
                }
            }
        } catch {
            guard case .io(let cause) = error, cause.isNoSpace else { throw LogStoreError(error) }
            throw .storageFull(path: directory.path)
        }
    }
}

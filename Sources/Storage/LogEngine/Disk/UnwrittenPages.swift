internal import ApusPrimitives

/// Finds cached pages that never reached the disk, and writes them again.
///
/// After a failed sync, Linux keeps the pages that it could not write and never tries them again. Without a reboot,
/// recovery would find them intact and count them as flushed. Dropping them is not enough: the file system may then
/// fail to read that part, which looks like a bad sector with acknowledged records.
enum UnwrittenPages {
    /// The cache frees only whole groups of pages, which are aligned and at most this large.
    private static let step = 2 << 20

    /// Returns when reads of the file from `start` on show only what is on the disk, or what the next sync writes. Blocks.
    ///
    /// - Parameter syncsFirst: the file may have changed pages. Those would stay, with their parts that were not written.
    static func repair(
        _ path: String, from start: Int = 0, syncsFirst: Bool = false, _ context: DirectoryContext
    ) throws(LogError) {
        let files = context.world.files
        let size = try context.reading { () throws(FileError) in
            try files.attributes(path)?.size ?? 0
        }
        guard start < size else { return }
        let opened = try context.reading { () throws(FileError) in try files.open(path, .readWrite)
        }
        guard let file = opened as? any CachedFile else { return }
        try context.committing { () throws(FileError) in
            if syncsFirst { try file.synchronize() }
            var isRewritten = false
            for aligned in stride(from: start - start % step, to: size, by: step) {
                let range = max(aligned, start)..<min(aligned + step, size)
                // Recovery reports what cannot be read at all.
                guard let cached = try? file.read(count: range.count, at: range.lowerBound) else {
                    continue
                }
                file.dropPages(aligned..<aligned + step)
                if (try? file.read(count: range.count, at: range.lowerBound)) == cached { continue }
                do throws(FileError) {
                    try file.write(cached, at: range.lowerBound)
                } catch  where error.isNoSpace {
                    // Recovery then finds what the disk has.
                }
                isRewritten = true
            }
            guard isRewritten else { return }
            context.world.log(.warn, "\(path) had pages that were not on the disk")
            try file.synchronize()
        }
    }
}

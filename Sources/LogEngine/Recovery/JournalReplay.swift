internal import ApusPrimitives

/// Writes the entries of a directory's journal back to their segments, before any log is opened.
///
/// It writes, syncs the segments, and only then removes the journal. So after a crash at any step, the next
/// start does the same again.
struct JournalReplay {
    let context: DirectoryContext

    private var files: any FileSystem { context.world.files }
    private var path: String { JournalFile.path(in: context.path) }

    /// - Parameter isClean: the directory has the clean-shutdown marker.
    /// - Throws: `io`, also if the disk has no room for the records; `offline`. The journal stays then.
    func run(isClean: Bool) throws(LogError) {
        let exists = try context.reading { () throws(FileError) in
            try files.attributes(context.path + "/" + JournalFile.directoryName) != nil
        }
        guard exists else { return }
        let journal = try context.reading { () throws(FileError) in
            try JournalFile.read(in: context.path, files)
        }
        if let journal {
            // The journal is removed before the marker is written, so with both it is out of date.
            if isClean { try drop(journal) } else { try replay(journal) }
        }
        try Journal.remove(from: context)
    }

    /// Keeps a copy if the segments lack records of the journal. Only the operator knows whether a power cut
    /// has taken those, or the earlier release has removed them on purpose.
    private func drop(_ journal: JournalFile) throws(LogError) {
        let reason = "\(path) is dropped, because an earlier release has used the directory since"
        let lost = try context.reading { () throws(FileError) in
            try journal.lostRuns(in: context.path, files)
        }
        if lost.isEmpty {
            return context.world.log(
                .error, reason + ". If that followed a power cut, acknowledged records may be lost")
        }
        let copy = context.path + "/" + JournalFile.directoryName + ".dropped"
        try context.writing { () throws(FileError) in
            try files.replaceDurably(
                copy, with: try files.readAll(path, limit: JournalFile.sizeLimit),
                directory: context.path)
        }
        context.world.log(
            .error,
            reason
                + ". It has records that \(lost.count) segments lack, and is kept as \(copy). If a "
                + "power cut has taken them, see docs/operating/durability.md before anything is appended"
        )
    }

    private func replay(_ journal: JournalFile) throws(LogError) {
        if journal.generation == nil {
            context.world.log(.warn, "\(path) has no valid header: it is unfinished or damaged")
        }
        if let position = journal.damage {
            context.world.log(
                .error,
                "\(path) is damaged at position \(position): acknowledged records may be lost")
        }
        let (segments, step) = (journal.segments, max(context.pool.limit / 2, 1))
        for start in stride(from: 0, to: segments.count, by: step) {
            var written: [any File] = []
            for (id, runs) in segments[start..<min(start + step, segments.count)] {
                let file = try context.writing { () throws(FileError) in
                    try write(runs, to: context.path + "/" + id.path)
                }
                if let file { written.append(file) }
            }
            try context.committing { [written] () throws(FileError) in
                try context.syncs.synchronize(files: written.count, inSteps: written.count) {
                    (number) throws(FileError) in try written[number].synchronize()
                }
            }
        }
        context.world.log(.info, "\(path): replayed into \(segments.count) segments")
    }

    /// Returns the file to sync; nil if it is gone.
    private func write(
        _ runs: [JournalFile.Run], to segment: String
    ) throws(FileError) -> (any File)? {
        guard try files.attributes(segment) != nil else {
            context.world.log(.warn, "\(segment) is gone: its entries in \(path) are dropped")
            return nil
        }
        let file = try files.open(segment, .readWrite)
        for run in runs {
            let comparison = run.compare(with: file, size: try file.size())
            if comparison == .foreign {
                context.world.log(
                    .error,
                    "\(segment) does not fit its entry in \(path) at position \(run.position), which is "
                        + "dropped: the file was changed or damaged since")
                continue
            }
            // Also what is present. After a failed sync, the kernel has pages that it will never write.
            do throws(FileError) {
                try file.write(run.bytes, at: run.position)
            } catch  where error.isNoSpace && comparison == .present {
                continue
            }
        }
        return file
    }
}

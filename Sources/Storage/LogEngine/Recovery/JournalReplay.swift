internal import ApusPrimitives

/// Writes the entries of a directory's journal back to their segments, before any log is opened.
///
/// It writes, syncs the segments, and only then removes the journal. So after a crash at any step, the next
/// start does the same again.
///
/// A journal is removed only if it is intact and the segments have all its entries. Any other becomes a
/// `KeptJournal`. Replay leaves no hole in a log: entries that follow lost bytes of their segment stay there.
///
/// On a full disk it takes the space that the journal's files hold after their frames (`JournalHalf`).
struct JournalReplay {
    let context: DirectoryContext

    private var files: any FileSystem { context.world.files }
    private var directory: String { context.path + "/" + JournalFile.directoryName }
    private var path: String { JournalFile.path(in: context.path) }

    /// - Parameter marker: what has the name of the clean-shutdown marker.
    /// - Returns: the journal, if it is kept. Acknowledged records may then be missing from the logs.
    /// - Throws: `io`, also if even that space is not enough for the records; `offline`. The journal stays then.
    func run(marker: FileAttributes.Kind?) throws(LogError) -> KeptJournal? {
        let hasBarrier = marker == .directory
        let exists = try context.reading { () throws(FileError) in
            try files.attributes(directory) != nil
        }
        guard exists || hasBarrier else { return nil }
        let journal = try context.reading { () throws(FileError) in
            try JournalFile.read(in: context.path, files)
        }
        var kept: KeptJournal?
        if let journal {
            // The journal is removed before the marker is written, so with both it is out of date.
            let leftovers =
                try marker == nil || hasBarrier ? replayMakingRoom(journal) : drop(journal)
            if !leftovers.isEmpty || !journal.damage.isEmpty || wasBeingKept {
                kept = try keep(journal, leftovers)
            }
        }
        try Journal.remove(from: context)
        return kept
    }

    /// An earlier start has begun to write leftovers beside the journal's file.
    private var wasBeingKept: Bool {
        let names = (try? files.list(directory)) ?? []
        return names.contains { PartitionDirectoryName($0) != .other }
    }

    // MARK: Replaying

    /// Returns the entries that the segments lack. Only the operator knows whether a power cut has taken those,
    /// or the earlier release has removed them on purpose.
    private func drop(_ journal: JournalFile) throws(LogError) -> JournalFile.Leftovers {
        context.world.log(
            .error,
            "\(path) is not replayed, because an earlier release has used the directory since. If that "
                + "followed a power cut, acknowledged records may be lost")
        return try context.reading { () throws(FileError) -> JournalFile.Leftovers in
            let lost = try journal.lostRuns(in: context.path, files)
            return try journal.segments.compactMap { id, _ in lost[id.path].map { (id, $0) } }
                + journal.unfitRuns(in: context.path, files)
        }
    }

    /// Damaged files stay as they are, because they will be kept.
    private func replayMakingRoom(
        _ journal: JournalFile
    ) throws(LogError) -> JournalFile.Leftovers {
        do throws(LogError) {
            return try replay(journal)
        } catch .io(let error) where error.isNoSpace && journal.damage.isEmpty {
            try context.committing { () throws(FileError) in
                for (path, end) in journal.ends {
                    let file = try files.open(path, .readWrite)
                    try file.truncate(to: min(end, try file.size()))
                    try file.synchronize()
                }
            }
            return try replay(journal)
        }
    }

    /// Returns the entries that do not fit their segments.
    private func replay(_ journal: JournalFile) throws(LogError) -> JournalFile.Leftovers {
        var leftovers: JournalFile.Leftovers = []
        let (segments, step) = (journal.segments, max(context.pool.limit / 2, 1))
        try context.synchronizeLeftovers(ofLogs: segments.count)
        for start in stride(from: 0, to: segments.count, by: step) {
            var written: [any File] = []
            for (id, runs) in segments[start..<min(start + step, segments.count)] {
                let unfit = try context.writing { () throws(FileError) -> [JournalFile.Run] in
                    let segment = context.path + "/" + id.path
                    guard try files.attributes(segment) != nil else { return runs }
                    let file = try files.open(segment, .readWrite)
                    let fit = try journal.fit(runs, in: file)
                    try write(fit, to: file)
                    written.append(file)
                    return fit.unfit
                }
                if !unfit.isEmpty { leftovers.append((id, unfit)) }
            }
            try context.committing { [written] () throws(FileError) in
                try context.syncs.synchronize(files: written.count, inSteps: written.count) {
                    (number) throws(FileError) in try written[number].synchronize()
                }
            }
        }
        context.world.log(.info, "\(path): replayed into \(segments.count) segments")
        return leftovers
    }

    /// Also writes what is present. After a failed sync, the kernel has pages that it will never write.
    private func write(_ fit: JournalFile.Fit, to file: any File) throws(FileError) {
        for (run, isPresent) in fit.fitting {
            do throws(FileError) {
                try file.write(run.bytes, at: run.position)
            } catch  where error.isNoSpace && isPresent {
                continue
            }
        }
    }

    // MARK: Keeping

    private func keep(
        _ journal: JournalFile, _ leftovers: JournalFile.Leftovers
    ) throws(LogError) -> KeptJournal {
        let kept = KeptJournal.new(
            in: context.path, journal.damage.isEmpty ? .dropped : .damaged,
            unique: .random(context.world.random))
        // The journal's file has the same records, so a full disk need not stop the start.
        try context.writingIfRoom("readable copies of the records in \(path)") {
            () throws(FileError) in
            for (id, runs) in leftovers { try copy(runs, of: id.partition) }
            try files.synchronizeDirectory(directory)
        }
        try context.committing { () throws(FileError) in
            try files.rename(directory, to: kept.path)
            try files.synchronizeDirectory(context.path)
        }
        let problem = journal.damage.first.map {
            "\($0.path) is damaged at position \($0.range.lowerBound)"
        }
        context.world.log(
            .error,
            "\(problem ?? path + " has records that the logs lack"), so acknowledged records may be lost. "
                + "It is kept in \(kept.path): read that with apus log dump, then remove it")
        for (id, runs) in leftovers {
            context.world.log(
                .error,
                "log \(id.partition) lacks records of the journal from offset "
                    + "\(runs.first?.firstOffset ?? .zero) on: they are in \(kept.path)/\(id.partition)"
            )
        }
        return kept
    }

    /// Writes each run as a segment beside the journal's file.
    private func copy(_ runs: [JournalFile.Run], of partition: TopicPartition) throws(FileError) {
        let folder = directory + "/\(partition)"
        try files.createDirectory(folder)
        for run in runs {
            let name = LogFileName.name(run.firstOffset, .log)
            try files.replace(folder + "/" + name, with: run.bytes)
        }
        try files.synchronizeDirectory(folder)
    }
}

internal import ApusPrimitives

/// What cleaning does to the names of files: outside the lock that appends and reads take, and
/// while nobody else renames, cuts or removes any.
extension LogCleaner {
    /// Makes the files for what becomes of a group of segments.
    func createCleanedSegment(
        of group: ArraySlice<CleanableSegment>, cutCount: Int, isTransactional: Bool,
        _ configuration: LogConfiguration
    ) throws(LogError) -> CleanedSegment {
        try log.restructure { () throws(LogError) in
            let model = try log.withContents { (contents, _) throws(LogError) in
                try contents.model(of: group, cutCount: cutCount)
            }
            return try context.writing { () throws(FileError) in
                try CleanedSegment(
                    at: group.first?.baseOffset ?? model.baseOffset, like: model,
                    indexInterval: configuration.indexIntervalBytes,
                    isTransactional: isTransactional,
                    // Past the pool: what lets go of its descriptor has to find its path again, and
                    // these files change their names.
                    files: context.world.files)
            }
        }
    }

    /// Removes what a group that is given up has left; on return that is on disk, so that no later
    /// crash finds it beside the result of another group.
    func discard(_ cleaned: CleanedSegment) throws(LogError) {
        try log.restructure { () throws(LogError) in
            // The directory of a log that is closed may have another owner.
            let directory = try log.withContents { (contents, _) throws(LogError) in
                contents.directory
            }
            try context.committing { () throws(FileError) in
                try context.files.removeIfPresent(cleaned.segment.paths)
            }
            try context.synchronizeNames(in: directory)
        }
    }

    /// Puts a finished segment in the place of those it was made from. On return it is in use and
    /// the change is on disk; see `CleaningRound` for what a crash on the way leaves.
    ///
    /// Readers that hold a region of an original read on: its files have other names, and go after
    /// `file.delete.delay.ms`.
    ///
    /// - Throws: `cleaningAbandoned` where one of the originals is no longer there as it was; then
    ///   nothing has changed.
    func replace(
        _ group: ArraySlice<CleanableSegment>, with cleaned: CleanedSegment, cutCount: Int,
        _ configuration: LogConfiguration
    ) throws(LogError) {
        try log.restructure { () throws(LogError) in
            let model = try log.withContents { (contents, _) throws(LogError) in
                try contents.model(of: group, cutCount: cutCount)
            }
            // Where nothing is known of a segment without timestamps but its file's age, it stays.
            let modified = try context.reading { () throws(FileError) in
                try context.files.attributes(model.path(.log))?.modified
            }
            // Before the files are renamed: reads find the originals by their names. What was
            // cleaned away is missed by nobody, whether the renames reach the disk or not.
            let (originals, snapshots) = try log.withContents { (contents, _) throws(LogError) in
                try contents.install(cleaned, inPlaceOf: group, cutCount: cutCount)
            }
            try context.committing { () throws(FileError) in
                try context.files.removeIfPresent(snapshots)
                // Or a crash could lose one `.cleaned` by its name and keep the `.swap` of another,
                // which would pass for a finished result.
                try context.files.synchronizeDirectory(model.directory)
                if let modified {
                    try context.files.setModified(cleaned.segment.path(.log), to: modified)
                }
            }
            try rename(cleaned, replacing: originals, configuration)
            try log.withContents { (contents, _) throws(LogError) in contents.settle(cleaned) }
        }
    }

    /// The renames, in the order that `CleaningRound` explains.
    private func rename(
        _ cleaned: CleanedSegment, replacing originals: [Segment], _ configuration: LogConfiguration
    ) throws(LogError) {
        let (files, made) = (context.files, cleaned.segment)
        let live = { (kind: LogFileName.Kind) in
            made.directory + "/" + LogFileName.name(made.baseOffset, kind)
        }
        var indexes = [LogFileName.Kind.index, .timeindex]
        if cleaned.hasAborted { indexes.append(.txnindex) }
        try context.committing { () throws(FileError) in
            if !cleaned.hasAborted { try files.removeIfPresent([made.path(.txnindex)]) }
            for kind in indexes + [.log] {
                try files.rename(made.path(kind), to: live(kind) + ".swap")
            }
            try files.synchronizeDirectory(made.directory)
        }
        let due = context.world.clock.monotonic().adding(
            milliseconds: configuration.fileDeleteDelayMilliseconds)
        for segment in originals { try context.deleteLater(segment.paths, due: due) }
        try context.committing { () throws(FileError) in
            try files.synchronizeDirectory(made.directory)
            try files.rename(live(.log) + ".swap", to: live(.log))
            try files.synchronizeDirectory(made.directory)
            for kind in indexes { try files.rename(live(kind) + ".swap", to: live(kind)) }
            try files.synchronizeDirectory(made.directory)
        }
    }
}

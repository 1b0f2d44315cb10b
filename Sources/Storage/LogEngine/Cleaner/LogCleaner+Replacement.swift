internal import ApusPrimitives

/// Creates, removes and renames the files of a round. All of it runs under `restructuring`, and outside
/// the lock that appends and reads take.
extension LogCleaner {
    /// Creates the `.cleaned` files for a group of segments.
    func createCleanedSegment(
        of group: ArraySlice<CleanableSegment>, truncationCount: Int, isTransactional: Bool,
        _ configuration: LogConfiguration
    ) throws(LogError) -> CleanedSegment {
        try log.restructure { () throws(LogError) in
            let model = try log.withContents { (contents, _) throws(LogError) in
                try contents.model(of: group, truncationCount: truncationCount)
            }
            return try context.writing { () throws(FileError) in
                try CleanedSegment(
                    at: group.first?.baseOffset ?? model.baseOffset, like: model,
                    indexInterval: configuration.indexIntervalBytes,
                    isTransactional: isTransactional,
                    // Not through the pool, which reopens files by their paths. These files will be
                    // renamed.
                    files: context.unpooledFiles)
            }
        }
    }

    /// Durably removes the files of an abandoned group, so that no later crash finds them beside
    /// another group's.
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

    /// Replaces a group of segments with its cleaned result. The change is on disk when this returns.
    /// `CleaningRound` lists what a crash leaves.
    ///
    /// Readers that hold a slice of an original can still read it, until `file.delete.delay.ms` has
    /// passed.
    ///
    /// - Throws: `cleaningAbandoned` if one of the originals has changed. The log is then unchanged.
    func replace(
        _ group: ArraySlice<CleanableSegment>, with cleaned: CleanedSegment, truncationCount: Int,
        _ configuration: LogConfiguration
    ) throws(LogError) {
        try log.restructure { () throws(LogError) in
            let model = try log.withContents { (contents, _) throws(LogError) in
                try contents.model(of: group, truncationCount: truncationCount)
            }
            // Keep the modification time, which says when the records arrived.
            let modified = try context.reading { () throws(FileError) in
                try context.files.attributes(model.path(.log))?.modified
            }
            // Switch readers over before the renames, because they open the originals by name. No
            // reader needs the removed records, whether or not the renames reach the disk.
            let (originals, snapshots) = try log.withContents { (contents, _) throws(LogError) in
                try contents.install(cleaned, inPlaceOf: group, truncationCount: truncationCount)
            }
            try context.committing { () throws(FileError) in
                try context.files.removeIfPresent(snapshots)
                // Otherwise a crash could lose a `.cleaned` file and keep another's `.swap`, which
                // would look like a finished result.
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

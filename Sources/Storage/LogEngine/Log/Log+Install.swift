package import ApusPrimitives
package import ApusRecordFormat

/// What a log needs to continue an archive without its records.
package struct ArchiveState: Sendable {
    package let head: ArchiveHead
    fileprivate let epochs: LeaderEpochs
    fileprivate let producers: Bytes

    /// - Parameters:
    ///   - epochs: those of the archive's records.
    ///   - producers: a producer snapshot as of the head's end.
    package init(head: ArchiveHead, epochs: [LeaderEpochs.Entry], producers: Bytes) {
        self.head = head
        self.producers = producers
        var entries = epochs.filter { $0.start < head.end }
        // Compaction may have left a gap before the first record.
        if let first = entries.first { entries[0].start = min(first.start, head.start) }
        self.epochs = LeaderEpochs(checkpoint: entries)
    }
}

/// Makes a log meet its archive.
extension Log {
    /// The first offset from which the log has other records than the archive; nil if it only has fewer.
    package func divergence(from archive: ArchiveState) throws(LogError) -> Offset? {
        try withContents { (contents, _) throws(LogError) in
            contents.divergence(from: archive.epochs, below: archive.head.end)
        }
    }

    /// Takes the epochs that the log lacks from the archive, and keeps the records. Blocks.
    package func restoreEpochs(from archive: ArchiveState) throws(LogError) {
        try restructure { () throws(LogError) in
            try withContents { (contents, _) throws(LogError) in
                guard contents.archive?.id == archive.head.archive,
                    contents.standing(toward: archive.head) == .lacksEpochs
                else { return }
                contents.restoreEpochs(archive.epochs, below: archive.head.end)
            }
            try writeEpochs()
        }
    }

    /// Empties the log, which continues at the archive's end with its epochs and producers. A crash leaves the
    /// old log or the new one (`StagedInstall`). Nobody may append meanwhile. Blocks.
    ///
    /// - Throws: `io` or `corrupt`, with the records unchanged; `offline`.
    package func install(_ archive: ArchiveState) throws(LogError) {
        let (head, now) = (archive.head, context.world.clock.wall())
        let staged = StagedInstall(directory: directoryPath, end: head.end)
        let producers = try Self.producers(in: archive.producers, from: "the archive's last piece")
        guard head.end <= .largestBase else { throw .offsetsExhausted(head.end) }
        if state.withLock({ $0.archiveNote == .unknown }) { noteArchive(head.archive, head: head) }
        try restructure { () throws(LogError) in
            try store(ArchiveFile(archive: head.archive, start: head.start, installedAt: head.end))
            try lowerCheckpointsToZero { () throws(LogError) in
                try staged.decide(epochs: archive.epochs, producers: archive.producers, context)
                let old = try withContents { (contents, configuration) throws(LogError) in
                    let old = contents.forgetRecords(startingAt: head.end, now: now, configuration)
                    contents.epochs.replace(with: archive.epochs)
                    contents.epochs.truncate(toStart: contents.earliestOffset)
                    contents.producers.restore(producers, now: now)
                    contents.highWatermark = head.end
                    return old
                }
                try complete(staged, replacing: old, archive.epochs)
            }
        }
    }

    private func complete(
        _ staged: StagedInstall, replacing old: EmptiedLog, _ epochs: LeaderEpochs
    ) throws(LogError) {
        let fresh = try old.replace(context)
        try epochFile.withLock { (file) throws(LogError) in
            file.wasOvertaken = true
            try staged.complete(context)
            try withContents { (contents, _) throws(LogError) in
                (contents.segments, contents.snapshots) = ([fresh], [staged.end])
                contents.epochs.noteWrite(of: epochs)
                contents.checkAll()
            }
        }
    }

    /// Gives an empty copy the producers that `source` had where the copy starts, if earlier records are in an
    /// archive. Their transactions may still be open. Returns false if the source has moved on since. Blocks.
    package func takeProducers(of source: Log) throws(LogError) -> Bool {
        let start = try logStartOffset
        let path = source.directoryPath + "/" + LogFileName.name(start, .snapshot)
        guard try source.earliestOffset < start else { return true }
        guard let bytes = try source.context.readSmallFile(path), !bytes.isEmpty else {
            return try source.logStartOffset <= start
        }
        let producers = try Self.producers(in: bytes, from: path)
        let now = context.world.clock.wall()
        try withContents { (contents, _) throws(LogError) in
            contents.producers.restore(producers, now: now)
            try context.writing { () throws(FileError) in try contents.writeSnapshot(at: start) }
        }
        return true
    }

    private static func producers(
        in snapshot: Bytes, from origin: String
    ) throws(LogError) -> [(ProducerID, ProducerEntry)] {
        do { return try ProducerSnapshot.decode(snapshot) } catch {
            throw .corrupt(file: origin, position: 0, reason: "\(error)")
        }
    }
}

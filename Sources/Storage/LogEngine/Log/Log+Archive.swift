package import ApusPrimitives
package import ApusRecordFormat

/// A log whose older records are in an archive.
///
/// `logStartOffset` stays the first offset on the disk, and `earliestOffset` is the archive's start. The
/// owner takes `delete` and `compact` out of the log's settings: only a head's start and eviction remove records.
extension Log {
    /// Tells the log of its archive, without opening it. Records below the head's start count as deleted.
    ///
    /// - Parameter id: nil if the topic is not tiered.
    package func noteArchive(_ id: UUID128?, head: ArchiveHead?) {
        let note: ArchiveNote = head.map { .head($0) } ?? id.map { .headless($0) } ?? .untiered
        state.withLock { state in
            if state.archiveNote == note { return }
            if note != .untiered || state.archiveNote != .unknown {
                (state.quietUntil, state.found) = (nil, nil)
            }
            state.archiveNote = note
            state.contents?.apply(note)
        }
    }

    /// The first offset that can be read, from the archive or from the disk.
    package var earliestOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.earliestOffset }
        }
    }

    package func standing(toward head: ArchiveHead) throws(LogError) -> ArchiveStanding {
        try withContents { (contents, _) throws(LogError) in contents.standing(toward: head) }
    }

    /// Writes `apus-archive`, or removes it once the topic is not tiered. Blocks.
    package func storeArchiveFile() throws(LogError) {
        try restructure { () throws(LogError) in
            let (due, link) = try withContents { (contents, _) throws(LogError) in
                (contents.dueArchiveFile, contents.archive)
            }
            if let due { return try store(due) }
            guard let link, link.id == nil else { return }
            try context.committing { () throws(FileError) in
                try context.files.removeIfPresent([directoryPath + "/" + ArchiveFile.fileName])
            }
            try withContents { (contents, _) throws(LogError) in
                contents.archive?.stored = nil
                if contents.archive?.id == nil { contents.archive = nil }
            }
        }
    }

    /// - Precondition: `restructuring` is held.
    func store(_ file: ArchiveFile) throws(LogError) {
        let directory = directoryPath
        try context.writing { () throws(FileError) in
            try context.files.replace(directory + "/" + ArchiveFile.fileName, with: file.encoded())
        }
        try context.synchronizeNames(in: directory)
        try withContents { (contents, _) throws(LogError) in
            var link = contents.archive ?? ArchiveLink(id: nil, start: Offset(.max))
            link.stored = file
            contents.archive = link
        }
    }

    // MARK: Eviction

    /// Deletes the archived segments beyond a local retention, and returns their bytes. It deletes none unless the
    /// log meets the head, which must be one that `noteArchive` has had. Blocks.
    ///
    /// - Parameters:
    ///   - bytes, milliseconds: negative for no limit.
    ///   - bound: no segment that ends above it is deleted.
    @discardableResult
    package func evict(
        under head: ArchiveHead, keepingBytes bytes: Int64, milliseconds: Int64,
        below bound: Offset = Offset(.max), now: ClusterTime
    ) throws(LogError) -> Int {
        let end = try evictionEnd(
            under: head, keepingBytes: bytes, milliseconds: milliseconds, below: bound, now: now)
        guard let target = end else { return 0 }
        // From here on only the epochs and the snapshot at `target` tell of the evicted records.
        let isFlushed = try succeedsIfRoom { () throws(LogError) in try flush() }
        return try restructure { () throws(LogError) in
            let (count, size) = try withContents { (contents, _) throws(LogError) -> (Int, Int) in
                let durable = isFlushed ? target : contents.checkpointedEnd.advanced(by: -1)
                guard contents.mayEvict(under: head),
                    let count = contents.segmentIndex(for: min(target, durable))
                else { return (0, 0) }
                precondition(
                    contents.segments[count].baseOffset <= head.nextOffset,
                    "an eviction would delete records that the archive lacks")
                contents.startOffset = max(
                    contents.startOffset, contents.segments[count].baseOffset)
                return (count, contents.segments[..<count].reduce(0) { $0 + $1.size })
            }
            if count > 0 { try deleteOldest(count) }
            return size
        }
    }

    /// Where the log would start after `evict`; nil if that would delete nothing. It rolls if the active segment is
    /// to go. Blocks.
    package func evictionEnd(
        under head: ArchiveHead, keepingBytes bytes: Int64, milliseconds: Int64,
        below bound: Offset = Offset(.max), now: ClusterTime
    ) throws(LogError) -> Offset? {
        var local = configuration
        (local.cleanup, local.retentionBytes) = (.delete, bytes)
        local.retentionMilliseconds = milliseconds
        local.retentionStart = .none
        try storeArchiveFile()
        return try prepareEviction(under: head, local, below: bound, now: now)
    }

    private func prepareEviction(
        under head: ArchiveHead, _ local: LogConfiguration, below bound: Offset, now: ClusterTime
    ) throws(LogError) -> Offset? {
        try restructure { () throws(LogError) -> Offset? in
            try withContents { (contents, _) throws(LogError) -> Offset? in
                guard contents.mayEvict(under: head) else { return nil }
                let end = min(
                    head.nextOffset, bound, contents.highWatermark ?? contents.endOffset,
                    contents.endOffset)
                var count = try contents.countDeletable(
                    now: now, byAge: true, isEviction: true, highWatermark: end, local)
                if count == contents.segments.count,
                    try !contents.rollForDeletion(now: now.stamp, local)
                {
                    count -= 1
                }
                return count > 0 ? contents.segments[count].baseOffset : nil
            }
        }
    }

    /// For a disk that fills up: the end and the age of the oldest segment, if it could be evicted.
    ///
    /// - Parameter least: a smaller active segment stays. A larger one that is partly archived is rolled, or it
    ///   would never be wholly archived.
    package func oldestEvictable(
        under head: ArchiveHead, activeBytes least: Int, now: Timestamp
    ) throws(LogError) -> (end: Offset, latest: Timestamp)? {
        try restructure { () throws(LogError) in
            try withContents {
                (contents, configuration) throws(LogError) -> (end: Offset, latest: Timestamp)? in
                let (first, end) = (contents.segments[0].baseOffset, contents.end(ofSegment: 0))
                let isActive = contents.activeIndex == 0
                guard contents.standing(toward: head) == .meets, first < head.nextOffset,
                    !isActive || contents.segments[0].size >= least
                else { return nil }
                if end <= head.nextOffset {
                    return (end, try contents.evictionTime(ofSegment: 0, now: now))
                }
                if isActive { try contents.roll(at: end, now: now, configuration) }
                return nil
            }
        }
    }
}

internal import ApusPrimitives
internal import ApusRecordFormat

/// One segment: a `.log` file and its indexes. Files are opened at first use. The log's lock guards it.
///
/// Invariants:
/// - The first `size` bytes of the `.log` file are whole batches with ascending offsets.
/// - Index entries ascend, and each points at the start of a batch below `size`.
/// - An empty segment has no first timestamp.
struct Segment: Sendable {
    /// The greatest timestamp, and the last offset of the first batch that has it.
    struct TimeMark: Sendable, Equatable {
        var timestamp: Timestamp
        var offset: Offset
    }

    let baseOffset: Offset
    let directory: String
    /// Ends the names of its files. It is empty, except while cleaning writes the segment.
    let suffix: String
    private(set) var size: Int
    /// When this process created or opened the segment. It gives the age of one without timestamps.
    let created: Timestamp
    /// Subtracted from `segment.ms`, so that partitions that were created together do not roll
    /// together.
    let jitter: Int64
    private var file: (any File)?
    var offsetIndex: IndexFile<OffsetIndexEntry>
    var timeIndex: IndexFile<TimeIndexEntry>
    /// nil if no marker in this segment has aborted a transaction. There is no file then.
    var transactionIndex: IndexFile<AbortedTransaction>?
    private var bytesSinceIndexEntry = 0
    /// nil until it is known. Its timestamp is `.none` in a segment without timestamps.
    private(set) var latest: TimeMark?
    /// Whether `latest`, which comes from the batch headers, can be trusted.
    var recordTimes: RecordTimes
    /// The first batch's time, from which the segment's age counts.
    private(set) var firstTimestamp: Timestamp?
    /// The `.log` file has changed since the last sync.
    private var needsSync = false
    /// The segment has been used since the last housekeeping.
    private(set) var wasTouched = true
    /// The offset index and the time index wait to be rebuilt.
    var lacksIndexes = false
    /// The transaction index waits to be rebuilt, and reading it throws.
    var lacksAborted = false
    var trusted: TrustedRanges

    /// A segment whose files exist. It has a transaction index if `isTransactional`.
    init(
        baseOffset: Offset, directory: String, suffix: String = "", size: Int,
        isTransactional: Bool = false, recordTimes: RecordTimes, created: Timestamp, jitter: Int64
    ) {
        self.recordTimes = recordTimes
        self.baseOffset = baseOffset
        self.directory = directory
        self.suffix = suffix
        self.size = size
        self.created = created
        self.jitter = jitter
        trusted = TrustedRanges(at: created)
        let path = directory + "/"
        offsetIndex = IndexFile(path: path + LogFileName.name(baseOffset, .index) + suffix)
        timeIndex = IndexFile(path: path + LogFileName.name(baseOffset, .timeindex) + suffix)
        if isTransactional {
            transactionIndex = IndexFile(
                path: path + LogFileName.name(baseOffset, .txnindex) + suffix)
        }
        if size == 0 { latest = TimeMark(timestamp: .none, offset: baseOffset) }
    }

    /// Creates an empty segment, and replaces any files that have its names.
    init(
        creatingAt baseOffset: Offset, directory: String, suffix: String = "", created: Timestamp,
        jitter: Int64, files: any FileSystem
    ) throws(FileError) {
        self.init(
            baseOffset: baseOffset, directory: directory, suffix: suffix, size: 0,
            recordTimes: .asInHeaders, created: created, jitter: jitter)
        file = try files.open(path(.log), .replace)
        for kind in [LogFileName.Kind.index, .timeindex, .txnindex]
        where try files.attributes(path(kind)) != nil {
            try files.remove(path(kind))
        }
        offsetIndex = IndexFile(newAt: path(.index))
        timeIndex = IndexFile(newAt: path(.timeindex))
    }

    /// nil if the invariants hold, as far as memory shows. See `LogContents.checkAll`.
    var brokenInvariant: StaticString? {
        if size < 0 { return "a segment has a negative size" }
        if size == 0, firstTimestamp != nil { return "an empty segment has an age" }
        if let entry = offsetIndex.lastPending, Int(entry.position) >= size {
            return "an index entry points past its segment's end"
        }
        return nil
    }

    func path(_ kind: LogFileName.Kind) -> String {
        directory + "/" + LogFileName.name(baseOffset, kind) + suffix
    }

    /// The paths of its files, whether they exist or not.
    var paths: [String] {
        LogFileName.Kind.allCases.filter { $0 != .snapshot }.map(path)
    }

    ///
    /// An append seldom needs `files`. To get it would write to a reference count that all event loops share.
    mutating func opened(_ files: @autoclosure () -> any FileSystem) throws(FileError) -> any File {
        wasTouched = true
        if let file { return file }
        let opened = try files().open(path(.log), .readWrite)
        file = opened
        return opened
    }

    /// Closes the descriptors if the segment was not used since the last call. A cleaned segment keeps
    /// them until its files have their final names.
    mutating func closeIfIdle(_ files: any FileSystem) throws(FileError) {
        if !suffix.isEmpty { return }
        if wasTouched {
            wasTouched = false
            return
        }
        let isIndexOpen =
            offsetIndex.isOpen || timeIndex.isOpen || transactionIndex?.isOpen == true
        if file == nil, !isIndexOpen { return }
        try writeIndexes(files)
        file = nil
        offsetIndex.closeFile()
        timeIndex.closeFile()
        transactionIndex?.closeFile()
    }

    // MARK: Appending

    /// Appends batches. After an error the file may be longer than `size`, and the caller must call
    /// `restoreSize`.
    mutating func write(_ bytes: Bytes, _ files: @autoclosure () -> any FileSystem)
        throws(FileError)
    {
        let end = size
        needsSync = true
        try opened(files()).write(bytes, at: end)
        size = end + bytes.count
    }

    /// Writes several batches in one call.
    mutating func write(_ chunks: [Bytes], _ files: any FileSystem) throws(FileError) {
        let end = size
        needsSync = true
        try opened(files).write(chunks, at: end)
        size = chunks.reduce(end) { $0 + $1.count }
    }

    /// Truncates what a failed `write` has left.
    ///
    /// - Parameter isSynced: syncs the truncation. That is needed if whole batches may have been left,
    ///   because a crash could bring them back after the ones that replace them.
    mutating func restoreSize(_ files: any FileSystem, isSynced: Bool) throws(FileError) {
        let file = try opened(files)
        try file.truncate(to: size)
        if isSynced { try file.synchronize() }
    }

    /// Updates the greatest timestamp and the indexes for the batch at `position`.
    mutating func note(
        _ header: RecordBatchHeader, at position: Int, interval: Int,
        _ files: @autoclosure () -> any FileSystem
    ) throws(FileError) {
        if position == 0 { firstTimestamp = header.ageStart }
        if header.maxTimestamp > latest?.timestamp ?? .none {
            latest = TimeMark(timestamp: header.maxTimestamp, offset: header.lastOffset)
        }
        if bytesSinceIndexEntry > interval,
            let relative = relative(header.lastOffset), let place = Int32(exactly: position)
        {
            precondition(
                offsetIndex.lastPending?.position ?? -1 < place, "batches are indexed out of order")
            offsetIndex.append(OffsetIndexEntry(relativeOffset: relative, position: place))
            try appendTimeEntry(files())
            bytesSinceIndexEntry = 0
            if offsetIndex.isPendingFull {
                try writeIndexes(files())
            }
        }
        bytesSinceIndexEntry += header.sizeInBytes
    }

    /// Adds the greatest timestamp to the time index, unless it is there already. It is called before a
    /// roll or a close, so that the last entry has the segment's greatest timestamp.
    mutating func appendTimeEntry(_ files: any FileSystem) throws(FileError) {
        guard let latest, latest.timestamp > .none, let relative = relative(latest.offset) else {
            return
        }
        let entry = TimeIndexEntry(timestamp: latest.timestamp, relativeOffset: relative)
        if let last = try timeIndex.last(files), !entry.mayFollow(last) { return }
        timeIndex.append(entry)
    }

    /// Writes the pending index entries. The offset index and the time index exist afterwards.
    mutating func writeIndexes(_ files: any FileSystem) throws(FileError) {
        try writeAborted(files)
        try offsetIndex.writePending(files)
        try timeIndex.writePending(files)
    }

    /// The offset relative to the base offset; nil if it does not fit in an index entry.
    func relative(_ offset: Offset) -> Int32? {
        Int32(exactly: offset.distance(from: baseOffset)).flatMap { $0 >= 0 ? $0 : nil }
    }

    mutating func writeIndexesIfPending(_ files: any FileSystem) throws(FileError) {
        if offsetIndex.pendingCount + timeIndex.pendingCount > 0 { try writeIndexes(files) }
    }

    /// Makes the next flush sync the `.log` file.
    mutating func markUnsynced() { needsSync = true }

    /// Makes the next flush sync the indexes too. The last owner may have died before it synced their entries.
    mutating func markAllUnsynced() {
        needsSync = true
        offsetIndex.markUnsynced()
        timeIndex.markUnsynced()
        transactionIndex?.markUnsynced()
    }

    /// One of its files has changed since the last sync.
    var isUnsynced: Bool {
        needsSync || offsetIndex.needsSync || timeIndex.needsSync
            || transactionIndex?.needsSync ?? false
    }

    /// Opens the `.log` file and creates missing index files, so that the next opening need not rebuild
    /// them.
    mutating func createFiles(_ files: any FileSystem) throws(FileError) {
        _ = try opened(files)
        try offsetIndex.createFile(files)
        try timeIndex.createFile(files)
        try transactionIndex?.createFile(files)
    }

    /// The files that have to be synced. All files of the segment exist afterwards.
    mutating func filesToSynchronize(_ files: any FileSystem) throws(FileError) -> [any File] {
        try createFiles(files)
        var changed = [try opened(files).holding()]
        for file in [
            try offsetIndex.fileToSynchronize(files), try timeIndex.fileToSynchronize(files),
            try transactionIndex?.fileToSynchronize(files),
        ] {
            if let file { changed.append(file) }
        }
        return changed
    }

    /// Call this just before the files from `filesToSynchronize` are synced.
    mutating func noteSync() {
        needsSync = false
        file?.noteSynchronization()
        offsetIndex.noteSync()
        timeIndex.noteSync()
        transactionIndex?.noteSync()
    }

    // MARK: Bookkeeping for those who scan

    /// Resets the state that `note` keeps, before a scan notes batches from a known position on.
    mutating func resetMarks(latest: TimeMark?, bytesSinceIndexEntry: Int) {
        self.latest = latest
        self.bytesSinceIndexEntry = bytesSinceIndexEntry
    }

    /// Truncates the file at a batch boundary. The caller truncates the indexes.
    mutating func truncate(to position: Int, _ files: any FileSystem) throws(FileError) {
        precondition((0...size).contains(position), "a segment is truncated outside its bounds")
        needsSync = true
        trusted.forget(position..<Int.max)
        try opened(files).truncate(to: position)
        size = position
        if position == 0 { firstTimestamp = nil }
    }

    mutating func setFirstTimestamp(_ timestamp: Timestamp) { firstTimestamp = timestamp }

    mutating func noteTouched() { wasTouched = true }
}

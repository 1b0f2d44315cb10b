internal import ApusPrimitives
internal import ApusRecordFormat

/// The result of cleaning a group of segments, while it is written. Its files end with `.cleaned`.
struct CleanedSegment: Sendable {
    static let suffix = ".cleaned"

    private(set) var segment: Segment
    /// The transaction index is not empty.
    private(set) var hasAborted = false
    private var waiting: [Bytes] = []
    private var waitingBytes = 0
    private let indexInterval: Int

    /// Creates the files.
    ///
    /// - Parameters:
    ///   - model: the original segment whose age the new one inherits.
    ///   - isTransactional: the log has aborted transactions, so a transaction index may be needed.
    init(
        at base: Offset, like model: Segment, indexInterval: Int, isTransactional: Bool,
        files: any FileSystem
    ) throws(FileError) {
        segment = try Segment(
            creatingAt: base, directory: model.directory, suffix: Self.suffix,
            created: model.created, jitter: model.jitter, files: files)
        self.indexInterval = indexInterval
        if isTransactional {
            segment.transactionIndex = IndexFile(newAt: segment.path(.txnindex))
        }
        try segment.createFiles(files)
    }

    /// Adds an aborted transaction that still has data. Its marker must be the last batch.
    mutating func append(
        _ aborted: AbortedTransaction, _ files: any FileSystem
    ) throws(FileError) {
        hasAborted = true
        try segment.append(aborted, files)
    }

    /// Adds a batch after the last one. It is in the file after `write`.
    mutating func append(_ batch: RecordBatch, _ files: any FileSystem) throws(FileError) {
        try segment.note(
            batch.header, at: segment.size + waitingBytes, interval: indexInterval, files)
        waiting.append(batch.bytes)
        waitingBytes += batch.bytes.count
    }

    /// The segment that readers use until the files have their final names. It keeps their descriptors
    /// open.
    var installed: Segment {
        var installed = segment
        if !hasAborted { installed.transactionIndex = nil }
        return installed
    }

    var bytesWaiting: Int { waitingBytes }

    mutating func write(_ files: any FileSystem) throws(FileError) {
        if waiting.isEmpty { return }
        try segment.write(waiting, files)
        waiting.removeAll()
        waitingBytes = 0
    }

    /// Completes and syncs the files, but not their directory.
    mutating func finish(_ files: any FileSystem) throws(FileError) {
        try write(files)
        try segment.appendTimeEntry(files)
        try segment.writeIndexes(files)
        for file in try segment.filesToSynchronize(files) { try file.synchronize() }
        segment.noteSync()
    }
}

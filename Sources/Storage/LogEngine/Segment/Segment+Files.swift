internal import ApusPrimitives
internal import ApusRecordFormat

/// The least sizes of a segment's files, taken under the log's lock and compared without it.
struct ExpectedSegment: Sendable {
    /// How the files fall short.
    struct Shortfall: Equatable {
        /// The `.log` file is missing or too short.
        var records = false
        var indexes = false
        var aborted = false

        var isEmpty: Bool { self == Shortfall() }
    }

    let offsets: Range<Offset>
    let directory: String
    let size: Int
    /// nil for a file that need not exist.
    let offsetIndex: Int?
    let timeIndex: Int?
    let transactionIndex: Int?
    let lacksIndexes: Bool
    let lacksAborted: Bool

    func path(_ kind: LogFileName.Kind) -> String {
        directory + "/" + LogFileName.name(offsets.lowerBound, kind)
    }

    func shortfall(_ files: any FileSystem) throws(FileError) -> Shortfall {
        func isShort(_ kind: LogFileName.Kind, of least: Int?) throws(FileError) -> Bool {
            guard let least else { return false }
            return try files.attributes(path(kind))?.size ?? -1 < least
        }
        let indexes = [
            try isShort(.index, of: offsetIndex), try isShort(.timeindex, of: timeIndex),
        ]
        return Shortfall(
            records: try isShort(.log, of: size), indexes: indexes.contains(true) || lacksIndexes,
            aborted: try isShort(.txnindex, of: transactionIndex) || lacksAborted)
    }
}

/// The whole batches at the start of a `.log` file that has changed, as their headers describe them.
struct WholeBatches: Sendable {
    private(set) var size = 0
    private(set) var offsets: Range<Offset>
    private(set) var epochs = LeaderEpochs()
    private(set) var hasMarkers = false

    /// A missing file has none.
    init(at base: Offset, in directory: String, _ files: any FileSystem) throws(FileError) {
        offsets = base..<base
        let path = directory + "/" + LogFileName.name(base, .log)
        guard let end = try files.attributes(path)?.size else { return }
        var scanner = BatchScanner(file: try files.open(path, .read), from: 0, to: end)
        while case .batch(let header) = try scanner.peek(), header.baseOffset >= offsets.upperBound,
            (1...Int64(Int32.max)).contains(header.nextOffset.distance(from: base)),
            header.nextOffset > header.baseOffset
        {
            epochs.find(header.partitionLeaderEpoch, from: header.baseOffset)
            if header.attributes.isControl { hasMarkers = true }
            scanner.pass(header)
            (size, offsets) = (scanner.position, base..<header.nextOffset)
        }
    }
}

extension Segment {
    func expectation(end: Offset, isActive: Bool) -> ExpectedSegment {
        // The indexes of a closed segment exist even without entries.
        func least(_ bytes: Int?, mustExist: Bool) -> Int? {
            mustExist || bytes ?? 0 > 0 ? bytes ?? 0 : nil
        }
        let mustExist = !isActive && size > 0
        return ExpectedSegment(
            offsets: baseOffset..<max(end, baseOffset), directory: directory, size: size,
            offsetIndex: least(offsetIndex.storedBytes, mustExist: mustExist),
            timeIndex: least(timeIndex.storedBytes, mustExist: mustExist),
            transactionIndex: least(transactionIndex?.storedBytes, mustExist: false),
            lacksIndexes: lacksIndexes, lacksAborted: lacksAborted)
    }

    /// Goes on without index entries, which makes searches slower but not wrong. The caller removes the files.
    mutating func forgetIndexes() {
        offsetIndex = IndexFile(newAt: path(.index))
        timeIndex = IndexFile(newAt: path(.timeindex))
        lacksIndexes = true
    }

    /// Starts an empty offset index and time index beside the segment's own, for `publishIndexes`.
    mutating func beginTemporaryIndexes(_ files: any FileSystem) throws(FileError) {
        offsetIndex = IndexFile(newAt: path(.index) + ".tmp")
        timeIndex = IndexFile(newAt: path(.timeindex) + ".tmp")
        resetMarks(latest: nil, bytesSinceIndexEntry: 0)
        try files.removeIfPresent([offsetIndex.path, timeIndex.path])
    }

    /// Completes and syncs the temporary indexes, and gives them their final names. The caller syncs the directory.
    mutating func publishIndexes(_ files: any FileSystem) throws(FileError) {
        try appendTimeEntry(files)
        offsetIndex = try offsetIndex.publish(as: path(.index), files)
        timeIndex = try timeIndex.publish(as: path(.timeindex), files)
    }

    /// Writes the offset index and the time index of a closed segment again, durably. Call it on a copy, without
    /// the log's lock.
    mutating func rebuildIndexes(interval: Int, _ context: DirectoryContext) throws(LogError) {
        let files = context.files
        var source = self
        try context.writing { () throws(FileError) in try beginTemporaryIndexes(files) }
        transactionIndex = nil
        do throws(LogError) {
            _ = try source.walk(from: 0, context) { (found, _) throws(LogError) in
                try context.writing { () throws(FileError) in
                    try note(found.header, at: found.position, interval: interval, files)
                }
                return true
            }
        } catch .corrupt {
            // The entries before the damage are right, but the time index would miss the greatest timestamp.
            timeIndex = IndexFile(newAt: timeIndex.path)
            resetMarks(latest: nil, bytesSinceIndexEntry: 0)
            try context.writing { () throws(FileError) in
                try files.removeIfPresent([timeIndex.path])
            }
        }
        try context.writing { () throws(FileError) in
            try publishIndexes(files)
            try files.synchronizeDirectory(directory)
        }
    }
}

internal import ApusPrimitives
internal import ApusRecordFormat

/// Throttles a round, reports its progress, and stops it if it is cancelled.
struct CleaningPace {
    let log: Log
    let resources: CleaningResources

    /// Call this after reading or writing `bytes`. It sleeps if the throttle asks for it.
    ///
    /// - Parameter counted: how many of them count as progress.
    func passed(_ bytes: Int, counted: Int = 0) throws(LogError) {
        log.cleaning.withLock { record in
            guard case .running(var progress) = record.state else { return }
            progress.bytesDone += counted
            record.state = .running(progress)
        }
        if resources.isCancelled() { throw .cleaningAbandoned("told to stop") }
        resources.throttle.spend(bytes, log.context.world.clock)
    }
}

/// The batches of a segment that is being compacted, read at the round's pace and without the log's lock.
///
/// Any damage ends the round. A rewritten batch gets a new checksum, which would hide the damage.
struct CleanerInput {
    private var reader: BatchReader
    private let size: Int
    private let pace: CleaningPace
    private var expected: Offset

    /// - Parameter position: where a batch starts.
    init(_ file: any File, of segment: CleanableSegment, from position: Int, _ pace: CleaningPace) {
        reader = BatchReader(
            file, from: position, to: segment.size, chunkBytes: pace.resources.bufferBytes)
        size = segment.size
        expected = segment.baseOffset
        self.pace = pace
    }

    /// The last batch has been returned.
    var isAtEnd: Bool { reader.position >= size }

    /// Returns nil at the end of the segment.
    mutating func next() throws(LogError) -> RecordBatch? {
        if isAtEnd { return nil }
        let before = reader.bytesRead
        let found = try pace.log.context.reading { () throws(FileError) in try reader.peek() }
        let count = reader.bytesRead - before
        if count > 0 { try pace.passed(count, counted: count) }
        switch found {
        case .batch(let batch) where batch.header.baseOffset >= expected:
            expected = batch.header.nextOffset
            reader.pass(batch)
            return batch
        case .batch(let batch):
            throw damage(
                "a batch at offset \(batch.header.baseOffset), at least \(expected) expected")
        case .invalid(let reason): throw damage(reason)
        case .end: throw damage("the file ends \(size - reader.position) bytes early")
        }
    }

    private func damage(_ reason: String) -> LogError {
        .corrupt(file: reader.path, position: reader.position, reason: reason)
    }
}

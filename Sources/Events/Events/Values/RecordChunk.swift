internal import ApusPrimitives
package import ApusRecordFormat
package import LogCore

/// Records of one partition that have arrived together. Those of a record batch stay in it until they are
/// taken, so they take a fraction of the memory.
package struct RecordChunk: Sendable, Sequence, IteratorProtocol {
    private var records: [LogRecord] = []
    private var index = 0
    private var batch: Records?
    private var partition = 0
    private var offsets: Range<Int64> = 0..<0
    /// About the memory that it takes.
    let bytes: Int

    package init(_ records: [LogRecord]) {
        self.records = records
        bytes = 64 * records.count + LogRecord.sizeInBytes(of: records)
    }

    /// - Precondition: the batch's records up to the last of these offsets can be read.
    package init(_ batch: Records, offsets: Range<Int64>, partition: Int) {
        self.batch = batch
        self.offsets = offsets
        self.partition = partition
        bytes = 256 + batch.content.count
    }

    @inline(__always) package mutating func next() -> LogRecord? {
        if index < records.count {
            index += 1
            return records[index - 1]
        }
        while !offsets.isEmpty, let place = try? batch?.nextPlace(), let content = batch?.content {
            if place.offset.rawValue < offsets.lowerBound { continue }
            offsets = Swift.min(place.offset.rawValue + 1, offsets.upperBound)..<offsets.upperBound
            return LogRecord(place, in: content, partition: partition)
        }
        return nil
    }
}

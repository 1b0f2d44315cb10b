package import ApusPrimitives
package import ApusRecordFormat

/// Reads the batches of a log in order, in chunks of bounded size. It blocks, so use it on a background
/// thread.
package struct LogBatches {
    private let log: Log
    private let end: Offset
    private let pieceBytes: Int
    private var next: Offset
    private var piece: RecordBatches?
    /// The segment that the last batch is from.
    package private(set) var file = ""

    /// From the log's start to its end as it is now.
    package init(of log: Log, pieceBytes: Int) throws(LogReadError) {
        do throws(LogError) {
            self.init(
                of: log, in: try log.logStartOffset..<log.logEndOffset, pieceBytes: pieceBytes)
        } catch {
            throw .log(error)
        }
    }

    /// - Precondition: a batch begins at each end of the range, or the log ends there.
    package init(of log: Log, in range: Range<Offset>, pieceBytes: Int) {
        self.log = log
        self.pieceBytes = pieceBytes
        (next, end) = (range.lowerBound, range.upperBound)
    }

    /// The next batch, with its checksum verified; nil after the last.
    package mutating func nextBatch() throws(LogReadError) -> RecordBatch? {
        while next < end {
            if let batch = try batchOfPiece() { return batch }
            let before = next
            piece = RecordBatches(try readPiece())
            guard let batch = try batchOfPiece() else { throw .nothingToRead(at: before) }
            return batch
        }
        return nil
    }

    private mutating func batchOfPiece() throws(LogReadError) -> RecordBatch? {
        do throws(BatchError) {
            guard let batch = try piece?.next() else { return nil }
            try batch.validate(from: .log)
            next = batch.header.nextOffset
            return batch
        } catch {
            throw .batch(error, file: file, at: next)
        }
    }

    private mutating func readPiece() throws(LogReadError) -> Bytes {
        do throws(LogError) {
            let slice = try log.read(from: next, upTo: end, maxBytes: pieceBytes, minOneBatch: true)
            guard let region = slice.region else { return .empty }
            file = region.file.path
            do throws(FileError) {
                return try region.file.read(count: region.count, at: region.position)
            } catch {
                throw LogError.io(error)
            }
        } catch {
            throw .log(error)
        }
    }
}

/// Why a log cannot be read to its end.
package enum LogReadError: Error, Sendable, CustomStringConvertible {
    case log(LogError)
    case batch(BatchError, file: String, at: Offset)
    case nothingToRead(at: Offset)
    case record(DecodeError, at: Offset)

    package var description: String {
        switch self {
        case .log(let error): "\(error)"
        case .batch(let error, let file, let offset) where error.isLibraryFailure:
            "\(file) cannot be read at offset \(offset): \(error)"
        case .batch(let error, let file, let offset):
            "\(file) is damaged in the batch at offset \(offset): \(error)"
        case .nothingToRead(let offset): "there is no whole batch at offset \(offset)"
        case .record(let error, let offset): "the record at offset \(offset): \(error)"
        }
    }
}

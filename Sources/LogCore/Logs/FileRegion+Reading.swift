internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

extension FileRegion {
    func bytes(in buffer: ByteStorage) throws(LogStoreError) -> Bytes {
        do throws(FileError) {
            return try file.read(count: count, at: position, into: buffer)
        } catch {
            throw LogStoreError(error)
        }
    }

    /// - Parameter place: counts from the region's start.
    func damage(_ reason: String, at place: Int = 0) -> LogStoreError {
        .damagedPartition(file: file.path, position: position + place, reason: reason)
    }

    /// The error for a batch that cannot be read. It is damage unless the codec is missing.
    func failure(_ error: BatchError, at place: Int) -> LogStoreError {
        error.isLibraryFailure
            ? .io(path: file.path, reason: error.description) : damage(error.description, at: place)
    }

    /// Throws if reading the region has not moved the reader on. It would read the region for ever.
    func requireProgress(from before: Int64, to next: Int64) throws(LogStoreError) {
        if next <= before { throw damage("no batch here reaches offset \(before)") }
    }
}

extension RecordBatchHeader {
    /// Whether no reader sees the batch's records: a marker, or part of an aborted transaction.
    func isVoid(_ aborted: [AbortedTransaction]) -> Bool {
        if attributes.isControl { return true }
        guard attributes.isTransactional else { return false }
        return aborted.contains { transaction in
            transaction.producerID == producerID && transaction.firstOffset <= baseOffset
                && baseOffset <= transaction.lastOffset
        }
    }
}

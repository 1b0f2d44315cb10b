internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads the records that a backup has of one partition, one batch in memory at a time.
///
/// A batch's checksum is checked before its records are returned, and a file's after its last batch.
struct StoredRecords {
    /// A batch that is rebuilt from this many bytes of records stays below 2 GiB.
    static let decompressionLimit = 512 << 20

    private let directory: ClusterBackupDirectory
    private let partition: ClusterBackup.Partition
    private var files: ArraySlice<ClusterBackup.RecordFile>
    /// Where the next batch of the first of `files` begins, and the checksum up to there.
    private var position = 0
    private var checksum: UInt32 = 0
    private var buffered = RecordBatches(.empty)
    private var records: Records?

    init(_ partition: ClusterBackup.Partition, in directory: ClusterBackupDirectory) {
        self.directory = directory
        self.partition = partition
        files = partition.files[...]
    }

    /// Moves on to the next batch. Returns its codec, or nil at the end.
    mutating func nextBatch() throws -> Compression? {
        while let file = files.first {
            do {
                guard let batch = try nextBatch(of: file) else { continue }
                guard partition.includes(batch.header) else { continue }
                records = try batch.records(decompressionLimit: Self.decompressionLimit)
                return batch.header.compression
            } catch let error as BatchError {
                throw BackupFailure.unreadable(directory.path(of: file), error)
            }
        }
        return nil
    }

    /// The next record of the batch.
    mutating func nextRecord() throws -> Record? {
        do {
            while let record = try records?.next() {
                if record.offset >= partition.start { return record }
            }
            return nil
        } catch {
            throw BackupFailure.damaged(
                files.first.map(directory.path(of:)) ?? directory.path, "\(error)")
        }
    }

    /// Calls `body` with each record that is left.
    mutating func readAll(_ body: (Record) throws -> Void) throws {
        while try nextBatch() != nil {
            while let record = try nextRecord() { try body(record) }
        }
    }

    /// At the end of the file it moves on to the next one, and returns nil.
    private mutating func nextBatch(of file: ClusterBackup.RecordFile) throws -> RecordBatch? {
        if position == file.size {
            guard checksum == file.checksum else {
                throw BackupFailure.damaged(directory.path(of: file), "its checksum does not match")
            }
            files.removeFirst()
            (position, checksum) = (0, 0)
            return nil
        }
        let batch = try buffered.next() ?? refill(from: file)
        try batch.validate(from: .log)
        position += batch.bytes.count
        checksum = CRC32C.checksum(batch.bytes, continuing: checksum)
        return batch
    }

    /// Reads on from `position`, and returns the batch that begins there.
    private mutating func refill(from file: ClusterBackup.RecordFile) throws -> RecordBatch {
        let path = directory.path(of: file)
        guard try directory.has(file) else {
            throw BackupFailure.damaged(path, "it is missing or too short")
        }
        let (source, left) = (directory.files, file.size - position)
        var bytes = try source.read(file.name, count: min(left, source.readBytes), at: position)
        let size = try RecordBatchHeader(reading: bytes).sizeInBytes
        if size > bytes.count, size <= left {
            bytes = try source.read(file.name, count: size, at: position)
        }
        let batch = try RecordBatch(atFrontOf: bytes)
        buffered = RecordBatches(bytes, from: size)
        return batch
    }
}

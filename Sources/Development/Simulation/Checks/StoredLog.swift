internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A partition's log as it lies on the disk of a node.
struct StoredLog {
    struct Batch: Hashable {
        let start: Int64
        let end: Int64
        let epoch: Int32
        let checksum: UInt32
        var text: String { "offsets \(start) to \(end - 1) of epoch \(epoch)" }
    }

    /// The log's own.
    let directory: String
    /// All segments, one after the other, with what the journal has of them.
    let content: [UInt8]

    /// - Parameter directory: the log's own.
    init(_ directory: String, on disk: DiskState) {
        self.directory = directory
        let prefix = directory + "/"
        let root = directory.prefix(upTo: directory.lastIndex(of: "/") ?? directory.startIndex)
        let journal = JournalFile(
            joining: JournalFile.paths(in: String(root)).compactMap { path in
                disk.content(path).flatMap { try? JournalFile(Bytes($0), path) }
            })
        content = disk.paths.filter { $0.hasSuffix(".log") && $0.hasPrefix(prefix) }.flatMap {
            path in
            var content = disk.content(path) ?? []
            let runs = journal?.segments.first { "\(root)/\($0.id.path)" == path }?.runs ?? []
            for run in runs where run.position <= content.count {
                content.replaceSubrange(
                    run.position..<min(run.end, content.count), with: run.bytes.array)
            }
            return content
        }
    }

    /// Up to the first that is damaged or does not follow on the one before it: there recovery cuts.
    var batches: [Batch] {
        var batches = RecordBatches(Bytes(content))
        var found: [Batch] = []
        while let batch = try? batches.next() {
            let (header, end) = (batch.header, found.last?.end)
            do throws(BatchError) { try batch.validate(from: .log) } catch { break }
            if let end, end != header.baseOffset.rawValue { break }
            found.append(Batch(batch))
        }
        return found
    }

    /// The offset after the last record that recovery keeps, of a log that begins at 0.
    var end: Int {
        let batches = batches
        return batches.first?.start == 0 ? Int(batches.last?.end ?? 0) : 0
    }
}

extension StoredLog.Batch {
    init(_ batch: RecordBatch) {
        let header = batch.header
        self.init(
            start: header.baseOffset.rawValue, end: header.nextOffset.rawValue,
            epoch: header.partitionLeaderEpoch.rawValue, checksum: CRC32C.checksum(batch.bytes))
    }

    /// The whole batches at the start of `bytes`.
    static func all(in bytes: Bytes) -> [Self] {
        var batches = RecordBatches(bytes)
        var found: [Self] = []
        while let batch = try? batches.next() { found.append(Self(batch)) }
        return found
    }
}

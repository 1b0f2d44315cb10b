internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Looks for records that only the last backup has, before a snapshot replaces it.
///
/// `BackupHistory` tells a restored store from the original. This also finds a store that has lost records,
/// even if it has appended others since, and it judges a backup that has no history.
struct BackupComparison {
    let directory: BackupDirectory
    /// The backup's files that are intact, by their paths, which are ASCII.
    let entries: [String: BackupManifest.Entry]

    private var files: any FileSystem { directory.files }

    /// What the backup has and the snapshot lacks; nil if nothing is found.
    ///
    /// - Parameters:
    ///   - isAncestor: the history says that the store descends from the backup.
    ///   - isOfThisStore: the backup has the store's id.
    func loss(in snapshot: StoreSnapshot, isAncestor: Bool, isOfThisStore: Bool) throws -> String? {
        let name = OffsetCheckpoint.recoveryPoint.rawValue
        guard let bytes = try read(name, in: directory.path, ifListed: true),
            let ends = try? OffsetCheckpoint.decode(bytes, file: name)
        else { return nil }
        let segments = lastSegments
        var sharesTopic = false
        for partition in snapshot.partitions {
            guard let end = ends[partition.core.log.topicPartition], try isSameTopic(partition)
            else { continue }
            sharesTopic = true
            if end > partition.listing.end {
                return "it has the records of \(partition.name) up to offset \(end), and this "
                    + "store only up to \(partition.listing.end)"
            }
            if let segment = segments[partition.name],
                let offset = try difference(in: partition, from: segment)
            {
                return "it has other records than this store at offset \(offset) of "
                    + partition.name
            }
        }
        return sharesTopic || isOfThisStore || isAncestor || ends.isEmpty
            ? nil : "it has none of this store's topics"
    }

    private func read(_ name: String, in root: String, ifListed: Bool) throws(FileError) -> Bytes? {
        let path = root + "/" + name
        guard !ifListed || entries[name] != nil, try files.attributes(path) != nil else {
            return nil
        }
        return try files.readAll(path, limit: 1 << 30)
    }

    private func isSameTopic(_ partition: StoreSnapshot.Partition) throws(FileError) -> Bool {
        let name = partition.name + "/" + PartitionMetadata.fileName
        return try read(name, in: directory.path, ifListed: true)
            == read(name, in: partition.core.log.context.path, ifListed: false)
    }

    /// By partition, the last of the backup's segments that is not empty. The names are ASCII.
    private var lastSegments: [String: String] {
        var found: [String: String] = [:]
        for (name, entry) in entries where name.hasSuffix(".log") && entry.size > 0 {
            let partition = String(name.prefix { $0 != "/" })
            found[partition] = max(found[partition] ?? name, name)
        }
        return found
    }

    /// Compares the backup's last batch, unless the store has deleted or compacted it since. A damaged batch
    /// proves nothing: `BackupWriter` keeps the sound one of the two.
    private func difference(in partition: StoreSnapshot.Partition, from segment: String) throws
        -> Offset?
    {
        let file = try files.open(directory.path + "/" + segment, .read)
        guard let (last, position) = try lastBatch(of: segment, in: file),
            let region = try region(at: last.baseOffset, of: partition.core.log)
        else { return nil }
        let bytes = try region.file.read(count: RecordBatchHeader.size, at: region.position)
        guard let own = try? RecordBatchHeader(reading: bytes), own.crc != last.crc else {
            return nil
        }
        let isCompacted =
            own.baseOffset > last.baseOffset || own.recordCount <= own.lastOffsetDelta
            || own.deleteHorizon != nil
        if isCompacted { return nil }
        let buffer = ByteStorage(capacity: 65_536)
        guard try BatchScanner.verify(last, in: file, at: position, buffer: buffer) == nil,
            try BatchScanner.verify(own, in: region.file, at: region.position, buffer: buffer)
                == nil
        else { return nil }
        return last.baseOffset
    }

    /// nil if the log has deleted the offset, which it may do during a backup.
    private func region(at offset: Offset, of log: Log) throws(LogError) -> FileRegion? {
        do throws(LogError) {
            return try log.read(from: offset, maxBytes: 1, withTrust: false).region
        } catch {
            guard case .offsetOutOfRange = error else { throw error }
            return nil
        }
    }

    private func lastBatch(of segment: String, in file: any File) throws(FileError)
        -> (header: RecordBatchHeader, position: Int)?
    {
        let start = try directory.lastIndexedPosition(in: segment, entries)
        var scanner = BatchScanner(file: file, from: start, to: entries[segment]?.size ?? 0)
        var last: (header: RecordBatchHeader, position: Int)?
        while case .batch(let header) = try scanner.peek() {
            last = (header, scanner.position)
            scanner.pass(header)
        }
        return last
    }
}

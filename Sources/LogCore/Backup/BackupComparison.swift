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
            if let offset = try firstGivenUp(in: partition) {
                return "it has the record at offset \(offset) of \(partition.name), which this "
                    + "store has lost"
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

    /// The first offset that the store has given up as lost, and at which the backup has a sound batch of records.
    ///
    /// Accepting a loss leaves its fillers in closed segments, so only those that are new to the backup are read.
    private func firstGivenUp(in partition: StoreSnapshot.Partition) throws(FileError) -> Offset? {
        let log = partition.core.log
        for (base, size) in partition.listing.segments.dropLast() {
            let name = LogFileName.name(base, .log)
            if entries[partition.name + "/" + name]?.size == size { continue }
            let file = try log.context.world.files.open(log.directoryPath + "/" + name, .read)
            var scanner = BatchScanner(file: file, from: 0, to: size)
            while case .batch(let header) = try scanner.peek() {
                scanner.pass(header)
                // A batch that compaction has emptied keeps its time.
                guard header.recordCount == 0, header.maxTimestamp == .none,
                    case let first = max(header.baseOffset, partition.listing.start),
                    first < header.nextOffset,
                    let offset = try firstBatch(in: first..<header.nextOffset, of: partition.name)
                else { continue }
                return offset
            }
        }
        return nil
    }

    /// Where the backup's first sound batch of records among `offsets` begins.
    private func firstBatch(in offsets: Range<Offset>, of partition: String) throws(FileError)
        -> Offset?
    {
        let path = { partition + "/" + LogFileName.name($0, .log) }
        let names = entries.keys.filter { $0.hasPrefix(partition + "/") && $0.hasSuffix(".log") }
            .sorted()
        let first = names.last { $0 <= path(offsets.lowerBound) } ?? ""
        let buffer = ByteStorage(capacity: 65_536)
        for name in names where name >= first && name < path(offsets.upperBound) {
            let file = try files.open(directory.path + "/" + name, .read)
            var scanner = BatchScanner(file: file, from: 0, to: entries[name]?.size ?? 0)
            while case .batch(let header) = try scanner.peek() {
                if header.recordCount > 0, !header.attributes.isControl,
                    offsets.contains(header.lastOffset),
                    try BatchScanner.verify(header, in: file, at: scanner.position, buffer: buffer)
                        == nil
                {
                    return max(header.baseOffset, offsets.lowerBound)
                }
                scanner.pass(header)
            }
        }
        return nil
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

internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Looks for records that only the last backup has, before a snapshot replaces it.
///
/// `BackupHistory` tells a restored store from the original. This also finds a store that has lost records,
/// and it judges a backup that has no history.
struct BackupComparison {
    let directory: BackupDirectory
    /// The backup's files that are intact.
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
        var sharesTopic = false
        for partition in snapshot.partitions {
            guard let end = ends[partition.core.log.topicPartition], try isSameTopic(partition)
            else { continue }
            sharesTopic = true
            if end > partition.listing.end {
                return "it has the records of \(partition.name) up to offset \(end), and this "
                    + "store only up to \(partition.listing.end)"
            }
            if !isAncestor, let offset = try difference(in: partition) {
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

    /// Compares the backup's last batch, unless the store has deleted or compacted it since.
    private func difference(in partition: StoreSnapshot.Partition) throws -> Offset? {
        let log = partition.core.log
        guard let last = try lastBatch(of: partition),
            last.baseOffset >= max(partition.listing.start, log.cleanedUpTo ?? .zero),
            let region = try log.read(from: last.baseOffset, maxBytes: 1, withTrust: false).region
        else { return nil }
        let own = try region.file.read(count: RecordBatchHeader.size, at: region.position)
        return (try? RecordBatchHeader(reading: own)) == last ? nil : last.baseOffset
    }

    private func lastBatch(of partition: StoreSnapshot.Partition) throws -> RecordBatchHeader? {
        let segments = entries.filter {
            $0.key.hasPrefix(partition.name + "/") && $0.key.hasSuffix(".log") && $0.value.size > 0
        }
        guard let (name, entry) = segments.max(by: { $0.key < $1.key }) else { return nil }
        let file = try files.open(directory.path + "/" + name, .read)
        var scanner = BatchScanner(file: file, from: 0, to: entry.size)
        var last: RecordBatchHeader?
        while case .batch(let header) = try scanner.peek() {
            last = header
            scanner.pass(header)
        }
        return last
    }
}

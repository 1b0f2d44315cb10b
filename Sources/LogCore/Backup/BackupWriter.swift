internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Writes a `StoreSnapshot` beside the last backup, without harming it: step 1 of `BackupDirectory`.
///
/// Each file is kept if the last backup has it, extended if the last backup has its beginning, and
/// staged otherwise. What is kept is compared with the store's bytes. Every file that changes is synced.
struct BackupWriter {
    private let source: String
    private let target: String
    private let files: any FileSystem
    private let cancellation: Cancellation
    /// The files of the last backup that are intact, by their ASCII paths.
    private var previous: [String: BackupManifest.Entry]
    private(set) var manifest: BackupManifest
    private(set) var summary = (copiedBytes: 0, linkedBytes: 0, unchangedBytes: 0)

    private static let chunkBytes = 1 << 20
    /// For indexes, producer snapshots and other files that are read whole.
    private static let sizeLimit = 1 << 30

    /// - Parameter manifest: the new one, still without entries.
    init(
        from source: String, to directory: BackupDirectory,
        previous: [String: BackupManifest.Entry], manifest: BackupManifest,
        cancellation: Cancellation
    ) {
        self.cancellation = cancellation
        self.source = source
        target = directory.path
        files = directory.files
        self.previous = previous
        self.manifest = manifest
    }

    /// - Parameter history: nil unless it has the new manifest's run.
    mutating func write(_ snapshot: StoreSnapshot, _ history: BackupHistory?) throws {
        if let history { try put(history.encoded, at: BackupHistory.fileName) }
        // Like the manifest, it changes with each backup and does not count.
        summary = (0, 0, 0)
        try createDirectories(named: snapshot.partitions.map(\.name))
        for partition in snapshot.partitions { try write(partition) }
        try put(snapshot.catalog.encoded, at: TopicCatalog.fileName)
        for kind in [OffsetCheckpoint.recoveryPoint, .highWatermark, .logStart, .cleaner] {
            let offsets = snapshot.partitions.compactMap { partition in
                Self.checkpoint(kind, of: partition).map { (partition.core.log.topicPartition, $0) }
            }
            try put(OffsetCheckpoint.encode(offsets), at: kind.rawValue)
        }
        for name in [
            BackupManifest.storeIDFileName, CursorTable.adoptionFileName, "meta.properties",
        ] {
            try copyIfPresent(name)
        }
    }

    /// Refuses a user's directory, and a volume that takes one of the names for another, of this backup or the
    /// last.
    private func createDirectories(named names: [String]) throws {
        let earlier = Set(previous.keys.map { String($0.prefix { $0 != "/" }) })
        for name in names where !earlier.contains(name) {
            let folder = PartitionFolder(name, in: target, files)
            guard try folder.contents() == .foreign || folder.isLink else { continue }
            throw LogStoreError.io(
                path: folder.path,
                reason: "cannot back up to \"\(target)\": \(name) is not a part of the backup, "
                    + "and a partition needs that name; move it away")
        }
        for name in names { try files.createDirectory(target + "/" + name) }
        let stored = try files.list(target)
        let exact = Set(stored)
        guard let name = names.first(where: { !exact.contains($0) }) else { return }
        let other = stored.first { $0.lowercased() == name.lowercased() } ?? "another name"
        throw LogStoreError.io(
            path: target,
            reason: "cannot back up to \"\(target)\": its volume ignores case, so \(name) would "
                + "replace \(other)")
    }

    private static func checkpoint(
        _ kind: OffsetCheckpoint, of partition: StoreSnapshot.Partition
    ) -> Offset? {
        switch kind {
        case .recoveryPoint, .highWatermark: partition.listing.end
        case .logStart: partition.listing.start
        case .cleaner: partition.core.log.cleanedUpTo
        }
    }

    private mutating func write(_ partition: StoreSnapshot.Partition) throws {
        let prefix = partition.name + "/"
        if try isOfAnotherTopic(partition) {
            previous = previous.filter { !$0.key.hasPrefix(prefix) }
        }
        for number in partition.listing.segments.indices {
            try writeSegment(number, of: partition)
        }
        for offset in partition.listing.producerSnapshots {
            try copyIfPresent(prefix + LogFileName.name(offset, .snapshot))
        }
        if !partition.listing.epochs.isEmpty {
            let epochs = LeaderEpochCheckpoint.encode(partition.listing.epochs)
            try put(epochs, at: prefix + LeaderEpochCheckpoint.fileName)
        }
        try copyIfPresent(prefix + PartitionMetadata.fileName)
        // A broker that has had the directory leaves these beside its metadata log.
        guard partition.core.topic == PartitionDirectoryName.metadataTopic else { return }
        let layout = try PartitionLayout(source + "/" + partition.name, files: files)
        for name in layout.metadataSnapshots + ["quorum-state"]
        where BackupManifest.isValid(prefix + name) {
            try copyIfPresent(prefix + name)
        }
    }

    /// Whether the last backup's directory with this name belongs to a topic that has been deleted.
    private func isOfAnotherTopic(_ partition: StoreSnapshot.Partition) throws(FileError) -> Bool {
        func metadata(in root: String) throws(FileError) -> Bytes? {
            let path = "\(root)/\(partition.name)/\(PartitionMetadata.fileName)"
            guard try files.attributes(path) != nil else { return nil }
            return try files.readAll(path, limit: Self.sizeLimit)
        }
        return try metadata(in: target) != metadata(in: source)
    }

    // MARK: Segments

    private mutating func writeSegment(_ number: Int, of partition: StoreSnapshot.Partition) throws
    {
        try cancellation.check()
        let (base, size) = partition.listing.segments[number]
        let successor = partition.listing.segments.dropFirst(number + 1).first?.base
        let isFinal = successor.map { $0 < partition.listing.end } ?? false
        func name(_ kind: LogFileName.Kind) -> String {
            partition.name + "/" + LogFileName.name(base, kind)
        }
        let (log, offsets) = (name(.log), base..<max(base, partition.listing.end))
        let file = try files.open(source + "/" + log, .read)
        let check = SegmentCheck(
            original: file, offsets: offsets, partition: partition.core, cancellation: cancellation)
        var kept = try reusableBytes(of: log, in: file, size: size)
        // A linked segment would be compared with itself.
        if let count = kept, previous[log]?.isLinked != true,
            try !check.mayKeep(files.open(target + "/" + log, .read), size: count)
        {
            kept = nil
        }
        // The last backup's segment may be the only good copy.
        if kept == nil, previous[log] != nil { try check.verify(file, size: size) }
        if kept == size {
            keep(log)
        } else if kept == nil, isFinal,
            try files.link(file.path, to: manifest.staged(target + "/" + log))
        {
            manifest.entries[log] = .init(size: size, isLinked: true)
            summary.linkedBytes += size
        } else {
            try copy(file, upTo: size, to: log, after: kept, partition.core)
        }
        for kind in [LogFileName.Kind.index, .timeindex, .txnindex] {
            let index = name(kind)
            guard try files.attributes(source + "/" + index) != nil else { continue }
            let bytes = try files.readAll(source + "/" + index, limit: Self.sizeLimit)
            try put(
                successor == nil
                    ? Self.entries(bytes, kind, base, below: partition.listing.end) : bytes,
                at: index)
        }
    }

    /// The size of the last backup's segment, if that is the store's segment or its beginning.
    ///
    /// The name does not prove it, because compaction and a restored store reuse names. So this compares the
    /// headers of the last batches, which hold their offsets, times and checksums.
    private func reusableBytes(
        of log: String, in file: any File, size: Int
    ) throws(FileError) -> Int? {
        guard let old = previous[log], old.size == size || (old.size < size && !old.isLinked),
            old.size > 0 || size == 0
        else { return nil }
        let start = try BackupDirectory(path: target, files: files)
            .lastIndexedPosition(in: log, previous)
        let copy = try files.open(target + "/" + log, .read)
        var copied = BatchScanner(file: copy, from: start, to: old.size)
        var original = BatchScanner(file: file, from: start, to: old.size)
        while copied.position < old.size {
            guard case .batch(let header) = try copied.peek(),
                case .batch(header) = try original.peek()
            else { return nil }
            copied.pass(header)
            original.pass(header)
        }
        return old.size
    }

    /// - Parameter kept: bytes that the last backup has already; nil to stage a new file.
    private mutating func copy(
        _ file: any File, upTo size: Int, to name: String, after kept: Int?, _ core: PartitionCore
    ) throws {
        let output = try open(name, size: size, after: kept)
        let buffer = ByteStorage(capacity: min(size, Self.chunkBytes))
        for position in stride(from: kept ?? 0, to: size, by: Self.chunkBytes) {
            // `close` waits for the backup.
            if let ending = core.ending { throw ending }
            try cancellation.check()
            let count = min(size - position, Self.chunkBytes)
            try output.write(file.read(count: count, at: position, into: buffer), at: position)
        }
        // Retention goes by this time if records have none.
        if let modified = try files.attributes(file.path)?.modified {
            try files.setModified(output.path, to: modified)
        }
        try output.synchronize()
    }

    /// The active segment's index without what was added after the snapshot.
    private static func entries(
        _ bytes: Bytes, _ kind: LogFileName.Kind, _ base: Offset, below end: Offset
    ) -> Bytes {
        func prefix<Entry: IndexEntry>(while isKept: (Entry) -> Bool) -> Bytes {
            var count = 0
            while count + Entry.size <= bytes.count, isKept(Entry(from: bytes, at: count)) {
                count += Entry.size
            }
            return bytes.slice(0..<count)
        }
        let bound = end.distance(from: base)
        switch kind {
        case .index: return prefix { (entry: OffsetIndexEntry) in entry.relativeOffset < bound }
        case .timeindex: return prefix { (entry: TimeIndexEntry) in entry.relativeOffset < bound }
        default: return prefix { (entry: AbortedTransaction) in entry.lastOffset < end }
        }
    }

    // MARK: Small files

    private mutating func copyIfPresent(_ name: String) throws(FileError) {
        let path = source + "/" + name
        guard try files.attributes(path) != nil else { return }
        try put(files.readAll(path, limit: Self.sizeLimit), at: name)
    }

    private mutating func put(_ bytes: Bytes, at name: String) throws(FileError) {
        var kept: Int?
        if let size = previous[name]?.size, size <= bytes.count,
            (try? files.readAll(target + "/" + name, limit: size)) == bytes.slice(0..<size)
        {
            if size == bytes.count { return keep(name) }
            kept = size
        }
        let output = try open(name, size: bytes.count, after: kept)
        let position = kept ?? 0
        if !bytes.isEmpty { try output.write(bytes.slice(position..<bytes.count), at: position) }
        try output.synchronize()
    }

    // MARK: Bookkeeping

    private mutating func keep(_ name: String) {
        manifest.entries[name] = previous[name]
        summary.unchangedBytes += previous[name]?.size ?? 0
    }

    /// Lists a file that is about to be written, and opens it.
    private mutating func open(
        _ name: String, size: Int, after kept: Int?
    ) throws(FileError) -> any File {
        manifest.entries[name] = .init(size: size)
        summary.unchangedBytes += kept ?? 0
        summary.copiedBytes += size - (kept ?? 0)
        let path = target + "/" + name
        return kept == nil
            ? try files.open(manifest.staged(path), .replace) : try files.open(path, .readWrite)
    }
}

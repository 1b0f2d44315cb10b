internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// The file `apus-store-archive`: what a store knows of its archive. Only a store that has had one has it.
///
/// It is on disk before a catalog is uploaded, and before anything is evicted. So the store knows all of its
/// own catalogs, and a crash never hides evicted records.
struct ArchiveLedger: Sendable, Equatable {
    /// One partition. A catalog has the same entries.
    struct Entry: Sendable, Equatable {
        let partition: TopicPartition
        let topicID: TopicID
        var head: ArchiveHead
        /// Where readers stopped when the head was last brought up to date.
        var stableEnd = Offset.zero
        /// Records below it are deleted. The head's start follows with the next snapshot.
        var deletedBelow = Offset.zero
        /// Records below it may be only in the archive.
        var evictedBelow = Offset.zero

        var archive: PartitionArchive {
            PartitionArchive(ArchiveLedger.keys, partition: partition.partition, head: head)
        }

        var hasEvicted: Bool { evictedBelow > max(head.start, deletedBelow) }

        /// The first offset that can be read. If the log starts above what was evicted, a deletion has
        /// moved it there.
        func start(ofLogAt local: Offset) -> Offset {
            local > evictedBelow ? local : min(max(head.start, deletedBelow), local)
        }
    }

    enum Phase: UInt8, Sendable {
        /// The archive may not have its identity yet.
        case founding
        case active
        /// A log has lost records that the archive has. Nothing is uploaded.
        case behind
        /// The directory is incomplete.
        case restoring
    }

    /// A catalog that a later sweep goes by.
    struct Base: Sendable, Equatable {
        let name: CatalogName
        let since: Timestamp
    }

    static let keys = ArchiveKeys(folder: "store")
    static let fileName = "apus-store-archive"
    static let sizeLimit = 256 << 20

    var phase: Phase
    var identity: UUID128
    /// The first half of the tokens of this store's catalogs. A restore and a takeover choose a new one.
    var writer: UInt64
    /// The last catalog that this store has tried to upload.
    var attempted = CatalogName(number: 0, token: .zero)
    /// Catalogs up to this number are superseded, whoever wrote them.
    var settled: Int64 = 0
    var base: Base?
    var entries: [TopicPartition: Entry] = [:]

    var sortedEntries: [Entry] { entries.values.sorted { $0.partition < $1.partition } }

    /// Whether another store has written to the archive since this one took it.
    func isForeign(_ name: CatalogName) -> Bool {
        name.number > settled && name != attempted
            && !(name.token.high == writer && name.number < attempted.number)
    }

    /// nil if there is none, or if it is that of an earlier topic with the same name.
    func entry(_ partition: TopicPartition, of topicID: TopicID) -> Entry? {
        entries[partition].flatMap { $0.topicID == topicID ? $0 : nil }
    }

    // MARK: The file

    /// nil if the directory has none.
    static func read(in directory: String, _ files: any FileSystem) throws(LogError) -> Self? {
        let (path, bytes): (String, Bytes)
        path = directory + "/" + fileName
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return nil }
            bytes = try files.readAll(path, limit: sizeLimit)
        } catch {
            throw .io(error)
        }
        do throws(ArchiveError) {
            return try ArchiveSeal.decode(bytes, as: .storeLedger, key: fileName, Self.init(from:))
        } catch {
            throw .corrupt(
                file: path, position: 0,
                reason: "it does not say what is archived any more; restore the store from its "
                    + "archive, or remove this file if no record was evicted")
        }
    }

    func write(in directory: String, _ files: any FileSystem) throws(FileError) {
        var writer = ByteWriter()
        writer.write(phase.rawValue)
        writer.write(identity)
        writer.write(self.writer)
        for name in [attempted, base?.name ?? CatalogName(number: 0, token: .zero)] {
            writer.write(name.number)
            writer.write(name.token)
        }
        writer.write(base?.since.rawValue ?? 0)
        writer.write(settled)
        sortedEntries.write(into: &writer)
        let bytes = ArchiveSeal.seal(writer.finish(), as: .storeLedger, key: Self.fileName)
        try files.replaceDurably(directory + "/" + Self.fileName, with: bytes, directory: directory)
    }

    /// Refuses a directory that is being restored, and one whose owner could not read its evicted records.
    func requireUsable(in directory: String, _ files: any FileSystem, readsArchive: Bool)
        throws(LogError)
    {
        if phase == .restoring {
            throw .unusableDirectory(
                directory, reason: "its restore has not finished; call LogStore.restore again")
        }
        if readsArchive { return }
        for entry in sortedEntries where entry.hasEvicted {
            // The topic may have been deleted since.
            let folder = "\(directory)/\(entry.partition)"
            if case .success(nil) = Result(catching: { try files.attributes(folder) }) { continue }
            let path = folder + "/" + PartitionMetadata.fileName
            let id = try? PartitionMetadata.decode(files.readAll(path, limit: 4096), file: path)
            guard id ?? entry.topicID == entry.topicID else { continue }
            throw .unusableDirectory(
                directory,
                reason: "the records of \(entry.partition) below offset \(entry.evictedBelow) are "
                    + "only in the store's archive; open it as a LogStore with Options.archive, or "
                    + "get a complete copy with LogStore.restore")
        }
    }
}

extension ArchiveLedger {
    private init(from reader: inout ByteReader) throws(DecodeError) {
        let known = Phase(rawValue: try reader.readInteger(UInt8.self))
        try reader.check(known != nil, "an unknown state")
        phase = known ?? .founding
        identity = try reader.readUUID()
        writer = try reader.readInteger(UInt64.self)
        attempted = CatalogName(number: try reader.readInt64(), token: try reader.readUUID())
        let name = CatalogName(number: try reader.readInt64(), token: try reader.readUUID())
        let since = Timestamp(try reader.readInt64())
        base = name.number > 0 ? Base(name: name, since: since) : nil
        settled = try reader.readInt64()
        for entry in try [Entry](from: &reader) { entries[entry.partition] = entry }
    }
}

extension [ArchiveLedger.Entry] {
    func write(into writer: inout ByteWriter) {
        writer.write(elementCount: count, compact: false)
        for entry in self {
            let head = entry.head
            writer.write(string: entry.partition.topic, compact: false)
            writer.write(entry.partition.partition.rawValue)
            for id in [entry.topicID, head.archive, head.manifest] { writer.write(id) }
            writer.write(head.version)
            writer.write(head.lastEpoch.rawValue)
            writer.write(head.size)
            writer.write(head.oldest.rawValue)
            let offsets = [
                head.start, head.end, entry.stableEnd, entry.deletedBelow, entry.evictedBelow,
            ]
            for offset in offsets { writer.write(offset.rawValue) }
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self = try reader.readList(ArchiveLedger.Entry.init(from:))
        try reader.check(
            zip(self, dropFirst()).allSatisfy { $0.partition < $1.partition },
            "the partitions are not in order")
    }
}

extension ArchiveLedger.Entry {
    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let (topic, index) = (try reader.readString(compact: false), try reader.readInt32())
        try reader.check(
            PartitionDirectoryName.isTopicName(topic)
                && (0..<TopicCatalog.partitionCounts.upperBound).contains(Int(index)),
            "not the name of a partition")
        partition = TopicPartition(topic: topic, partition: PartitionIndex(index))
        topicID = try reader.readUUID()
        head = ArchiveHead(archive: try reader.readUUID(), start: .zero)
        head.manifest = try reader.readUUID()
        head.version = try reader.readInt64()
        head.lastEpoch = LeaderEpoch(try reader.readInt32())
        head.size = try reader.readInt64()
        head.oldest = Timestamp(try reader.readInt64())
        var offsets: [Offset] = []
        for _ in 0..<5 { offsets.append(Offset(try reader.readInt64())) }
        try reader.check(
            offsets.allSatisfy { (0...Int64.max / 2).contains($0.rawValue) } && head.version >= 0,
            "an impossible offset")
        (head.start, head.end, stableEnd) = (offsets[0], offsets[1], offsets[2])
        (deletedBelow, evictedBelow) = (offsets[3], offsets[4])
    }
}

package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// The archive of a tiered topic.
package struct TopicArchive: Equatable, Sendable {
    package let id: UUID128
    /// By the partition's index.
    fileprivate var heads: [ArchiveHead?] = []

    /// Bounds `heads`, because a head may come before its partition.
    fileprivate static let partitionLimit: Int32 = 1_000_000

    /// nil until the partition's leader has said where its log starts.
    package func head(of index: PartitionIndex) -> ArchiveHead? {
        heads.indices.contains(Int(index.rawValue)) ? heads[Int(index.rawValue)] : nil
    }
}

/// The part of the bucket that the cluster writes to.
package struct ArchiveFolder: Equatable, Sendable {
    package enum State: Int8, Sendable {
        /// The identity has not been uploaded yet.
        case founding
        case active
        /// Another cluster writes to the folder. Nothing is uploaded, evicted or swept.
        case halted
        /// The cluster is taking the folder over.
        case restoring
    }

    /// The id of the cluster that began it.
    package var name: String
    /// Also in the bucket. A broker that does not find it there has the wrong one.
    package var identity: UUID128
    package var state = State.founding
    /// Of the newest catalog; 0 before the first.
    package var catalogNumber: Int64 = 0
    /// The random part of its name.
    package var catalogToken = UUID128.zero
    /// The first catalog's number since the last restore or resume.
    package var firstCatalog: Int64 = 0
    /// The foreign catalog that halted the cluster, or the one that is being restored.
    package var note = ""
    /// Producer ids below this one are from before the last restore.
    package var restoredProducerIds: Int64 = 0
    /// The cluster was restored as a drill. It only reads the folder, and stays halted after the restore.
    package var isDrill = false

    package init(name: String, identity: UUID128) {
        self.name = name
        self.identity = identity
    }

    /// Whether pieces may be uploaded, and local copies evicted.
    package var isWritable: Bool { !isDrill && (state == .active || state == .restoring) }

    /// Why it is not writable, with the operator's next step.
    package var writeObstacle: String? {
        if isWritable { return nil }
        if isDrill { return "a drill only reads the bucket" }
        return state == .founding
            ? "the archive has no folder yet"
            : "the archive is halted; stop the other cluster if there is one, and run apus archive resume"
    }

    package var record: MetadataRecord {
        var record = ArchiveFolderRecord()
        (record.name, record.identity, record.state) = (name, identity, state.rawValue)
        (record.catalogNumber, record.catalogToken) = (catalogNumber, catalogToken)
        (record.firstCatalog, record.note) = (firstCatalog, note)
        (record.restoredProducerIds, record.isDrill) = (restoredProducerIds, isDrill)
        return .archiveFolder(record)
    }
}

// MARK: Replay

extension MetadataImage {
    mutating func apply(_ record: ArchiveFolderRecord) throws(InvalidRecord) {
        guard let state = ArchiveFolder.State(rawValue: record.state) else {
            throw InvalidRecord(.invalidField("state \(record.state) of the archive's folder"))
        }
        var folder = ArchiveFolder(name: record.name, identity: record.identity)
        folder.state = state
        (folder.catalogNumber, folder.catalogToken) = (record.catalogNumber, record.catalogToken)
        (folder.firstCatalog, folder.note) = (record.firstCatalog, record.note)
        (folder.restoredProducerIds, folder.isDrill) = (record.restoredProducerIds, record.isDrill)
        archives.folder = folder
    }

    mutating func apply(_ record: TopicArchiveRecord) throws(InvalidRecord) {
        guard let topic = topics[record.topicId] else {
            throw InvalidRecord(.unknownTopic(record.topicId))
        }
        // A restore brings back the archive of a deleted topic.
        archives.dropped[record.archiveId] = nil
        if topic.archive?.id == record.archiveId { return }
        dropArchive(of: topic)
        let archive = record.archiveId == .zero ? nil : TopicArchive(id: record.archiveId)
        topics.update(topic.id) { $0.archive = archive }
    }

    mutating func apply(_ record: ArchiveHeadRecord) throws(InvalidRecord) {
        guard topics[record.topicId]?.archive?.id == record.archiveId else {
            throw InvalidRecord(.invalidField("a head of the unknown archive \(record.archiveId)"))
        }
        let head = record.head
        guard (0..<TopicArchive.partitionLimit).contains(record.partitionId), head.isPlausible
        else { throw InvalidRecord(.invalidField("a head of archive \(record.archiveId)")) }
        topics.update(record.topicId) { topic in
            guard var archive = topic.archive.take() else { return }
            while archive.heads.count <= record.partitionId { archive.heads.append(nil) }
            archive.heads[Int(record.partitionId)] = head
            topic.archive = archive
        }
    }

    mutating func apply(_ record: DroppedArchiveRecord) {
        archives.dropped[record.archiveId] = record.isSwept ? nil : true
    }

    mutating func dropArchive(of topic: TopicImage) {
        if let id = topic.archive?.id { archives.dropped[id] = true }
    }

    /// The records of the folder and of the dropped archives.
    var archiveRecords: [MetadataRecord] {
        (archiveFolder.map { [$0.record] } ?? [])
            + droppedArchives.keys.map { .droppedArchive(.init($0, isSwept: false)) }
    }

    /// nil until tiered storage is first used.
    package var archiveFolder: ArchiveFolder? { archives.folder }
    /// The ids of the archives whose objects wait for the sweep.
    package var droppedArchives: SharedMap<UUID128, Bool> { archives.dropped }

    /// Whether a topic has the archive. It looks at every topic.
    package func isArchiveInUse(_ id: UUID128) -> Bool {
        topics.values.contains { $0.archive?.id == id }
    }
}

/// What the image has of tiered storage beside the topics' archives. Level 0 of the feature empties it.
struct ClusterArchives: Equatable, Sendable {
    var folder: ArchiveFolder?
    var dropped = SharedMap<UUID128, Bool>()
}

extension TopicImage {
    /// The records of its archive and of the heads.
    package var archiveRecords: [MetadataRecord] {
        guard let archive else { return [] }
        var records: [MetadataRecord] = [.topicArchive(.init(archive.id, of: id))]
        for case (let index, let head?) in archive.heads.enumerated() {
            records.append(.archiveHead(.init(head, of: id, PartitionIndex(Int32(index)))))
        }
        return records
    }
}

// MARK: Records

extension ArchiveHead {
    /// Whether arithmetic on its numbers is safe.
    package var isPlausible: Bool {
        let range = 0..<Int64.max / 2
        return [version, start.rawValue, end.rawValue, size].allSatisfy(range.contains)
    }
}

extension TopicArchiveRecord {
    /// - Parameter archive: nil turns tiering off.
    package init(_ archive: UUID128?, of topic: TopicID) {
        self.init()
        (topicId, archiveId) = (topic, archive ?? .zero)
    }
}

extension DroppedArchiveRecord {
    package init(_ archive: UUID128, isSwept: Bool) {
        self.init()
        (archiveId, self.isSwept) = (archive, isSwept)
    }
}

/// A message with the fields of a head.
package protocol ArchiveHeadFields {
    var archiveId: UUID128 { get set }
    var headVersion: Int64 { get set }
    var manifest: UUID128 { get set }
    var startOffset: Int64 { get set }
    var endOffset: Int64 { get set }
    var lastEpoch: Int32 { get set }
    var size: Int64 { get set }
    var oldestTimestamp: Int64 { get set }
    var newestTimestamp: Int64 { get set }
}

extension ArchiveHeadFields {
    package var head: ArchiveHead {
        get {
            var head = ArchiveHead(archive: archiveId, start: Offset(startOffset))
            (head.version, head.manifest) = (headVersion, manifest)
            (head.end, head.lastEpoch) = (Offset(endOffset), LeaderEpoch(lastEpoch))
            (head.size, head.oldest) = (size, Timestamp(oldestTimestamp))
            head.newest = Timestamp(newestTimestamp)
            return head
        }
        set {
            archiveId = newValue.archive
            (headVersion, manifest) = (newValue.version, newValue.manifest)
            (startOffset, endOffset) = (newValue.start.rawValue, newValue.end.rawValue)
            lastEpoch = newValue.lastEpoch.rawValue
            (size, oldestTimestamp) = (newValue.size, newValue.oldest.rawValue)
            newestTimestamp = newValue.newest.rawValue
        }
    }
}

extension AlterArchivesRequest.Change: ArchiveHeadFields {}

extension ArchiveHeadRecord: ArchiveHeadFields {
    package init(_ head: ArchiveHead, of topic: TopicID, _ index: PartitionIndex) {
        self.init()
        (topicId, partitionId) = (topic, index.rawValue)
        self.head = head
    }
}

/// What a leader asks of a head.
package enum ArchiveAction: Int8, Sendable {
    /// Raises `start`. The first one makes the head. Size and oldest time count if the version is the head's.
    case trim
    /// Commits the next version, which raises `end`.
    case append
    /// Commits a later version, which the metadata once had and has lost.
    case adopt
    /// Commits the next version with the same `end`, which replaces lost objects. Any replica may ask for it.
    case repair
}

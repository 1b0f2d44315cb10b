internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// The batches of a story's topics, and which of them the cluster still owes its clients.
///
/// A batch is owed from its acknowledgement on. An accident ends that only if it leaves no sound copy:
/// none on a replica's disk, and none in an unharmed piece of the newest unharmed catalog.
/// A piece counts even if its manifest or its page is harmed.
final class CopyLedger {
    struct Log {
        let topic: String
        let index: Int
        /// The log start, which may lie inside the first batch.
        var start: Int64 = 0
        /// In ascending order.
        var batches: [StoredLog.Batch] = []
        var withoutCopy: Set<StoredLog.Batch> = []

        var name: String { "\(topic)-\(index)" }
        var end: Int64 { batches.last?.end ?? start }

        func head(in image: MetadataImage?) -> ArchiveHead? {
            image?.topic(named: topic)?.archive?.head(of: PartitionIndex(Int32(index)))
        }
    }

    var logs: [Log] = []
    private let check: BucketLedger
    private unowned let scene: ClusterScene

    init(_ check: BucketLedger, in scene: ClusterScene) {
        (self.check, self.scene) = (check, scene)
    }

    func acknowledged(_ batches: [StoredLog.Batch], in place: Int) {
        guard let first = batches.first else { return }
        truncate(place, to: first.start, "a new record takes the place of")
        logs[place].batches += batches
    }

    /// The plan has said where each partition ends, so the loss of what follows is reported.
    func restored(by plan: ManageArchiveResponse) {
        for (place, log) in logs.enumerated() {
            let partitions = plan.topics.first { $0.name == log.topic }?.partitions ?? []
            let end = partitions.first { $0.partitionIndex == log.index }?.endOffset ?? 0
            truncate(place, to: end, "the restore gives up")
        }
    }

    private func truncate(_ place: Int, to end: Int64, _ what: String) {
        let log = logs[place]
        if let owed = log.batches.first(where: { $0.end > end && !log.withoutCopy.contains($0) }) {
            scene.judge.accuse("\(log.name): \(what) \(owed.text), which have a sound copy")
        }
        logs[place].batches.removeAll { $0.end > end }
        logs[place].withoutCopy.formIntersection(logs[place].batches)
    }

    /// Call it right after an accident.
    ///
    /// - Parameter folder: the cluster's until then.
    func countCopies(in folder: String) {
        let newest = check.soundCatalogs(in: folder).last
        let copies = (newest?.needed ?? []).filter { $0.hasSuffix(".piece") && check.isSound($0) }
        let image = try? newest?.catalog.image()
        for (place, log) in logs.enumerated() {
            var sound = Set(scene.nodes.flatMap { StoredLog(of: log.name, on: $0.content).batches })
            let prefix = log.head(in: image).map {
                ArchiveKeys(folder: folder)
                    .prefix(archive: $0.archive, partition: PartitionIndex(Int32(log.index)))
            }
            for key in copies where prefix.map(key.hasPrefix) == true {
                sound.formUnion(StoredLog.Batch.all(in: check.bucket.objects[key]?.bytes ?? .empty))
            }
            logs[place].withoutCopy.formUnion(log.batches.filter { !sound.contains($0) })
            scene.trace?(
                .info,
                "\(log.name) has no copy of \(logs[place].withoutCopy.map(\.start).sorted())")
        }
    }
}

internal import ApusArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// Follows the heads of one tiered topic, and builds each partition's `ArchivedLog` from the objects that they name.
///
/// It requires:
/// - `start`, `end` and the version never fall, and an archived offset never changes its bytes;
/// - the pieces of a head exist, and hold every offset from `start` to `end`;
/// - `start` rises only as far as DeleteRecords or retention allow;
/// - no replica's log begins above both `start` and `end`;
/// - a restored head is one that the lost cluster had.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ArchiveLedger: @unchecked Sendable {
    struct Partition {
        var head: ArchiveHead?
        var log = ArchivedLog()
        /// The highest offset that DeleteRecords was asked for.
        var deletionLimit: Int64 = 0
        /// The offsets that the group was asked to commit.
        var commits: Set<Int64> = []
        /// Checks that wait until the log has more.
        var deferred: [(ArchivedLog) -> String?] = []
        fileprivate var formerHeads: Set<ArchiveHead> = []
        fileprivate var pieces: [String: Range<Int64>] = [:]

        var start: Int64 { head?.start.rawValue ?? 0 }
    }

    enum Retention {
        case unlimited
        case bytes(Int)
        case milliseconds(Int64)
    }

    let name: String
    let id: TopicID
    /// Records that are committed and not yet archived may be lost.
    let isLossy: Bool
    var partitions: [Partition]
    private let retention: Retention
    private let check: BucketLedger
    private unowned let scene: ClusterScene
    private var isLost = false
    /// Of the newest image.
    private var metadataOffset = Offset.none

    init(
        _ topic: TopicImage, retention: Retention, isLossy: Bool, _ check: BucketLedger,
        in scene: ClusterScene
    ) {
        (name, id, self.isLossy, self.retention) = (topic.name, topic.id, isLossy, retention)
        (self.check, self.scene) = (check, scene)
        partitions = topic.partitions.map { _ in Partition() }
    }

    /// Whether a transaction may outlast the run: its marker is lost, or it began by a coordinator's clock that was
    /// ahead, and so times out late.
    var mayStayOpen: Bool { isLossy || check.hasClockJumped }

    func head(of index: Int, in image: MetadataImage?) -> ArchiveHead? {
        image?.topic(id)?.archive?.head(of: PartitionIndex(Int32(index)))
    }

    func accuse(_ index: Int, _ problem: String?) {
        if let problem { scene.judge.accuse("\(name)-\(index): \(problem)") }
    }

    /// Counts the excuse, and returns true, if records may be lost.
    func excuses(_ loss: Excuse) -> Bool { scene.judge.excuse(loss, if: isLossy) }

    /// The cluster's disks are gone. The next heads are restored ones.
    func loseCluster() { (isLost, metadataOffset) = (true, .none) }

    func note(_ image: MetadataImage) {
        guard image.provenance.offset > metadataOffset, let folder = image.archiveFolder,
            image.topic(id) != nil
        else { return }
        metadataOffset = image.provenance.offset
        let isRestored = exchange(&isLost, with: false)
        for index in partitions.indices {
            let head = head(of: index, in: image)
            if isRestored { rewind(index, to: head) }
            guard head != partitions[index].head else { continue }
            guard let head else { return accuse(index, "its head is gone") }
            let last =
                exchange(&partitions[index].head, with: head)
                ?? ArchiveHead(archive: head.archive, start: .zero)
            partitions[index].formerHeads.insert(head)
            scene.trace?(.info, "\(name)-\(index) has \(head.text)")
            if head.start < last.start || head.end < last.end || head.version < last.version {
                accuse(index, "its head falls from \(last.text) to \(head.text)")
            }
            accuse(index, readPieces(index, head, ArchiveKeys(folder: folder.name)))
            if head.start > last.start, !isRestored {
                accuse(index, checkTrim(index, from: last, to: head))
            }
        }
    }

    private func rewind(_ index: Int, to head: ArchiveHead?) {
        if let head, !partitions[index].formerHeads.contains(head) {
            accuse(index, "it is restored with \(head.text), which is not a prefix that it had")
        }
        partitions[index].log.truncate(to: head?.end.rawValue ?? 0)
        (partitions[index].head, partitions[index].deferred) = (nil, [])
    }

    private func readPieces(_ index: Int, _ head: ArchiveHead, _ keys: ArchiveKeys) -> String? {
        guard let needed = check.neededKeys(of: head, partition: index, keys) else {
            return "the manifest of \(head.text) cannot be read"
        }
        var ranges: [Range<Int64>] = []
        var batches: [ArchivedLog.Batch] = []
        for key in needed.sorted() where key.hasSuffix(".piece") {
            guard let bytes = check.bucket.objects[key]?.bytes else {
                return "\(head.text) needs \(key), which is missing"
            }
            if partitions[index].pieces[key] == nil {
                let found = ArchivedLog.Batch.all(in: bytes)
                guard let first = found.first, let last = found.last,
                    zip(found, found.dropFirst()).allSatisfy({ $0.end == $1.start })
                else { return "\(key) is empty or has a gap" }
                partitions[index].pieces[key] = first.start..<last.end
                batches += found
            }
            ranges += partitions[index].pieces[key].map { [$0] } ?? []
        }
        for batch in batches.sorted(by: { $0.start < $1.start }) {
            if let problem = partitions[index].log.add(batch, start: head.start.rawValue) {
                return problem
            }
        }
        if head.isEmpty { return nil }
        ranges.sort { $0.lowerBound < $1.lowerBound }
        guard ranges.first?.contains(head.start.rawValue) == true,
            ranges.last?.upperBound == head.end.rawValue,
            zip(ranges, ranges.dropFirst()).allSatisfy({ $0.upperBound == $1.lowerBound })
        else { return "the pieces of \(head.text) hold \(ranges)" }
        let epoch = partitions[index].log.batch(at: head.end.rawValue - 1)?.stored.epoch
        return epoch == head.lastEpoch.rawValue ? nil : "\(head.text) has the wrong epoch"
    }

    private func checkTrim(_ index: Int, from last: ArchiveHead, to head: ArchiveHead) -> String? {
        let (partition, start) = (partitions[index], head.start.rawValue)
        if start <= partition.deletionLimit { return nil }
        let problem = "its start rises from \(last.start) to \(start)"
        switch retention {
        case .unlimited: return "\(problem), which nobody has asked for"
        case .milliseconds(let age):
            let first = max(last.start.rawValue, partition.deletionLimit)
            let newest = partition.log.records(from: first, upTo: start).map(\.time).max() ?? 0
            let isEarly =
                newest > scene.agenda.clock.wall().rawValue - age
                && !scene.judge.excuse(.wrongClock, if: check.hasClockJumped)
            return isEarly ? "\(problem), and deletes records that have not expired" : nil
        case .bytes(let limit):
            let local = scene.nodes.map { node in
                ArchivedLog.Batch.all(
                    in: Bytes(StoredLog(of: "\(name)-\(index)", on: node.content).content)
                )
                .filter { $0.end > head.nextOffset.rawValue }.reduce(0) { $0 + $1.size }
            }
            let left = partition.log.batches(from: start).reduce(local.max() ?? 0) { $0 + $1.size }
            return left < limit && !excuses(.lostBeforeUpload)
                ? "\(problem), and leaves \(left) of \(limit) bytes" : nil
        }
    }

    /// Requires that no running replica has dropped what the archive does not have.
    func checkLocalStarts() {
        for node in scene.nodes where node.isUp && node.image?.topic(id) != nil && !isLost {
            let disk = node.content
            for (index, partition) in partitions.enumerated() {
                guard case .directory(let folder)? = disk.node("/data/\(name)-\(index)") else {
                    continue
                }
                let names =
                    disk.directories[folder]?.current.keys.filter { $0.hasSuffix(".log") } ?? []
                let start = names.compactMap { Int64($0.dropLast(4)) }.min() ?? 0
                if start > partition.head?.nextOffset.rawValue ?? 0 {
                    accuse(
                        index,
                        "node \(node.id) has dropped the records below \(start), with \(partition.head?.text ?? "no head")"
                    )
                }
            }
        }
    }

    func runDeferredChecks() {
        for (index, partition) in partitions.enumerated() {
            for problem in partition.deferred.compactMap({ $0(partition.log) })
            where !excuses(.lostBeforeUpload) {
                accuse(index, problem)
            }
            partitions[index].deferred = []
        }
    }
}

extension ArchiveHead {
    var text: String { "version \(version) from \(start) to \(end)" }
}

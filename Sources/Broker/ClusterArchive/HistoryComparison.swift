internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Compares this cluster's tiered partitions with those in another cluster's catalog. On the scope's loop.
///
/// Two clusters that share a folder had the same records once, and records are only appended. So if they have
/// the same batch where the shorter history ends, the longer one contains it. This cluster's history reaches to
/// the ends of its leaders' logs, and the other's to its heads.
final class HistoryComparison {
    struct Outcome {
        /// The partitions in which only the other cluster has some records.
        var onlyTheirs: [String] = []
        var onlyOurs: [String] = []
        /// The partitions in which the other cluster has deleted records that this one has.
        var deletedByThem: [String] = []
        /// Why some partition could not be compared.
        var doubt: String?
    }

    private let other: MetadataImage
    private let image: MetadataImage
    private let folder: String
    private let context: KeeperContext
    private let scope: Scope
    private var outcome = Outcome()

    init(with other: MetadataImage, in folder: String, _ context: KeeperContext, _ scope: Scope) {
        (self.other, self.folder, self.context, self.scope) = (other, folder, context, scope)
        image = context.cluster.image
    }

    func run(_ done: @escaping (Outcome) -> Void) {
        let theirs = other.archivedPartitions(in: folder)
        let tiered = image.topicsByName.filter { $0.archive != nil }.flatMap(\.partitionKeys)
        let lastOffsets = theirs.map { ($0.key, $0.archive.head.end.advanced(by: -1)) }
        let offsets = Dictionary(lastOffsets) { first, _ in first }
        LogSurvey.run(tiered, identifying: offsets, in: context.cluster, scope) { [self] logs in
            for key in tiered { noteOwnRecords(in: key, logs[key]) }
            scope.forEach(theirs, width: 4) { [self] one, finish in
                compare(one, logs[one.key], finish)
            } then: { [self] refusal in
                outcome.doubt = outcome.doubt ?? refusal?.message
                outcome.onlyTheirs = outcome.onlyTheirs.exactSet.sortedTexts
                outcome.onlyOurs = outcome.onlyOurs.exactSet.sortedTexts
                done(outcome)
            }
        }
    }

    private func noteOwnRecords(in key: TopicIDPartition, _ log: DescribedLog?) {
        guard let topic = image.topic(key.topic), let archive = topic.archive else { return }
        let (own, name) = (archive.head(of: key.index), "\(topic.name)-\(key.index)")
        let (start, end) = (own?.start ?? .zero, max(log?.end ?? .zero, own?.nextOffset ?? .zero))
        guard start < end else { return }
        let same = other.topic(key.topic)?.archive.flatMap { $0.id == archive.id ? $0 : nil }
        let theirs = same?.head(of: key.index)
        if end > theirs?.nextOffset ?? .zero { outcome.onlyOurs.append(name) }
        if other.droppedArchives[archive.id] != nil || start < theirs?.start ?? .zero {
            outcome.deletedByThem.append(name)
        }
    }

    private func compare(
        _ theirs: ArchivedPartition, _ log: DescribedLog?, _ finish: @escaping (Refusal?) -> Void
    ) {
        let (name, head) = ("\(theirs.topic)-\(theirs.key.index)", theirs.archive.head)
        guard let archive = image.topic(theirs.key.topic)?.archive, archive.id == head.archive
        else {
            if image.droppedArchives[head.archive] != nil { outcome.onlyOurs.append(name) }
            // Nothing is left of a topic that this cluster has deleted and swept.
            let listed = scope.completion(failing: finish) { [self] (count: Int) in
                if count > 0 { outcome.onlyTheirs.append(name) }
                finish(nil)
            }
            return context.store.reduce(prefix: theirs.archive.prefix, into: 0) { count, _ in
                count += 1
            } then: {
                listed($0.mapError { .store($0) })
            }
        }
        let own =
            archive.head(of: theirs.key.index) ?? ArchiveHead(archive: archive.id, start: .zero)
        if own.manifest == head.manifest || own.start >= head.end { return finish(nil) }
        let ours = PartitionArchive(theirs.archive.keys, partition: theirs.key.index, head: own)
        let goOn: () -> Void = { [self] in
            compareBatches(name, theirs.key, ours, theirs.archive, log, finish)
        }
        guard head.version > own.version else { return goOn() }
        // The other cluster may have swept what this one's head needs.
        let checked = scope.completion(failing: finish) { [self] (findings: ArchiveFindings) in
            if !findings.losses.isEmpty { outcome.onlyTheirs.append(name) }
            goOn()
        }
        ArchiveCheck(ours).run(context.reader, then: checked)
    }

    private func compareBatches(
        _ name: String, _ key: TopicIDPartition, _ ours: PartitionArchive,
        _ theirs: PartitionArchive,
        _ log: DescribedLog?, _ finish: @escaping (Refusal?) -> Void
    ) {
        guard let end = log?.end ?? (ours.head.end >= theirs.head.end ? ours.head.end : nil) else {
            outcome.doubt = outcome.doubt ?? "the leader of \(name) does not respond"
            return finish(nil)
        }
        if end < theirs.head.end { outcome.onlyTheirs.append(name) }
        let last = min(end, theirs.head.end).advanced(by: -1)
        let judge: (Int64?) -> Void = { [self] own in
            guard let own else { return finish(nil) }
            fingerprint(at: last, in: theirs, finish) { [self] other in
                if let other, other != own {
                    outcome.onlyTheirs.append(name)
                    outcome.onlyOurs.append(name)
                }
                finish(nil)
            }
        }
        if last < ours.head.end { return fingerprint(at: last, in: ours, finish, then: judge) }
        if end >= theirs.head.end { return judge(log?.fingerprint) }
        LogSurvey.run([key], identifying: [key: last], in: context.cluster, scope) {
            judge($0[key]?.fingerprint)
        }
    }

    /// Gives nil if the archive does not have the offset, or no longer has its object.
    private func fingerprint(
        at offset: Offset, in archive: PartitionArchive, attempt: Int = 1,
        _ fail: @escaping (Refusal?) -> Void, then next: @escaping (Int64?) -> Void
    ) {
        guard archive.head.start <= offset, offset < archive.head.end else { return next(nil) }
        let received = scope.callback { [self] (result: Result<ArchiveSlice, ArchiveError>) in
            switch result {
            case .success(let slice):
                var batches = RecordBatches(slice.records)
                next((try? batches.next())?.header.fingerprint)
            case .failure(let error) where error.isMissingObject: next(nil)
            case .failure(let error) where error.isLoss && attempt < CatalogStore.readAttempts:
                fingerprint(at: offset, in: archive, attempt: attempt + 1, fail, then: next)
            case .failure(let error): fail(Refusal(error))
            }
        }
        context.reader.read(ArchiveRead(from: offset, maxBytes: 1), in: archive, then: received)
    }
}

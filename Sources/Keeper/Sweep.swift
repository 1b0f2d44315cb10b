internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Deletes what neither a base catalog nor any later one needs. On the scope's loop.
///
/// It deletes the older catalogs, then the archives that the base calls dropped, and then each partition's
/// garbage. An append adds only objects of its own version, so what is garbage at the base's version stays
/// garbage, however late a deletion arrives. Prefixes that the base does not know are left alone.
final class Sweep {
    private enum Step {
        case dropped(UUID128)
        case partition(TopicID, PartitionIndex, ArchiveHead)
    }

    private let catalogs: CatalogStore
    private let reader: ArchiveReader
    private let cluster: any KeptCluster
    private let scope: Scope
    private let done: (ArchiveError?) -> Void
    private var steps: ArraySlice<Step> = []
    private var failure: ArchiveError?

    /// - Parameter done: gets the first error.
    init(
        _ catalogs: CatalogStore, _ reader: ArchiveReader, _ cluster: any KeptCluster,
        _ scope: Scope,
        done: @escaping (ArchiveError?) -> Void
    ) {
        self.catalogs = catalogs
        self.reader = reader
        self.cluster = cluster
        self.scope = scope
        self.done = done
    }

    /// The base is read first. If it is damaged, the older catalogs are all there is.
    func run(base: CatalogName, older: [CatalogName]) {
        let received = scope.callback { [self] (result: Result<MetadataImage, ArchiveError>) in
            switch result {
            case .failure(let error): done(error)
            case .success(let image):
                steps = Self.steps(of: image)[...]
                delete(older[...])
            }
        }
        catalogs.read(base, as: { try $0.image() }, received)
    }

    private static func steps(of base: MetadataImage) -> [Step] {
        var steps = base.droppedArchives.keys.map(Step.dropped)
        for topic in base.topicsByName {
            for partition in topic.partitions {
                guard let head = topic.archive?.head(of: partition.index), head.version > 0 else {
                    continue
                }
                steps.append(.partition(topic.id, partition.index, head))
            }
        }
        return steps
    }

    private func delete(_ older: ArraySlice<CatalogName>) {
        guard let name = older.first else { return takeStep() }
        let deleted = scope.callback { [self] (result: Result<Void, ObjectStoreError>) in
            if case .failure(let error) = result { return done(.store(error)) }
            delete(older.dropFirst())
        }
        catalogs.store.delete(catalogs.keys.catalog(name), then: deleted)
    }

    /// Skips what the cluster's metadata does not confirm, because a copy of the cluster may have written the base.
    private func takeStep() {
        let image = cluster.image
        while let step = steps.popFirst() {
            switch step {
            case .dropped(let id) where image.droppedArchives[id] != nil: return drop(id)
            case .partition(let topic, let index, let head)
            where image.topic(topic)?.archive?.head(of: index)?.mayFollow(head) == true:
                let archive = PartitionArchive(catalogs.keys, partition: index, head: head)
                return reader.sweep(
                    base: archive, then: scope.callback { [self] in finishStep($0) })
            default: continue
            }
        }
        done(failure)
    }

    private func drop(_ id: UUID128) {
        let deleted = scope.callback { [self] (result: Result<Int, ObjectStoreError>) in
            guard case .success = result,
                var request = cluster.image.archiveFolder?.request(.forget)
            else { return finishStep(result.mapError { .store($0) }) }
            request.sweptArchives = [id]
            // If it is refused, the next sweep finds nothing and asks again.
            cluster.alter(request, scope.callback { [self] _ in takeStep() })
        }
        catalogs.store.delete(
            prefix: catalogs.keys.prefix(archive: id), where: { [scope] _ in scope.isOpen },
            then: deleted)
    }

    /// One damaged archive does not keep the others from being swept.
    private func finishStep(_ result: Result<Int, ArchiveError>) {
        if case .failure(let error) = result {
            failure = failure ?? error
            guard error.isLoss else { return done(failure) }
        }
        takeStep()
    }
}

extension ArchiveHead {
    fileprivate func mayFollow(_ earlier: ArchiveHead) -> Bool {
        archive == earlier.archive && start >= earlier.start && end >= earlier.end
            && (version > earlier.version || manifest == earlier.manifest)
    }
}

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
///
/// The base only proposes, because a copy of the cluster may have written it. Invariants, which the broker's
/// metadata must confirm right before each deletion:
/// - The folder is active, and has not been restored or resumed since the sweep began.
/// - A dropped archive belongs to no topic.
/// - A partition's head follows the base's, and does not need the object.
///
/// Before it deletes in a partition, it checks that it has read both manifests and found no placeholder.
final class Sweep {
    private enum Step {
        case dropped(UUID128)
        case partition(TopicID, PartitionIndex, ArchiveHead)
    }

    private let folder: ArchiveFolder
    private let catalogs: CatalogStore
    private let reader: ArchiveReader
    private let cluster: any KeptCluster
    private let scope: Scope
    private let done: (ArchiveError?) -> Void
    /// The broker's metadata; nil once the sweep may delete nothing more. Callable from any thread.
    private let currentImage: @Sendable () -> MetadataImage?
    private var steps: ArraySlice<Step> = []
    private var failure: ArchiveError?

    /// - Parameter done: gets the first error.
    init(
        of folder: ArchiveFolder, _ context: KeeperContext, _ scope: Scope,
        done: @escaping (ArchiveError?) -> Void
    ) {
        precondition(folder.state == .active, "only the folder's owner sweeps")
        (self.folder, self.scope, self.done) = (folder, scope, done)
        (catalogs, reader, cluster) = (
            context.catalogs(of: folder.name), context.reader, context.cluster
        )
        currentImage = {
            let image = context.cluster.image
            guard scope.isOpen, let now = image.archiveFolder, now.state == .active,
                now.identity == folder.identity, now.firstCatalog == folder.firstCatalog
            else { return nil }
            return image
        }
    }

    /// The base is read first. If it is damaged, the older catalogs are all there is.
    func run(base: CatalogName, older: [CatalogName]) {
        precondition(base.number >= folder.firstCatalog, "the base is from before a takeover")
        precondition(!folder.isForeign(base), "the base is another cluster's")
        precondition(
            older.allSatisfy { $0.number < base.number }, "a kept catalog would be deleted")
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
        guard currentImage() != nil else { return done(nil) }
        let deleted = scope.callback { [self] (result: Result<Void, ObjectStoreError>) in
            if case .failure(let error) = result { return done(.store(error)) }
            delete(older.dropFirst())
        }
        catalogs.store.delete(catalogs.keys.catalog(name), then: deleted)
    }

    private func takeStep() {
        while let image = currentImage(), let step = steps.popFirst() {
            switch step {
            case .dropped(let id):
                if image.isGarbage(archive: id) { return drop(id) }
            case .partition(let topic, let index, let base):
                guard let head = image.topic(topic)?.archive?.head(of: index), head.mayFollow(base)
                else { continue }
                return findNeeded(by: [base, head], index) { [self] in
                    sweep(topic, index, base: base, head: head, keeping: $0)
                }
            }
        }
        done(failure)
    }

    private func drop(_ id: UUID128) {
        let deleted = scope.callback { [self] (result: Result<Int, ObjectStoreError>) in
            guard case .success = result,
                var request = currentImage()?.archiveFolder?.request(.forget)
            else { return finishStep(result.mapError { .store($0) }) }
            request.sweptArchives = [id]
            // If it is refused, the next sweep finds nothing and asks again.
            cluster.alter(request, scope.callback { [self] _ in takeStep() })
        }
        catalogs.store.delete(
            prefix: catalogs.keys.prefix(archive: id),
            where: { [currentImage, keys = catalogs.keys] key in
                keys.object(ofKey: key) != nil && currentImage()?.isGarbage(archive: id) == true
            },
            then: deleted)
    }

    /// If the heads' objects cannot all be named, nothing of the partition is deleted.
    private func findNeeded(
        by heads: [ArchiveHead], _ index: PartitionIndex, found: Set<ObjectName> = [],
        then next: @escaping (Set<ObjectName>) -> Void
    ) {
        guard let head = heads.first else { return next(found) }
        let received = scope.callback { [self] (result: Result<Set<ObjectName>, ArchiveError>) in
            switch result {
            // The current head may be a repair of the base's. Later sweeps have a later base.
            case .failure(let error) where error.isLoss && heads.last?.version != head.version:
                takeStep()
            case .failure(let error): finishStep(.failure(error))
            // A piece that no manifest names may be the one that is sought.
            case .success(let needed) where needed.contains(where: \.isPlaceholder): takeStep()
            case .success(let needed):
                let rest = heads.filter { $0.manifest != head.manifest }
                findNeeded(by: rest, index, found: found.union(needed), then: next)
            }
        }
        reader.neededObjects(
            of: PartitionArchive(catalogs.keys, partition: index, head: head), then: received)
    }

    private func sweep(
        _ topic: TopicID, _ index: PartitionIndex, base: ArchiveHead, head: ArchiveHead,
        keeping needed: Set<ObjectName>
    ) {
        let archive = PartitionArchive(catalogs.keys, partition: index, head: base)
        precondition(
            base.isEmpty || needed.contains(archive.manifestName),
            "the base's manifest would be deleted")
        // A head with the base's manifest has not been read by itself.
        let current = PartitionArchive(catalogs.keys, partition: index, head: head)
        precondition(
            head.isEmpty || head.manifest == base.manifest || needed.contains(current.manifestName),
            "the current manifest has not been read")
        precondition(
            !needed.contains(where: \.isPlaceholder), "an archive with a lost piece is swept")
        let isGarbage: @Sendable (String) -> Bool = { [currentImage] key in
            guard let name = archive.keys.object(ofKey: key)?.name, name.version <= base.version,
                !needed.contains(name)
            else { return false }
            return currentImage()?.topic(topic)?.archive?.head(of: index)?.mayFollow(head) == true
        }
        let deleted = scope.callback { [self] (result: Result<Int, ObjectStoreError>) in
            finishStep(result.mapError { .store($0) })
        }
        catalogs.store.delete(prefix: archive.prefix, where: isGarbage, then: deleted)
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

extension MetadataImage {
    /// An earlier release left the archive of a restored topic marked as dropped, so the mark alone is not enough.
    fileprivate func isGarbage(archive id: UUID128) -> Bool {
        droppedArchives[id] != nil && !isArchiveInUse(id)
    }
}

extension ArchiveHead {
    fileprivate func mayFollow(_ earlier: ArchiveHead) -> Bool {
        archive == earlier.archive && start >= earlier.start && end >= earlier.end
            && (version > earlier.version || manifest == earlier.manifest)
    }
}

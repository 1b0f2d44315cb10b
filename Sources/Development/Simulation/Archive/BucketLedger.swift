internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Watches every write and deletion in the bucket. It requires:
/// - no key is written twice, except `identity`, which two keepers may write with the same bytes, and what an
///   accident has harmed;
/// - no object is deleted that a head needs, or a catalog that has been the newest within the delay;
/// - no process piles up calls while the store is slow.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class BucketLedger: @unchecked Sendable {
    struct StoredCatalog {
        let key: String
        let number: Int64
        let catalog: Catalog
        let written: Timestamp
        /// nil if some of them were already gone when it arrived.
        let needed: Set<String>?
    }
    private struct Place: Hashable {
        let head: ArchiveHead
        let partition: Int
    }

    let bucket: SimulatedBucket
    /// A keeper whose clock is ahead shortens the delay.
    var hasClockJumped = false
    /// By folder, all that were ever stored, in ascending order.
    private(set) var catalogs: [String: [StoredCatalog]] = [:]
    private(set) var writtenKeys: Set<String> = []
    /// The keys of the objects that accidents have lost or damaged.
    private var harmed: Set<String> = []
    /// Those of them that have not been written again.
    private var unmended: Set<String> = []
    private var needs: [Place: Set<String>] = [:]
    private let deleteDelay: Int64
    private let world: World
    private unowned let scene: ClusterScene

    private static let callLimit = 50

    init(
        _ bucket: SimulatedBucket, _ weather: BucketWeather, deleteDelay: Int64,
        in scene: ClusterScene
    ) {
        (self.bucket, self.deleteDelay, self.scene) = (bucket, deleteDelay, scene)
        world = SimulatedWorld(disk: SimulatedDisk(), clock: scene.agenda.clock, seed: 1).world
        bucket.whenStored = { [weak self] in self?.stored($0) }
        bucket.whenDeleting = { [weak self] in self?.checkDeletion(of: $0) }
        weather.whenWriting = { [weak self, judge = scene.judge] key in
            let isNew = self?.writtenKeys.insert(key).inserted ?? true
            let mayRepeat = key.hasSuffix("/identity") || self?.harmed.contains(key) == true
            judge.require(isNew || mayRepeat, "\(key) is written twice")
        }
        weather.whenCalling = { [judge = scene.judge] host, open in
            judge.require(open <= Self.callLimit, "\(host) has \(open) calls to the bucket open")
        }
    }

    // MARK: Accidents

    func lose(_ key: String) {
        noteHarm(to: key)
        bucket.lose(key)
    }

    func damage(_ key: String, bit: Int) {
        noteHarm(to: key)
        bucket.flip(bit: bit, of: key)
    }

    private func noteHarm(to key: String) {
        harmed.insert(key)
        unmended.insert(key)
    }

    func isSound(_ key: String) -> Bool { bucket.objects[key] != nil && !unmended.contains(key) }

    /// Those that the bucket has, in ascending order.
    func soundCatalogs(in folder: String) -> [StoredCatalog] {
        catalogs[folder]?.filter { isSound($0.key) } ?? []
    }

    /// Whether it is too young to be the base of a sweep.
    func isFresh(_ catalog: StoredCatalog) -> Bool {
        catalog.written.rawValue > scene.agenda.clock.wall().rawValue - deleteDelay
    }

    // MARK: Needs

    /// nil if its manifest or a page cannot be read.
    func neededKeys(of head: ArchiveHead, partition: Int, _ keys: ArchiveKeys) -> Set<String>? {
        let place = Place(head: head, partition: partition)
        if let known = needs[place] { return known }
        let archive = PartitionArchive(
            keys, partition: PartitionIndex(Int32(partition)), head: head)
        let reader = ArchiveReader(bucket, world: world, sizes: ArchiveSizes(), cacheBytes: 1 << 20)
        { $1() }
        let found = Locked<Set<ObjectName>?>(nil)
        reader.neededObjects(of: archive) { result in found.withLock { $0 = try? result.get() } }
        needs[place] = found.withLock { $0 }.map { Set($0.map(archive.key)) }
        return needs[place]
    }

    /// What all heads of the image need.
    func neededKeys(of image: MetadataImage, _ keys: ArchiveKeys) -> Set<String>? {
        var all: Set<String> = []
        for topic in image.topicsByName {
            for (index, partition) in topic.partitions.enumerated() {
                guard let head = topic.archive?.head(of: partition.index) else { continue }
                guard let needed = neededKeys(of: head, partition: index, keys) else { return nil }
                all.formUnion(needed)
            }
        }
        return all
    }

    private func stored(_ key: String) {
        unmended.remove(key)
        let folder = String(key.prefix { $0 != "/" })
        let keys = ArchiveKeys(folder: folder)
        guard let name = keys.catalogName(ofKey: key), let object = bucket.objects[key],
            catalogs[folder]?.contains(where: { $0.key == key }) != true
        else { return }
        guard let catalog = try? Catalog(ArchiveSeal.open(object.bytes, as: .catalog, key: key)),
            let image = try? catalog.image()
        else { return scene.judge.accuse("\(key) cannot be read") }
        let needed = neededKeys(of: image, keys).flatMap {
            $0.allSatisfy { bucket.objects[$0] != nil || harmed.contains($0) } ? $0 : nil
        }
        catalogs[folder, default: []].append(
            StoredCatalog(
                key: key, number: name.number, catalog: catalog, written: object.modified,
                needed: needed))
        catalogs[folder]?.sort { $0.number < $1.number }
        // The heads that refer to a harmed manifest or page cannot be followed.
        let isUnknown = unmended.contains { $0.hasSuffix(".manifest") || $0.hasSuffix(".page") }
        let isWhole = needed != nil || isUnknown || catalogs[folder]?.last?.key != key
        scene.judge.require(isWhole, "\(key) needs objects that are missing")
    }

    private func checkDeletion(of key: String) {
        let folder = String(key.prefix { $0 != "/" })
        if let image = scene.nodes.image, image.archiveFolder?.name == folder,
            neededKeys(of: image, ArchiveKeys(folder: folder))?.contains(key) == true
        {
            scene.judge.accuse("\(key) is deleted, and a head needs it")
        }
        let all = catalogs[folder] ?? []
        func catalogNeedingIt(within delay: Int64) -> Int? {
            let limit = scene.agenda.clock.wall().rawValue - delay
            let base = all.lastIndex { $0.written.rawValue <= limit } ?? 0
            return all[base...].firstIndex { $0.key == key || $0.needed?.contains(key) == true }
        }
        guard let index = catalogNeedingIt(within: deleteDelay) else { return }
        scene.judge.require(
            scene.judge.excuse(
                .wrongClock, if: hasClockJumped && catalogNeedingIt(within: 0) == nil),
            "\(key) is deleted, and catalog \(all[index].number) needs it")
    }

    /// An object that the sweeps should have deleted, if there is one.
    ///
    /// - Parameter dropped: archives, each with when it was dropped. What arrives later may stay.
    func garbage(in image: MetadataImage, dropped: [(archive: UUID128, time: Timestamp)]) -> String?
    {
        guard let folder = image.archiveFolder else { return nil }
        let keys = ArchiveKeys(folder: folder.name)
        if let older = bucket.keys(under: keys.catalogs).dropLast().first { return older }
        let needed = neededKeys(of: image, keys) ?? []
        return bucket.keys(under: keys.logs).first { key in
            guard let (archive, partition, name) = keys.object(ofKey: key), !needed.contains(key)
            else { return false }
            if let drop = dropped.first(where: { $0.archive == archive }) {
                return bucket.objects[key].map { $0.modified < drop.time } ?? false
            }
            let owner = image.topics.values.first { $0.archive?.id == archive }
            return name.version <= owner?.archive?.head(of: partition)?.version ?? 0
        }
    }
}

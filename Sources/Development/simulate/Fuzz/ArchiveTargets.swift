internal import ApusArchive
internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSimulation
internal import LogCore

/// Targets in `Archive`, `ObjectStorage` and a store's archive.
///
/// An input of the first two: a byte that chooses a sealed section, then its payload. The seal is made anew, so
/// that the parser behind it is met.
enum ArchiveTargets {
    static let all: [FuzzTarget] = [
        target(
            "objects", "read, trim, sweep and extend an archive with one damaged section",
            { Template.log }, use),
        target(
            "store", "restore and open a store with a damaged catalog or ledger",
            { Template.store }, restore),
        FuzzTarget(
            name: "archive/names",
            about: "parse the URL of an object store, and the key of an object",
            examples: {
                let name = ObjectName(version: 3, token: .clusterMetadata, kind: .piece)
                return [
                    "s3://bucket/a%20b?region=eu-west-1", "https://[::1]:9000/bucket/a",
                    "file:///a/b",
                    keys.key(archive: .clusterMetadata, partition: PartitionIndex(1), name),
                    keys.catalog(CatalogName(number: 7, token: .clusterMetadata)),
                ].map { Bytes($0) }
            },
            run: { bytes throws(FuzzTarget.Broken) in
                let text = String(decoding: bytes.array, as: UTF8.self)
                _ = (keys.object(ofKey: text), keys.catalogName(ofKey: text))
                guard case .bucket(let bucket)? = try? ObjectStoreURL(text) else { return }
                guard bucket.prefix.isEmpty || bucket.prefix.isObjectKey else {
                    throw FuzzTarget.Broken(description: "the prefix is not a key")
                }
            }),
    ]

    private static let keys = ArchiveKeys(folder: "store")
    private static let sizes = ArchiveSizes(
        pieceBytes: 900, smallPieceBytes: 400, pageEntries: 2, rangeBytes: 512)
    private static let bucket = "/bucket"

    /// A disk with an archive on it, and the sections that may be damaged.
    private struct Template: Sendable {
        struct Section: Sendable {
            let path: String
            let range: Range<Int>
            let kind: ArchiveSeal.Kind
        }

        let disk: DiskState
        let head: ArchiveHead
        var sections: [Section] = []

        /// Made once in each process; nil when they cannot be.
        static let log = try? makeLog()
        static let store = try? makeStore()

        init(_ disk: DiskState, head: ArchiveHead, _ isOurs: (String) -> Bool) {
            (self.disk, self.head) = (disk, head)
            for path in disk.paths.filter(isOurs) {
                let bytes = disk.content(path) ?? []
                let starts = bytes.indices.filter { bytes[$0...].starts(with: "APUS".utf8) }
                for (start, end) in zip(starts, starts.dropFirst() + [bytes.count])
                where end - start >= ArchiveSeal.overhead {
                    guard let kind = ArchiveSeal.Kind(rawValue: bytes[start + 4]) else { continue }
                    sections.append(Section(path: path, range: start..<end, kind: kind))
                }
            }
        }

        func damaged(by input: Bytes) -> DiskState {
            let section = sections[Int(input[0]) % sections.count]
            var (payload, content) = (
                Array(input.array.dropFirst()), disk.content(section.path) ?? []
            )
            // An entry says how long these are.
            if [.page, .index, .aborts, .producers].contains(section.kind) {
                let size = section.range.count - ArchiveSeal.overhead
                payload = Array((payload + [UInt8](repeating: 0, count: size)).prefix(size))
            }
            let key = section.path.split(separator: "/").dropFirst().joined(separator: "/")
            let sealed = ArchiveSeal.seal(Bytes(payload), as: section.kind, key: key)
            content.replaceSubrange(section.range, with: sealed.array)
            var state = disk
            state.replace(section.path, with: content)
            return state
        }
    }

    private static func target(
        _ name: String, _ about: String, _ template: @escaping @Sendable () -> Template?,
        _ run: @escaping @Sendable (World, ArchiveHead) throws -> Void
    ) -> FuzzTarget {
        FuzzTarget(
            name: "archive/\(name)", about: about,
            examples: {
                guard let template = template() else { return [] }
                return template.sections.enumerated().map { number, section in
                    let sealed = (template.disk.content(section.path) ?? [])[section.range]
                    return Bytes(
                        [UInt8(truncatingIfNeeded: number)] + sealed.dropFirst(6).dropLast(4))
                }
            },
            run: { bytes throws(FuzzTarget.Broken) in
                guard let template = template(), !template.sections.isEmpty else {
                    throw FuzzTarget.Broken(description: "the archive to damage cannot be made")
                }
                if bytes.isEmpty { return }
                // Any error is fine.
                try? run(
                    SimulatedWorld(disk: SimulatedDisk(template.damaged(by: bytes)), seed: 2).world,
                    template.head)
            })
    }

    // MARK: A partition's archive

    private static func reader(_ world: World) -> ArchiveReader {
        ArchiveReader(
            DirectoryObjectStore(bucket, world: world), world: world, sizes: sizes,
            cacheBytes: 1 << 16
        ) { $1() }
    }

    /// Returns the head that is proposed.
    private static func upload(_ head: ArchiveHead, upTo bound: Offset, _ world: World) throws
        -> ArchiveHead
    {
        let directory = try LogDirectory.open(
            LogTemplate.path, world: world, defaults: LogTemplate.configuration)
        guard let log = directory.log(LogTemplate.partition) else { return head }
        let next = Locked(head)
        let uploader = ArchiveUploader(log, keys: keys, ArchiveUploads(reader(world))) { report in
            if case .proposal(let proposal, _) = report { next.withLock { $0 = proposal } }
        }
        uploader.poll(head, upTo: min(bound, try log.logEndOffset), intervalMilliseconds: 0)
        try directory.close()
        return next.withLock { $0 }
    }

    private static func makeLog() throws -> Template? {
        guard let clean = LogTemplate.shared?.clean else { return nil }
        let disk = SimulatedDisk(clean)
        let first = ArchiveHead(archive: .clusterMetadata, start: Offset(3))
        let world = SimulatedWorld(disk: disk).world
        keys.writeIdentity(.clusterMetadata, to: reader(world).store) { _ in }
        let head = try upload(first, upTo: Offset(78), world)
        return Template(disk.state, head: head) { $0.hasPrefix(bucket + "/" + keys.logs) }
    }

    private static func use(_ world: World, _ head: ArchiveHead) throws {
        let (reader, archive) = (
            reader(world), PartitionArchive(keys, partition: PartitionIndex(0), head: head)
        )
        for offset in stride(from: head.start.rawValue, to: head.end.rawValue, by: 7) {
            var read = ArchiveRead(from: Offset(offset), maxBytes: 700)
            read.isCommitted = true
            reader.read(read, in: archive) { _ in }
            reader.offset(forTimestamp: Timestamp(LogTemplate.time + offset * 300), in: archive) {
                _ in
            }
        }
        reader.maxTimestamp(in: archive) { _ in }
        reader.installation(of: archive) { _ in }
        reader.trim(of: archive, oldestKept: Timestamp(LogTemplate.time + 9000), sizeLimit: 2000) {
            _ in
        }
        _ = try upload(head, upTo: Offset(.max), world)
        reader.sweep(base: archive) { _ in }
    }

    // MARK: A store's archive

    private static func options(_ world: World) -> LogStore.Options {
        var settings = ArchiveSettings(DirectoryObjectStore(bucket, world: world))
        (settings.interval, settings.localBytes, settings.sizes) = (nil, 0, sizes)
        settings.deleteDelay = .zero
        var options = LogStore.Options()
        (options.housekeepingInterval, options.archive) = (nil, settings)
        return options
    }

    private static func makeStore() throws -> Template? {
        let disk = SimulatedDisk(DiskState(tracksDurability: false))
        let world = SimulatedWorld(disk: disk).world
        let store = try LogStore.open("/store", options: options(world), world: world)
        var settings = TopicSettings()
        settings.segmentBytes = 1024
        let topic = try store.createTopic("t", settings: settings)
        for _ in 0..<20 { try topic.append("a value") }
        try store.cursor(named: "c").reset(to: .latest, in: topic)
        try store.archiveNow()
        try store.close()
        return Template(disk.state, head: ArchiveHead(archive: .zero, start: .zero)) {
            $0.hasPrefix(bucket + "/" + keys.catalogs) || $0.hasSuffix("identity")
                || $0.hasSuffix("store-archive")
        }
    }

    private static func restore(_ world: World, _: ArchiveHead) throws {
        let options = options(world)
        if let archive = options.archive {
            _ = try? LogStore.restore(from: archive, to: "/copy", world: world)
        }
        for path in ["/copy", "/store"] {
            guard let store = try? LogStore.open(path, options: options, world: world) else {
                continue
            }
            for partition in store.topics().flatMap(\.partitions).prefix(4) {
                _ = try? partition.read(from: .earliest)
                _ = try? partition.append("another")
            }
            _ = (try? store.archiveNow(), store.archiveStatus)
        }
    }
}

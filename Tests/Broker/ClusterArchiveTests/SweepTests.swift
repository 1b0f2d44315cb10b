import ApusArchive
import ApusMetadata
import ApusNetworking
import ApusObjectStorage
import ApusPrimitives
import ApusSettings
import ApusWireProtocol
import Testing

@testable import ApusClusterArchive

@Suite("The sweep asks the metadata before each deletion")
struct SweepTests {
    private static let (topic, archive) = (UUID128(high: 1, low: 1), UUID128(high: 2, low: 2))
    private static let dropping = MetadataRecord.droppedArchive(.init(archive, isSwept: false))

    private struct Mute: LogSink {
        let minimum = LogLevel.error
        func write(_: LogLevel, _: String) {}
    }

    /// Its metadata changes when the first object is gone.
    private struct Cluster: KeptCluster {
        let settings: BrokerConfiguration
        let before: MetadataImage
        let after: MetadataImage
        let isUntouched: @Sendable () -> Bool

        var node: BrokerID { BrokerID(1) }
        var image: MetadataImage { isUntouched() ? before : after }
        var now: ClusterTime { .unconfirmed(.none) }
        var backlog: Backlog { Backlog(problem: nil, partitions: []) }

        func alter(_: AlterArchiveFolderRequest, _ done: @escaping @Sendable (Refusal?) -> Void) {
            done(nil)
        }

        func send(_: KeeperTaskRequest, _ done: @escaping @Sendable (KeeperTaskResponse) -> Void) {
            done(.error(.invalidRequest))
        }
    }

    private static func folder(_ state: ArchiveFolder.State) -> ArchiveFolder {
        var folder = ArchiveFolder(name: "f", identity: topic)
        (folder.state, folder.catalogNumber) = (state, 2)
        return folder
    }

    /// Sweeps with a base that calls an archive of three objects dropped, and returns how many are left.
    /// A user's object beside them has to stay.
    private func objectsLeft(before: [MetadataRecord], after: [MetadataRecord]) async throws -> Int
    {
        let (bucket, world) = (try TestBucket(), World.posix(log: Mute()))
        let network = try EventLoopGroup(count: 1, world: world)
        defer { network.shutdown(drainMilliseconds: 0) }
        let (folder, store) = (
            Self.folder(.active), DirectoryObjectStore(bucket.path, world: world)
        )
        let base = try MetadataImage(clusterID: "c")
            .applying([folder.record, Self.dropping], at: .zero, epoch: .none)
        let catalogs = CatalogStore(folder: folder.name, in: store, world)
        let (name, prefix) = (
            CatalogName(number: 1, token: Self.topic), catalogs.keys.prefix(archive: Self.archive)
        )
        let count: @Sendable () -> Int = { [path = bucket.path] in
            (try? world.files.list("\(path)/\(prefix)0").count) ?? 0
        }
        try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
            let catalog = Catalog(of: base, groups: []) { _ in Catalog.Retention() }
            catalogs.write(catalog, as: name) { done.resume(with: $0) }
        }
        let keys = (Int64(1)...3).map { version in
            catalogs.keys.key(
                archive: Self.archive, partition: PartitionIndex(0),
                ObjectName(version: version, token: Self.topic, kind: .piece))
        }
        for key in keys + [prefix + "notes"] {
            try await withCheckedThrowingContinuation {
                (done: CheckedContinuation<Void, any Error>) in
                store.put(key, ObjectData(bytes: Bytes(key))) { done.resume(with: $0) }
            }
        }
        let cluster = Cluster(
            settings: try ConfigurationLoader.load([], hostName: "localhost").configuration,
            before: try base.applying(before, at: .zero, epoch: .none),
            after: try base.applying(after, at: .zero, epoch: .none), isUntouched: { count() == 3 })
        let reader = ArchiveReader(store, world: world, cacheBytes: 1 << 20) { $1() }
        let context = KeeperContext(cluster: cluster, store: store, reader: reader, world: world)
        let scope = Scope(on: network.loops[0])
        let failure: ArchiveError? = await withCheckedContinuation { done in
            scope.execute {
                Sweep(of: folder, context, scope) { done.resume(returning: $0) }.run(
                    base: name, older: [])
            }
        }
        #expect(failure == nil)
        #expect(try world.files.attributes("\(bucket.path)/\(prefix)notes") != nil)
        return count()
    }

    @Test("a dropped archive goes, unless a topic has it or the folder is no longer active")
    func droppedArchive() async throws {
        let restored: [MetadataRecord] = [
            .topic(.with { ($0.name, $0.topicId) = ("t", Self.topic) }),
            .topicArchive(.init(Self.archive, of: Self.topic)),
        ]
        #expect(try await objectsLeft(before: [], after: []) == 0)
        #expect(try await objectsLeft(before: restored + [Self.dropping], after: []) == 3)
        #expect(try await objectsLeft(before: [], after: restored) == 2)
        #expect(try await objectsLeft(before: [], after: [Self.folder(.halted).record]) == 2)
    }
}

import ApusLogEngine
import ApusPrimitives
import Synchronization
import Testing

@Suite("The metadata log is synced by itself") struct MetadataCommitTests {
    private let scene: Scene
    private let directory: LogDirectory
    private let metadata: Log
    private let other: Log

    init() throws {
        let scene = try Scene { $0.segmentBytes = 100 }
        scene.faults.plan.withLock { $0.hasVolume = true }
        let directory = try LogDirectory.open(
            scene.path, world: scene.world, defaults: scene.configuration)
        func create(_ topic: String, _ id: TopicID) throws -> Log {
            try directory.createLog(
                TopicPartition(topic: topic, partition: PartitionIndex(0)), topicID: id,
                configuration: scene.configuration)
        }
        metadata = try create("__cluster_metadata", .clusterMetadata)
        other = try create("t", TopicID(high: 1, low: 2))
        (self.scene, self.directory) = (scene, directory)
    }

    private var volumeSyncs: Int { scene.faults.volumeSyncs.load(ordering: .relaxed) }

    @Test("its sync never covers the whole file system, however many files it has")
    func neverWhole() throws {
        for _ in 0..<12 { try metadata.append("a record that fills a segment") }
        let before = volumeSyncs
        try metadata.commit(upTo: metadata.logEndOffset)
        #expect(volumeSyncs == before)
        #expect(try metadata.recoveryPoint == Offset(12))
    }

    @Test("its sync does not wait for the sync of another log")
    func neverQueued() throws {
        for log in [metadata, other] { try log.append("a") }
        let (slow, synced) = (SyncGate(), SyncGate())
        scene.faults.plan.withLock { $0.gate = slow }
        let blocked = try PosixThread(name: "sync") { [other] in
            try? other.commit(upTo: Offset(1))
        }
        slow.waitUntilReached()
        synced.open()
        let quorum = try PosixThread(name: "quorum") { [metadata] in
            try? metadata.commit(upTo: Offset(1))
            synced.pass()
        }
        synced.waitUntilReached()
        #expect(try metadata.recoveryPoint == Offset(1))
        slow.open()
        blocked.join()
        quorum.join()
    }
}

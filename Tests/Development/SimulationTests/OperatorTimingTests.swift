import ApusArchive
import ApusClusterArchive
import ApusMetadata
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

/// A single node with a story's two topics. The bucket has no mishap but the one that a test arranges.
@Suite("An operator's story at an awkward moment", .needsOptimiser)
final class OperatorTimingTests {
    private let seed: ArchiveSeed
    private let story: StoryRun

    private var scene: ClusterScene { seed.scene }
    private var bucket: SimulatedBucket { seed.check.bucket }

    init() throws {
        seed = try ArchiveSeed(seed: 5)
        story = StoryRun(on: seed)
        seed.isHealed = true
        try seed.startCluster()
        try story.begin(after: [])
    }

    deinit { seed.stopClients() }

    @Test("an operator who is repairing when the archive halts is told to resume")
    func haltDuringRepair() throws {
        try seed.haltByRival()
        try story.inflict(.lost, on: .piece)
        #expect(try story.person.verify(nil, skipsLost: false) == [.resume])
        #expect(try story.person.recreate() == [.resume])
    }

    @Test("after old disks, the operator waits for the halt and not for a passing complaint")
    func passingComplaint() throws {
        var hasComplained = false
        // From the change of disks until the complaint, the node cannot find the catalog that halts it.
        scene.afterEachStep = { [unowned self] in
            if hasComplained || scene.nodes[0].powerLossCount == 0 { return }
            hasComplained = story.person.heard.flatMap(Advice.all).contains(.createBucket)
            bucket.exists = hasComplained
        }
        try story.putBackDisks(of: scene.nodes)
        #expect(hasComplained)
        #expect(scene.nodes.image?.archiveFolder?.state == .halted)
    }

    @Test("the operator finds the catalog before a mistake, even if its upload arrives twice")
    func repeatedUpload() throws {
        let log = story.ledger.logs[StoryRun.evicting]
        var isRepeated = false
        // The duplicate arrives right after the mistake, or as late as a call can.
        scene.afterEachStep = { [unowned self] in
            guard !isRepeated, story.ledger.logs[StoryRun.keeping].end > log.end,
                let newest = seed.check.catalogs[story.folder]?.last,
                let object = bucket.objects[newest.key]
            else { return }
            let age = scene.agenda.clock.wall().rawValue - newest.written.rawValue
            let isDeleted = scene.nodes.image?.topic(named: log.topic) == nil
            guard isDeleted || age >= BucketLink.slowness.upperBound else { return }
            bucket.put(newest.key, ObjectData(bytes: object.bytes)) { _ in }
            isRepeated = true
        }
        try story.undergo(.mistake)
        #expect(isRepeated)
        for log in story.ledger.logs { try story.client.readAll(log, heard: []) }
    }

    @Test("a story does not count on a copy whose eviction is waiting for a slow bucket")
    func slowEviction() throws {
        let log = story.ledger.logs[StoryRun.keeping]
        let archive = try #require(log.head(in: scene.nodes.image)).archive
        let prefix = "GET " + ArchiveKeys(folder: story.folder).prefix(archive: archive)
        var hasFirstBatch: Bool {
            StoredLog(of: log.name, on: scene.nodes[0].content).batches.first?.start == 0
        }
        // An eviction begins by reading the archive. No read returns before the slowest call would.
        var due: MonotonicTime?
        seed.weather.extraDelay = { [agenda = scene.agenda] call in
            guard call.hasPrefix(prefix) else { return 0 }
            let end = due ?? agenda.now.adding(milliseconds: BucketLink.slowness.upperBound)
            due = end
            return max(end.milliseconds(since: agenda.now), 0)
        }
        try story.person.set("local.retention.bytes", to: "1", of: log.topic)
        try scene.within(10_000, "the archive is read") { due != nil }
        try #require(hasFirstBatch)

        // Further mishaps must not delay it either.
        seed.weather.percent = 100
        try story.finishEviction()
        #expect(!hasFirstBatch)
        #expect(seed.weather.percent == 100)
    }
}

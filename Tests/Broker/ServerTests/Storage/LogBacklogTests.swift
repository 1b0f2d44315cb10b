import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import Glibc
import Synchronization
import Testing

@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer

@Suite("File work on many logs keeps its order, and metadata goes on beside it")
struct LogBacklogTests {
    /// A broker whose background work on logs waits until the test runs it.
    private struct Scene {
        let lane = SteppedLane(.maintenance, .publication)
        let broker: BrokerParts
        var view: ClusterView { broker.partitions.view.now }

        init(clock: MovableClock = MovableClock()) throws {
            broker = try BrokerParts(background: lane, clock: clock)
        }

        /// Broker 1 has the first `own` partitions, and leads them. There are more than the publication lane takes on itself.
        func createBig(_ id: TopicID, own: Int32 = 65) throws {
            var topic = TopicRecord()
            (topic.name, topic.topicId) = ("big", id)
            let partitions = (0..<65 as Range<Int32>).map { index in
                var partition = PartitionRecord()
                let owner: Int32 = index < own ? 1 : 2
                (partition.partitionId, partition.topicId) = (index, id)
                (partition.leader, partition.isr, partition.replicas) = (owner, [owner], [owner])
                (partition.leaderEpoch, partition.partitionEpoch) = (0, 0)
                partition.directories = [DirectoryID.unassigned]
                return MetadataRecord.partition(partition)
            }
            try broker.publish([.topic(topic)] + partitions)
        }

        /// Gives the first partition of a topic to one broker.
        func move(_ topic: String, to owner: Int32) throws {
            var change = PartitionChangeRecord()
            change.topicId = try #require(view.image.topic(named: topic)).id
            (change.partitionId, change.leader) = (0, owner)
            (change.isr, change.replicas) = ([owner], [owner])
            change.directories = [DirectoryID.unassigned]
            try broker.publish([.partitionChange(change)])
        }

        func delete(_ id: TopicID) throws {
            try broker.publish([.removeTopic(.with { $0.topicId = id })])
        }

        func settle() throws { while !broker.publication.isSettled { try lane.next()() } }

        func logs(of topic: String) -> [Log] {
            broker.node.storage.directories.flatMap(\.logs).filter {
                $0.topicPartition.topic == topic
            }
        }
    }

    /// Can lose the batches that the publication lane hands over, as a crash would. Snapshots are still written.
    private final class LosingBatches: BackgroundWork {
        private let inner = BackgroundThreads()
        private let publisher = Mutex<pthread_t?>(nil)
        let isLosing = Atomic(false)

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            let isBatch = lane == .maintenance && publisher.withLock { $0 } == pthread_self()
            if isBatch, isLosing.load(ordering: .relaxed) { return true }
            return inner.submit(to: lane) { [self] in
                if lane == .publication { publisher.withLock { $0 = pthread_self() } }
                job()
            }
        }
    }

    private let first = TopicID(high: 1, low: 1)
    private let second = TopicID(high: 1, low: 2)

    @Test("a topic that is deleted while its logs are created leaves its name to the next one")
    func createdAgain() throws {
        let scene = try Scene()
        try scene.createBig(first)
        try scene.delete(first)
        try scene.createBig(second, own: 2)
        let isSettled = Atomic(false)
        scene.broker.publication.whenSettled { isSettled.store(true, ordering: .relaxed) }
        // The logs of the first topic are made, and nobody gets them.
        for _ in 0..<2 { try scene.lane.next()() }
        #expect(scene.logs(of: "big").count == 65)
        #expect(scene.view.partitions(of: "big").allSatisfy { $0 == nil })
        let wasSettled = isSettled.load(ordering: .relaxed)
        try scene.settle()
        #expect([wasSettled, isSettled.load(ordering: .relaxed)] == [false, true])
        #expect(scene.logs(of: "big").map(\.topicID) == [second, second])
        #expect(try scene.view.partition("big", 1).topicID == second)
    }

    @Test("a replica that moves away ends at once, and is empty when it comes back")
    func awayAndBack() throws {
        let scene = try Scene()
        try scene.broker.create("t")
        let old = try #require(scene.broker.partition)
        _ = try old.append(batch(["old"]), acks: 1, now: scene.broker.clock.wall())
        try scene.createBig(first)
        for topic in ["t", "big"] { try scene.move(topic, to: 2) }
        #expect(!old.isLeading)
        for topic in ["t", "big"] { try scene.move(topic, to: 1) }
        try scene.settle()
        for topic in ["t", "big"] {
            let partition = try scene.view.partition(topic, 0)
            #expect(partition.generation.leaderEpoch == LeaderEpoch(2))
            #expect(try partition.currentLog.logEndOffset == .zero)
        }
    }

    @Test("a log gets the settings that were changed while it was created")
    func lateSettings() throws {
        let scene = try Scene()
        try scene.createBig(first)
        var setting = ConfigRecord()
        (setting.resourceType, setting.resourceName) = (ConfigResourceType.topic.rawValue, "big")
        (setting.name, setting.value) = ("file.delete.delay.ms", "123")
        try scene.broker.publish([.config(setting)])
        try scene.settle()
        let log = try scene.view.partition("big", 0).currentLog
        #expect(log.configuration.fileDeleteDelayMilliseconds == 123)
    }

    @Test("a batch does not overtake one that came before its log was open")
    func earlyBatch() throws {
        let scene = try Scene(clock: MovableClock(isFrozen: true))
        func produce(_ sequence: Int32, by producer: Int64 = 7) -> ErrorCode {
            var builder = RecordBatchBuilder(
                producer: .init(
                    id: ProducerID(producer), epoch: ProducerEpoch(0), baseSequence: sequence))
            let now = scene.broker.clock.wall()
            builder.append(timestamp: now, key: nil, value: Bytes("\(sequence)"))
            guard let records = try? builder.build() else { return .unknownServerError }
            do throws(Refusal) {
                _ = try scene.view.partition("big", 0).append(records, acks: -1, now: now)
                return .noError
            } catch {
                return error.code
            }
        }
        try scene.createBig(first)
        #expect(produce(0) == .notLeaderOrFollower)
        try scene.settle()
        #expect([1, 0, 1].map { produce($0) } == [.notLeaderOrFollower, .noError, .noError])
        // A producer that has outlived an earlier topic of this name has to wait only briefly.
        scene.broker.clock.advance(milliseconds: 2000)
        #expect(produce(40, by: 8) == .noError)
    }

    @Test("a deletion that is cut short is finished at the next start, though snapshots were due")
    func cutShort() throws {
        let background = LosingBatches()
        let fixture = try BrokerFixture(
            ["metadata.log.max.record.bytes.between.snapshots=1"], background: background)
        func logCount() throws -> Int {
            try PosixFileSystem().list("\(fixture.directory)/data").count {
                $0.hasPrefix("big-") && !$0.hasSuffix("-delete")
            }
        }
        do {
            let client = try fixture.connect()
            try client.createTopic("big", partitions: 65)
            #expect(try logCount() == 65)
            background.isLosing.store(true, ordering: .relaxed)
            _ = try client.send(DeleteTopicsRequest.with { $0.topicNames = ["big"] }, version: 4)
            try eventually { fixture.broker.image.topic(named: "big") == nil }
        }
        fixture.stop()
        #expect(try logCount() == 65)
        try fixture.restart()
        #expect(try logCount() == 0)
    }

    @Test("a batch has a limit, and one kind of work")
    func batches() {
        typealias Backlog = LogBacklog<Int, Int>
        func name(_ index: Int32) -> LogName {
            LogName(
                partition: TopicPartition(topic: "t", partition: PartitionIndex(index)),
                topicID: first)
        }
        var (backlog, sizes) = (Backlog(), [String]())
        for index in 0..<130 as Range<Int32> { backlog.open(name(index)) }
        backlog.open(name(0))
        backlog.replace(7)
        for index in 129..<642 as Range<Int32> { backlog.delete(name(index)) }
        while let batch = backlog.start() {
            switch batch {
            case .open(let logs): sizes.append("open \(logs.count)")
            case .delete(let logs): sizes.append("delete \(logs.count)")
            case .replace(let job): sizes.append("replace \(job)")
            }
            _ = backlog.finish()
        }
        #expect(sizes == ["open 128", "open 1", "replace 7", "delete 512", "delete 1"])
    }

    @Test("coordinators that load leave a thread for a follower's truncation")
    func loading() throws {
        let threads = BackgroundThreads()
        let (narrowed, door) = (NarrowedLoading(threads), DispatchSemaphore(value: 0))
        let (loaded, truncated) = (CollectedLog(), CollectedLog())
        for _ in 0..<10 {
            let isTaken = narrowed.submit(to: .loading) {
                door.wait()
                loaded.write(.info, "")
            }
            #expect(isTaken)
        }
        #expect(threads.submit(to: .loading) { truncated.write(.info, "") })
        try eventually { truncated.all.count == 1 }
        for _ in 0..<10 { door.signal() }
        try eventually { loaded.all.count == 10 }
    }
}

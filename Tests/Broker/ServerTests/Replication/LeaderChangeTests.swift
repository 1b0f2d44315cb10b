import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusSettings

@Suite("Requests that are under way when a partition changes hands")
struct LeaderChangeTests {
    @Test("a follower's fetch of an earlier leader epoch commits nothing")
    func earlierEpoch() throws {
        let lone = try LonePartition()
        try lone.elect(1, epoch: 7, followers: [2])
        _ = try lone.partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
        let refusal = #expect(throws: Refusal.self) {
            try lone.partition.read(
                by: FetchingFollower(id: BrokerID(2), brokerEpoch: .none), in: LeaderEpoch(6),
                from: Offset(1), lastEpoch: .none, logStart: .zero, maxBytes: 1000,
                minOneBatch: true, isNews: true)
        }
        #expect(refusal?.code == .fencedLeaderEpoch)
        #expect(try lone.partition.highWatermark == .zero)
    }

    @Test("a fetch that waits for several partitions is answered when one has another leader")
    func waitingFetch() throws {
        let (kept, lost) = (try LonePartition(), try LonePartition())
        var replicas = LocalReplicas()
        replicas.partitions["kept"] = [kept.partition]
        replicas.partitions["lost"] = [lost.partition]
        let view = CurrentView(
            ClusterView(image: kept.image, settings: kept.settings, replicas: replicas))
        let (polls, world) = (LongPolls(view), World.posix(log: CollectedLog()))
        let fixture = try HandlerFixture(
            FetchHandler(
                view: view, sessions: FetchSessions(limit: 1) { _, _ in },
                followers: FollowerSessions(
                    view: view, longPolls: polls, world: world, limit: 1, maxBytes: 1000
                ) { _, _ in }, longPolls: polls, world: world, maxBytes: 1000))
        var request = fetchRequest("kept", from: 0, maxWaitMs: 15_000)
        request.topics += fetchRequest("lost", from: 0).topics
        let client = try fixture.connect()
        let start = world.clock.monotonic()
        let correlation = try client.send(request, version: 12)
        try eventually { lost.partition.withState { !$0.consumers.all.isEmpty } }
        // The only loop answers this after it has finished parking the first.
        _ = try fixture.connect().call(fetchRequest("kept", from: 0), version: 12)
        try lost.elect(2, epoch: 6, followers: [1])
        let response = try client.receive(FetchRequest.self, version: 12, correlation: correlation)
        #expect(response.responses.last?.partitions[0].errorCode != 0)
        #expect(world.clock.monotonic().milliseconds(since: start) < 15_000)
    }

    @Test("a write that was verified before a move to another directory is refused as retriable")
    func verifiedBeforeMove() throws {
        let lone = try LonePartition()
        let writer = TransactionalWriter(id: ProducerID(7), epoch: ProducerEpoch(1))
        let moved = lone.partition
        let proof = try moved.proofNeeded(by: writer)
        #expect(moved.replaceLog { $0 })
        var builder = RecordBatchBuilder(
            producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: PosixClock().wall(), key: nil, value: nil)
        let records = try builder.build()
        let terms = AppendTerms(transaction: .within(TransactionalWrite(by: writer, proof)))
        let refusal = #expect(throws: Refusal.self) {
            try moved.append(records, acks: 1, now: PosixClock().wall(), on: terms)
        }
        #expect(refusal?.code == .notLeaderOrFollower)
    }

    @Test("a coordinator from before a move cannot append after it")
    func appendAfterMove() throws {
        let lone = try LonePartition()
        let terms = AppendTerms(generation: lone.partition.generation)
        #expect(lone.partition.replaceLog { $0 })
        let refusal = #expect(throws: Refusal.self) {
            try lone.partition.append(batch(["x"]), acks: 1, now: PosixClock().wall(), on: terms)
        }
        #expect(refusal?.code == .notLeaderOrFollower)
    }

    @Test("a truncation that was queued before a move leaves the log alone after it")
    func truncationAfterMove() throws {
        let lone = try LonePartition()
        _ = try lone.partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
        try lone.elect(2, epoch: 6, followers: [1])
        let before = lone.partition.generation
        #expect(lone.partition.replaceLog { $0 })
        #expect(throws: Refusal.self) { try lone.partition.truncate(in: before) { _ in .zero } }
        #expect(try lone.partition.currentLog.logEndOffset == Offset(1))
    }

    @Test("a moved log has the settings that its topic got while it was being copied")
    func settingsDuringMove() throws {
        let (lone, copy) = (try LonePartition(), try LonePartition())
        let changed = TopicConfiguration(overrides: ["retention.ms": "-1"], broker: lone.settings)
        let wanted = LogConfiguration(changed, broker: lone.settings)
        lone.partition.configure(changed, log: wanted)
        #expect(lone.partition.replaceLog { _ in copy.partition.currentLog })
        #expect(copy.partition.currentLog.configuration == wanted)
    }
}

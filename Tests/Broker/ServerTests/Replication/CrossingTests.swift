import ApusLogEngine
import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import LogCore
import Synchronization
import Testing

@testable import ApusGroupsAndTransactions
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusSettings

/// Runs each job before `submit` returns.
private struct AtOnce: BackgroundWork {
    func submit(to _: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        job()
        return true
    }
}

/// The simulator has one thread, and so never puts these steps between each other.
@Suite("What comes while something else is under way")
final class CrossingTests {
    private let lone: LonePartition
    private let network: EventLoopGroup
    private let controller: HeldController
    private let proposals: LoopBound<InSyncProposals>
    private var partition: Partition { lone.partition }

    init() throws {
        lone = try LonePartition()
        network = try EventLoopGroup(count: 1, world: .posix(log: CollectedLog()))
        controller = HeldController(loop: network.loops[0], image: lone.image)
        let (loop, cluster) = (network.loops[0], controller)
        proposals = LoopBound(
            InSyncProposals(
                node: BrokerID(1), epoch: .none, cluster: cluster, scope: Scope(on: loop)),
            on: loop)
    }

    deinit {
        network.loops[0].settle()
        network.shutdown(drainMilliseconds: 0)
        controller.dropRequests()
    }

    private func append() throws {
        _ = try partition.append(batch(["x"]), acks: 1, now: PosixClock().wall())
    }

    private func announceProposal() {
        proposals.execute { [partition] in $0.add(partition) }
        network.loops[0].settle()
    }

    /// Broker 2 is proposed, and the metadata has it in sync before the answer has come. Broker 3, which
    /// lacks the last record, is proposed next.
    private func proposeTwice() throws {
        func propose(_ follower: Int32) throws {
            try lone.fetch(by: follower, from: 0)
            try #require(partition.openProposal != nil)
            announceProposal()
        }
        try lone.elect(1, epoch: 6, lagging: [2, 3])
        try propose(2)
        try lone.elect(1, epoch: 6, followers: [2], lagging: [3], change: 1)
        try append()
        try propose(3)
    }

    @Test(
        "a replica that is proposed is waited for, whatever the answer to an earlier proposal",
        arguments: [ErrorCode.noError, .ineligibleReplica])
    func lateAnswer(code: ErrorCode) throws {
        try proposeTwice()
        try controller.answer(code)
        try lone.fetch(by: 2, from: 1)
        #expect(try partition.highWatermark == .zero)
        try lone.fetch(by: 3, from: 1)
        #expect(try partition.highWatermark == Offset(1))
    }

    @Test("a proposal that is handed in late does not take the place of the next one")
    func lateProposal() throws {
        try proposeTwice()
        announceProposal()
        try controller.answer(.noError)
        #expect(try controller.answer(.noError) == [1, 2, 3])
    }

    @Test("records do not count as deleted because their leader has changed", arguments: [1, 2])
    func deletion(next: Int32) throws {
        try lone.elect(1, epoch: 6, followers: [2])
        try append()
        try lone.fetch(by: 2, from: 1)
        let start = try partition.deleteRecords(before: .none).start
        #expect(try !partition.isDeletedEverywhere(before: start, in: LeaderEpoch(6)))
        try lone.elect(next, epoch: 7, followers: [3 - next])
        let refusal = #expect(throws: Refusal.self) {
            try partition.isDeletedEverywhere(before: start, in: LeaderEpoch(6))
        }
        #expect(refusal?.code == .notLeaderOrFollower)
    }

    @Test("a coordinator whose log could not be read loads it when it can be")
    func loadAgain() throws {
        // It has no key.
        try append()
        let lines = CollectedLog()
        let loader = ShardLoader(world: .posix(log: lines), clocks: KnownClocks(), pieceBytes: 1000)
        {
            TransactionShard(settings: TransactionSettings(), cluster: $0)
        }
        let steps = StepQueue(home: network.loops[0], among: network.loops, world: loader.world)
        let driver = ShardHandle(
            of: partition, loader, steps: steps, topic: try BrokerConfiguration().transactionsTopic,
            cluster: lone.image
        ) { _, _ in }
        defer { driver.resign() }
        driver.start()
        try eventually { lines.all.contains { $0.contains("cannot be loaded") } }
        try partition.currentLog.truncate(to: .zero)
        let isLoaded = Atomic(false)
        try eventually {
            let asked = DispatchSemaphore(value: 0)
            driver.overview {
                isLoaded.store($0 != nil, ordering: .relaxed)
                asked.signal()
            }
            asked.wait()
            return isLoaded.load(ordering: .relaxed)
        }
    }

    @Test("flushes that end after the broker has stopped do not keep a coordinator in memory")
    func lateFlushes() throws {
        weak var queue: StepQueue?
        do {
            let world = World.posix(log: CollectedLog())
            let group = try EventLoopGroup(count: 1, world: world)
            let steps = StepQueue(home: group.loops[0], among: group.loops, world: world)
            let loader = ShardLoader(world: world, clocks: KnownClocks(), pieceBytes: 1000) {
                TransactionShard(settings: TransactionSettings(), cluster: $0)
            }
            let driver = ShardDriver(
                of: partition, in: partition.generation, loader, steps: steps,
                topic: try BrokerConfiguration().transactionsTopic, cluster: lone.image
            ) { _, _ in }
            let lease = ShardLease(
                LoopBound(driver, on: steps), on: steps, in: Scope(on: steps), epoch: .zero
            ) { _, _ in }
            steps.run { lease.scope.end() }
            try eventually { !lease.scope.isOpen }
            group.shutdown(drainMilliseconds: 0)
            for _ in 0..<2 { lease.run { _ in } }
            queue = steps
        }
        #expect(queue == nil)
    }

    @Test("a coordinator that is elected while its log is cut loads what is left")
    func loadAfterCut() throws {
        try append()
        try lone.elect(2, epoch: 6, followers: [1])
        let (log, machine) = (partition.currentLog, World.posix(log: CollectedLog()))
        let world = World(
            clock: machine.clock, random: machine.random, files: machine.files,
            background: AtOnce(), log: machine.log)
        let loaded = Mutex<Offset?>(nil)
        let loader = ShardLoader(world: world, clocks: KnownClocks(), pieceBytes: 1000) { image in
            loaded.withLock { $0 = log.knownEndOffset }
            return TransactionShard(settings: TransactionSettings(), cluster: image)
        }
        let steps = StepQueue(home: network.loops[0], among: network.loops, world: world)
        let topic = try BrokerConfiguration().transactionsTopic
        var driver: ShardHandle<TransactionShard>?
        defer { driver?.resign() }
        try partition.truncate(in: partition.generation) { _ in
            try? lone.elect(1, epoch: 7, followers: [2])
            driver = ShardHandle(
                of: partition, loader, steps: steps, topic: topic, cluster: lone.image
            ) { _, _ in }
            driver?.start()
            let started = DispatchSemaphore(value: 0)
            steps.run { started.signal() }
            #expect(started.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
            return .zero
        }
        try eventually { loaded.withLock { $0 } != nil }
        #expect(loaded.withLock { $0 } == .zero)
    }
}

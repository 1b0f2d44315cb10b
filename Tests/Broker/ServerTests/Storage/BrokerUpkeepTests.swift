import ApusLogEngine
import ApusNetworking
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Dispatch
import Synchronization
import Testing

@testable import ApusGroupsAndTransactions
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests

@Suite("A broker's background work, at an awkward moment")
struct BrokerUpkeepTests {
    private func housekeeping(of broker: BrokerParts, every milliseconds: Int64) -> Housekeeping {
        let (node, view) = (broker.node, broker.partitions.view)
        let housekeeping = Housekeeping(
            storage: node.storage, view: view, loop: node.network.loops[0],
            intervalMilliseconds: milliseconds, publication: broker.publication,
            clock: ClusterClock(
                node.configuration, view: view, network: broker.peers, world: node.world)
        ) {}
        housekeeping.start(highWatermarkInterval: nil)
        return housekeeping
    }

    @Test(
        "a round of housekeeping, or its retry after a full disk, does nothing after a stop",
        arguments: [false, true], [false, true])
    func afterStop(isRetry: Bool, isStopped: Bool) throws {
        let lane = SteppedLane(.maintenance, .publication)
        let broker = try BrokerParts(background: lane, clock: MovableClock(isFrozen: true))
        broker.disk.fill()
        try broker.create("t")
        try #require(broker.partition == nil)
        broker.disk.makeRoom()
        // Both open the missing log. The retry is due after 3 s.
        let housekeeping = housekeeping(of: broker, every: isRetry ? 3_600_000 : 1)
        defer { housekeeping.stop() }
        let loop = broker.node.network.loops[0]
        loop.settle()
        broker.clock.advance(milliseconds: isRetry ? 3100 : 100)
        loop.settle()
        let job = try lane.next()
        if isStopped { isRetry ? broker.partitions.stop() : housekeeping.stop() }
        loop.settle()
        job()
        loop.settle()
        lane.runWaiting()
        #expect((broker.partition == nil) == isStopped)
    }

    @Test(
        "housekeeping finds that a full disk has room again, if no other broker is there",
        arguments: [false, true])
    func roomAgain(isAlone: Bool) throws {
        let broker = try BrokerParts(clock: MovableClock(isFrozen: true))
        if isAlone {
            var leaving = UnregisterBrokerRecord()
            leaving.brokerId = 2
            try broker.publish([.unregisterBroker(leaving)])
        }
        try broker.create("t")
        let (partition, storage) = (try #require(broker.partition), broker.node.storage)
        let directory = try #require(storage.directories.first { $0.log(partition.id) != nil })
        func keepHouse(after milliseconds: Int64) {
            broker.clock.advance(milliseconds: milliseconds)
            let now = ClusterTime(soleClock: broker.clock.wall())
            storage.keepHouse(now: now, broker.partitions.view.now)
        }
        broker.disk.refuseWrites(.max)
        #expect(throws: (any Error).self) {
            try partition.append(batch(["x"]), acks: 1, now: broker.clock.wall())
        }
        // As with a quota, the disk reports free space all along.
        keepHouse(after: 1000)
        #expect(directory.refusesWrites)
        broker.disk.refuseWrites(0)
        keepHouse(after: 60_000)
        #expect(directory.isFull == !isAlone)
    }

    @Test("with one replica in sync, the lag check stops waiting for another that was to join")
    func lagCheck() throws {
        let broker = try BrokerParts()
        try broker.create("t", lagging: [2])
        let partition = try #require(broker.partition)
        _ = try partition.read(
            by: FetchingFollower(id: BrokerID(2), brokerEpoch: .none), in: .none, from: .zero,
            lastEpoch: .none, logStart: .zero, maxBytes: 1000, minOneBatch: true, isNews: true)
        partition.step(.proposalRefused(try #require(partition.openProposal)))
        _ = try partition.append(batch(["x"]), acks: 1, now: broker.clock.wall())
        broker.partitions.checkLag()
        #expect(try partition.highWatermark == .zero)
        broker.clock.advance(milliseconds: 2 * partition.context.maxLag)
        broker.partitions.checkLag()
        #expect(try partition.highWatermark == Offset(1))
    }

    @Test("a move to another directory that meets a truncation starts over")
    func moveDuringTruncation() throws {
        let lane = SteppedLane(.cleaning)
        defer { lane.close() }
        let broker = try BrokerParts(background: lane)
        try broker.create("t", inSync: [2, 1])
        let partition = try #require(broker.partition)
        let storage = broker.node.storage
        let target = try #require(storage.directories.first { $0.log(partition.id) == nil })
        let moves = ReplicaMoves(
            storage: storage, view: broker.partitions.view, publication: broker.publication,
            listDirectory: target.path)
        #expect(moves.begin(partition.id, to: target.path) == .noError)
        // The truncation lasts until the directory of the second copy is created.
        partition.step(.truncationStarted)
        let copies = Atomic(0)
        broker.disk.newDirectories.observe { _ in
            guard copies.add(1, ordering: .relaxed).newValue == 2 else { return }
            partition.step(.truncationEnded)
        }
        defer { broker.disk.newDirectories.observe { _ in } }
        for _ in 0..<2 { try lane.next()() }
        try eventually { partition.currentLog === target.log(partition.id) }
        #expect(copies.load(ordering: .relaxed) == 2)
    }

    @Test("a coordinator knows a new topic by the time that requests can find it")
    func shardsFirst() throws {
        let broker = try BrokerParts()
        try broker.create("__consumer_offsets")
        let (groups, view) = (broker.coordinators.groups, broker.partitions.view)
        let seen = Mutex<[Bool]>([])
        let probe: @Sendable () -> Void = {
            groups.submit("g", version: 0, client: ShardClient(id: "", host: "")) { shard, call in
                let isKnown = shard.cluster.topic(named: "t") != nil
                seen.withLock { $0.append(isKnown) }
                return shard.commitOffsets(OffsetCommitRequest(), in: nil, call)
            } answer: { (_: Result<OffsetCommitResponse, Refusal>) in
            }
        }
        let loop = broker.node.network.loops[0]
        try eventually {
            probe()
            loop.settle()
            return seen.withLock { !$0.isEmpty }
        }
        loop.settle()
        seen.withLock { $0 = [] }
        // This line is written after the new view is published.
        broker.node.log.observe { line in
            guard line.hasPrefix("topic t created") else { return }
            #expect(view.now.image.topic(named: "t") != nil)
            probe()
        }
        defer { broker.node.log.observe { _ in } }
        try broker.create("t")
        try eventually { seen.withLock { !$0.isEmpty } }
        #expect(seen.withLock { $0 } == [true])
    }

    @Test("housekeeping opens an unused log without the partition's lock, which loops take")
    func opensWithoutLock() throws {
        let lone = try LonePartition()
        try lone.elect(1, epoch: 6, followers: [2])
        let old = lone.partition
        let leadership = old.withState { $0.machine.leadership }
        let (disk, machine) = (HeldDisk(holding: "t-0"), World.posix(log: CollectedLog()))
        let world = World(
            clock: machine.clock, random: machine.random, files: FaultyFileSystem(disk),
            background: machine.background, log: machine.log)
        let path = "/tmp/apus-unused-\(UUID128.random(PosixRandom()))"
        defer { removeTree(path) }
        do {
            let directory = try LogDirectory.open(path, world: world)
            try directory.createLog(old.id, topicID: old.topicID, configuration: LogConfiguration())
                .append(batch(["x"]), leaderEpoch: .zero, now: machine.clock.wall())
            try directory.close()
        }
        let directory = try LogDirectory.open(path, world: world)
        defer { try? directory.close() }
        let log = try #require(directory.log(old.id))
        log.highWatermark = .zero
        let partition = Partition(
            id: old.id, topicID: old.topicID, log: log, leadership: leadership,
            configuration: old.configuration, context: old.context)
        let wasFree = Mutex<[Bool]>([])
        disk.openedFiles.observe { path in
            guard path.hasSuffix(".log") else { return }
            let taken = DispatchSemaphore(value: 0)
            _ = machine.background.submit(to: .loading) {
                partition.withState { _ in _ = taken.signal() }
            }
            let isFree = taken.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success
            wasFree.withLock { $0.append(isFree) }
        }
        defer { disk.openedFiles.observe { _ in } }
        partition.advanceIdleHighWatermark()
        #expect(wasFree.withLock { Set($0) } == [true])
    }
}

import ApusLogEngine
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusReplication
@testable import ApusRequests

@Suite("A broker's work that comes late, or finds no room")
struct LateWorkTests {
    /// Refuses the first job for a lane.
    private final class FullLane: BackgroundWork {
        private let inner = BackgroundThreads()
        private let lane: BackgroundLane
        let hasRefused = Atomic(false)

        init(_ lane: BackgroundLane) { self.lane = lane }

        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            if lane == self.lane, !hasRefused.exchange(true, ordering: .relaxed) { return false }
            return inner.submit(to: lane, job)
        }
    }

    private struct Move {
        let moves: ReplicaMoves
        let partition: Partition
        let target: LogDirectory

        init(in broker: BrokerParts) throws {
            try broker.create("t")
            let (partition, storage) = (try #require(broker.partition), broker.node.storage)
            self.partition = partition
            target = try #require(storage.directories.first { $0.log(partition.id) == nil })
            moves = ReplicaMoves(
                storage: storage, view: broker.partitions.view, publication: broker.publication,
                listDirectory: target.path)
            #expect(moves.begin(partition.id, to: target.path) == .noError)
        }
    }

    @Test("metadata that is published after the stop starts no coordinator")
    func metadataAfterStop() throws {
        let broker = try BrokerParts()
        broker.coordinators.stop()
        try broker.create("__consumer_offsets")
        #expect(!broker.coordinators.groups.isHere("g"))
    }

    @Test("a move that was stopped before its switch leaves the partition alone")
    func stoppedMove() throws {
        let lane = SteppedLane(.publication)
        let broker = try BrokerParts(background: lane)
        let move = try Move(in: broker)
        let (job, generation) = (try lane.next(), move.partition.generation)
        _ = broker.node.network.wait { broker.partitions.stop($0) }
        job()
        #expect(move.partition.generation == generation)
        #expect(move.target.log(move.partition.id) == nil)
    }

    @Test("a move waits for room on a full lane")
    func moveOnFullLane() throws {
        let broker = try BrokerParts(background: FullLane(.cleaning))
        let move = try Move(in: broker)
        try eventually { move.partition.currentLog === move.target.log(move.partition.id) }
    }

    @Test("a log that found the disk full is created, even if one retry found its lane full")
    func retryOnFullLane() throws {
        let broker = try BrokerParts(background: FullLane(.publication))
        broker.disk.fill()
        try broker.create("t")
        try #require(broker.partition == nil)
        broker.disk.makeRoom()
        try eventually {
            broker.clock.advance(milliseconds: 1000)
            broker.node.network.loops[0].settle()
            return broker.partition != nil
        }
    }
}

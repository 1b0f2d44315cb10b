import ApusHealing
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

@testable import ApusServer

@Suite("A busy lane is told from one that stands still")
struct ThreadProbesTests {
    /// Every thread is taken, so no job begins.
    private struct TakenThreads: BackgroundWork {
        func submit(to lane: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
            lane == .maintenance
        }
    }

    @Test("long maintenance is a stall only once it gets no further")
    func longMaintenance() throws {
        let group = try EventLoopGroup(count: 1, name: "probes", world: .posix(log: CollectedLog()))
        defer { group.shutdown(drainMilliseconds: 0) }
        let loop = group.loops[0]
        let ticks = Mutex<[Int]>([])
        loop.execute {
            var steps = 0
            let probes = ThreadProbes(loops: [], background: TakenThreads(), in: Scope(on: loop)) {
                steps
            }
            for stepsPerTick in [1, 0] {
                for _ in 0..<30 {
                    steps += stepsPerTick
                    probes.tick()
                }
                ticks.withLock { $0.append(probes.laneTicks) }
            }
        }
        try eventually { ticks.withLock { $0.count } == 2 }
        #expect(ticks.withLock { $0 } == [0, HealingLimits.fenceTicks])
    }
}

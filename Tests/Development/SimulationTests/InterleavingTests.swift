import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Threads that the simulator interleaves", .needsOptimiser)
struct InterleavingTests {
    /// One process with background threads and nothing else.
    private final class Process: @unchecked Sendable {
        let agenda: Agenda
        let judge: Judge
        let lifetime: Lifetime
        let background: SimulatedBackground
        let outer: Guarded<Int>
        let inner: Guarded<Int>

        init(seed: UInt64) {
            HeldLocks.startChecking()
            outer = Guarded(0, rank: .partition)
            inner = Guarded(0)
            agenda = Agenda(seed: seed, isInterleaved: true)
            judge = Judge(clock: agenda.clock, trace: nil)
            let plan = PausePlan(seed: seed, sabotage: .none, judge: judge, trace: nil)
            plan.isGentle = false
            lifetime = Lifetime(interleavedBy: Interleaving("process", plan: plan, agenda: agenda))
            background = SimulatedBackground(agenda: agenda, lifetime: lifetime, sharedThreads: 4)
        }

        func submit(_ job: @escaping @Sendable () -> Void) {
            #expect(background.submit(to: .loading, job))
        }

        /// Runs all jobs, or as far as they get in a minute.
        func run() {
            agenda.run(until: agenda.now.adding(milliseconds: 60_000)) { background.isIdle }
        }

        func end() {
            lifetime.end()
            lifetime.interleaving?.finish()
            agenda.abandon()
        }

        /// Reads and writes in two holds of the lock.
        func increment() {
            let count = inner.withLock { $0 }
            inner.withLock { $0 = count + 1 }
        }
    }

    /// The count after 100 jobs, for each of 20 seeds.
    private func counts(_ job: @escaping @Sendable (Process) -> Void) -> [Int] {
        (1...20).map { (seed: UInt64) in
            let process = Process(seed: seed)
            for _ in 0..<100 { process.submit { job(process) } }
            process.run()
            process.end()
            #expect(process.judge.violation == nil)
            return process.inner.withLock { $0 }
        }
    }

    @Test("an update between two holds of a lock is lost, the same way in each run")
    func lostUpdate() {
        let found = counts { $0.increment() }
        #expect(found.contains { $0 < 100 })
        #expect(found == counts { $0.increment() })
    }

    @Test("a thread that pauses under a lock keeps the others out")
    func exclusion() {
        let found = counts { process in process.outer.withLock { _ in process.increment() } }
        #expect(found.allSatisfy { $0 == 100 })
    }

    @Test("locks that are taken out of order end the run")
    func order() {
        let process = Process(seed: 1)
        process.submit { process.inner.withLock { _ in process.outer.withLock { _ in } } }
        process.run()
        process.end()
        #expect(process.judge.violation?.contains("is taken under the leaf lock") == true)
    }

    @Test("the end of a process runs its blocked threads to their end")
    func ending() {
        let (process, wakeUp) = (Process(seed: 1), WakeUp())
        for _ in 0..<2 {
            process.submit {
                process.outer.withLock { count in
                    if count == 0 { wakeUp.sleep() }
                    count += 1
                }
            }
        }
        process.run()
        #expect(!process.background.isIdle)
        wakeUp.wake()
        process.end()
        #expect(process.judge.violation == nil)
        #expect(process.outer.withLock { $0 } == 2)
    }
}

import ApusPrimitives
import Testing

@testable import ApusEvents

@Suite("What a stage needs next") final class StageMachineTests {
    private var machine = StageMachine(hasState: true, needsTargets: true, trimMilliseconds: 30_000)
    private var rounds = RoundsSummary(ordersInputs: true)
    private var now = MonotonicTime(nanoseconds: 0)
    private var deliveries = 0

    init() {
        #expect(needs() == [.checkTopics, .load, .receive])
        #expect(machine.patience(rounds, at: now) == 0)
        #expect(needs() == [.fetchTargets, .wait])
    }

    /// Fulfils the needs up to the next call of the feed, and returns them. Each trim fails.
    private func needs(after milliseconds: Int64 = 0, queues: Int = 2) -> [StageMachine.Need] {
        now = now.adding(milliseconds: milliseconds)
        machine.didReceive(deliveries: deliveries, queueCount: queues)
        var all: [StageMachine.Need] = []
        while all.count < 10 {
            let need = machine.need(rounds, at: now)
            all.append(need)
            switch need {
            case .resolveFailure: rounds.hasFailure = false
            case .checkTopics: machine.didCheckTopics()
            case .load: machine.didLoad()
            case .fetchTargets: machine.didFetchTargets()
            case .fetchEnds: machine.didFetchEnds(askedAt: now)
            case .trim: machine.didTrim(isDone: false, at: now)
            case .receive, .run, .wait: return all
            }
        }
        return all
    }

    @Test("each delivery is checked once, and the stage's own output outdates ends and targets")
    func freshness() {
        deliveries = 1
        rounds.hasRecords = true
        #expect(needs() == [.checkTopics, .fetchEnds, .run])
        #expect(needs() == [.run])
        machine.didCommit(movesTargets: true, movesEnds: true)
        rounds.hasFailure = true
        #expect(needs() == [.resolveFailure, .fetchTargets, .fetchEnds, .run])
    }

    @Test("a new assignment or partition is loaded")
    func loading() {
        machine.didLoseAssignment()
        #expect(needs() == [.checkTopics, .load, .receive])
        #expect(needs(queues: 3) == [.checkTopics, .load, .receive])
        machine = StageMachine(hasState: false, needsTargets: false, trimMilliseconds: 0)
        #expect(needs() == [.load, .wait])
    }

    @Test("rounds that wait keep their ends for ten seconds, and are then reported")
    func waiting() {
        rounds.needsEnds = true
        #expect(needs() == [.fetchEnds, .run])
        rounds = RoundsSummary(awaited: "a")
        #expect(machine.didRun(rounds, hasMoved: false, at: now) == nil)
        #expect(needs(after: 9000) == [.run])
        #expect(needs(after: 2000) == [.fetchEnds, .run])
        #expect(machine.didRun(rounds, hasMoved: false, at: now) == .waiting(for: "a"))
        #expect(machine.didRun(rounds, hasMoved: true, at: now) == .running)
    }

    @Test("the clock wakes the stage for a timer, and for a trim that has failed")
    func clock() {
        #expect(machine.patience(rounds, at: now) == nil)
        let parcels: [Place: Int64] = [Place("step", 0): 7]
        machine.didCommit(parcels: parcels)
        #expect(needs() == [.trim(parcels), .wait])
        #expect(machine.patience(rounds, at: now) == 30_000)
        rounds.wakeUpTime = now.adding(milliseconds: 500)
        #expect(machine.patience(rounds, at: now) == 500)
        #expect(needs(after: 500) == [.fetchEnds, .run])
        #expect(needs(after: 30_000) == [.fetchEnds, .trim(parcels), .run])
    }

    @Test("a run stops only when its steps have checked their inputs")
    func stopping() {
        rounds.isAtTargets = true
        #expect(machine.mayStop(rounds))
        machine.didReceive(deliveries: 0, queueCount: 2, hasUncheckedSteps: true)
        #expect(!machine.mayStop(rounds) && machine.patience(rounds, at: now) == 20)
    }
}

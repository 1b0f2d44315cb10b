import ApusPrimitives
import Testing

@testable import ApusHealing

private func brokers(_ ids: [Int32]) -> [BrokerID] { ids.map { BrokerID($0) } }

@Suite("What a leader remembers of a follower")
struct FollowerHistoryTests {
    private struct Link {
        static let id = BrokerID(2)
        var history = FollowerHistory(silenceTicks: 6)
        var isInSync = true
        private var ticks = 1

        var isSilent: Bool { history.silent.contains(Self.id) }
        var isOnProbation: Bool { history.onProbation.contains(Self.id) }

        mutating func pass(_ seconds: Int, fetching: Bool) {
            for _ in 0..<seconds {
                ticks = fetching ? 1 : ticks + 1
                history.tick(
                    [Self.id: .init(ticksSinceAny: ticks, ticksSinceFetch: ticks)],
                    inSync: isInSync ? [Self.id] : [])
            }
        }

        /// Returns how many seconds of fetching end its probation.
        mutating func recover() -> Int {
            var seconds = 0
            while isOnProbation, seconds < 1000 {
                pass(1, fetching: true)
                seconds += 1
            }
            pass(1, fetching: true)
            return seconds
        }
    }

    @Test("it is silent from the sixth tick until its next fetch")
    func silence() {
        var link = Link()
        link.pass(4, fetching: false)
        #expect(!link.isSilent && link.history.fading == [Link.id])
        link.pass(1, fetching: false)
        #expect(link.isSilent && link.history.fading.isEmpty)
        link.pass(1, fetching: true)
        #expect(!link.isSilent)
    }

    @Test("the first outage is free, later ones cost twice as much each, and all are forgotten")
    func backoff() {
        var link = Link()
        func outage() -> Int {
            link.pass(60, fetching: false)
            return link.recover()
        }
        #expect((0..<6).map { _ in outage() } == [0, 5, 10, 20, 40, 40])
        link.pass(300, fetching: true)
        #expect(outage() == 0)
    }

    @Test("short pauses add up, and each one starts the probation again")
    func shortPauses() {
        var link = Link()
        for _ in 0..<5 {
            link.pass(1, fetching: true)
            link.pass(3, fetching: false)
        }
        for _ in 0..<20 {
            #expect(link.isSilent && link.isOnProbation)
            link.pass(4, fetching: true)
            link.pass(1, fetching: false)
        }
        #expect(link.recover() == 5)
    }

    @Test("three pauses of 3 s are enough, although each may span only two ticks")
    func pausesBetweenTicks() {
        var link = Link()
        for _ in 0..<3 {
            #expect(!link.isOnProbation)
            link.pass(2, fetching: true)
            link.pass(2, fetching: false)
        }
        #expect(link.isSilent && link.isOnProbation)
    }

    @Test("a pause in every fifth second is forgiven")
    func rarePauses() {
        var link = Link()
        for _ in 0..<100 {
            link.pass(4, fetching: true)
            link.pass(1, fetching: false)
            #expect(!link.isSilent && !link.isOnProbation)
        }
    }

    @Test("a follower that is in no in-sync set can be silent, but earns no probation")
    func outOfSync() {
        var link = Link()
        link.isInSync = false
        for _ in 0..<3 {
            link.pass(5, fetching: false)
            #expect(link.isSilent)
            #expect(link.recover() == 0)
        }
    }

    @Test(
        "one pause of 3 s is enough if it has only just joined after a silence", arguments: [2, 30])
    func relapseAfterJoining(steadySeconds: Int) {
        var link = Link()
        link.isInSync = false
        link.pass(10, fetching: false)
        link.isInSync = true
        link.pass(steadySeconds, fetching: true)
        link.pass(2, fetching: false)
        #expect(link.isOnProbation == (steadySeconds == 2))
    }
}

@Suite("A leader with silent followers")
struct HandoversTests {
    private static let id = TopicPartition(topic: "t", partition: PartitionIndex(0))

    private func situation(
        inSync: [Int32], outOfSync: [Int32] = [], minimum: Int = 2, hasEligible: Bool = false,
        areHeldUp: Bool = true, hasGrown: Bool = false
    ) -> LedPartitionFacts {
        var facts = LedPartitionFacts()
        facts.inSync = brokers(inSync)
        facts.outOfSync = brokers(outOfSync)
        facts.hasEligible = hasEligible
        facts.minimum = minimum
        facts.areCommitsHeldUp = areHeldUp
        facts.hasGrownBelowMinimum = hasGrown
        return facts
    }

    private func history(silent: [Int32], fading: [Int32] = []) -> FollowerHistory {
        var signs: [BrokerID: FollowerHistory.Signs] = [:]
        for (ids, ticks) in [(fading, 5), (silent, 6)] {
            for id in brokers(ids) {
                signs[id] = .init(ticksSinceAny: ticks, ticksSinceFetch: ticks)
            }
        }
        var history = FollowerHistory(silenceTicks: 6)
        history.tick(signs, inSync: [])
        return history
    }

    private func verdict(_ facts: LedPartitionFacts, silent: [Int32], fading: [Int32] = [])
        -> LeaderAction
    {
        var handovers = Handovers()
        return handovers.action(
            for: Self.id, facts, given: history(silent: silent, fading: fading), canOffer: true)
    }

    private func offers(_ facts: LedPartitionFacts, silent: [Int32]) -> Bool {
        !verdict(facts, silent: silent).offer.isEmpty
    }

    @Test("never offers the partition because of one follower", arguments: 1...3)
    func oneFollower(minimum: Int) {
        let all: [Int32] = [2, 3, 4]
        for count in 1...3 {
            for inSync in 0...count {
                let situation = situation(
                    inSync: Array(all[..<inSync]), outOfSync: Array(all[inSync..<count]),
                    minimum: minimum, hasEligible: true)
                for id in all {
                    #expect(verdict(situation, silent: [id], fading: all).offer.isEmpty)
                }
            }
        }
    }

    @Test("offers it if two are silent, also after one of them has left the in-sync set")
    func twoFollowers() {
        #expect(offers(situation(inSync: [2, 3], minimum: 1), silent: [2, 3]))
        #expect(offers(situation(inSync: [3], outOfSync: [2]), silent: [2, 3]))
        #expect(offers(situation(inSync: [3, 4], outOfSync: [2], minimum: 3), silent: [2, 3]))
    }

    @Test("keeps it if it can commit, if nothing waits, or if the others are too few")
    func keeps() {
        #expect(!offers(situation(inSync: [2, 3, 4]), silent: [2, 3]))
        #expect(!offers(situation(inSync: [3], outOfSync: [2], minimum: 1), silent: [2, 3]))
        #expect(!offers(situation(inSync: [2, 3], areHeldUp: false), silent: [2, 3]))
        #expect(!offers(situation(inSync: [2, 3], minimum: 3), silent: [2, 3]))
    }

    @Test(
        "as the last in-sync replica, offers it only to an eligible one that would lose nothing new"
    )
    func eligible() {
        func offers(hasEligible: Bool, hasGrown: Bool) -> Bool {
            let alone = situation(
                inSync: [], outOfSync: [2, 3], hasEligible: hasEligible, hasGrown: hasGrown)
            return self.offers(alone, silent: [2, 3])
        }
        #expect(offers(hasEligible: true, hasGrown: false))
        #expect(!offers(hasEligible: true, hasGrown: true))
        #expect(!offers(hasEligible: false, hasGrown: false))
    }

    @Test("waits a tick before it removes one, if all others are about to be silent")
    func tickApart() {
        #expect(verdict(situation(inSync: [2, 3]), silent: [2], fading: [3]).evict.isEmpty)
        #expect(
            verdict(situation(inSync: [2, 3, 4]), silent: [2], fading: [3]).evict == [BrokerID(2)])
    }

    @Test("repeats a refused offer with a back-off, and removes followers after three ticks")
    func refused() {
        var handovers = Handovers()
        let verdicts = (0..<20).map { _ in
            handovers.tick()
            return handovers.action(
                for: Self.id, situation(inSync: [2, 3]), given: history(silent: [2, 3]),
                canOffer: true)
        }
        #expect(verdicts.indices.filter { !verdicts[$0].offer.isEmpty } == [0, 1, 3, 7, 15])
        #expect(verdicts.indices.filter { verdicts[$0].evict.isEmpty } == [0, 1, 2])
    }
}

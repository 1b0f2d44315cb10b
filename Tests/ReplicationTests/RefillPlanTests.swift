import ApusLogEngine
import ApusPrimitives
import ApusReplication
import Testing

@Suite("What a repair does about a defect") struct RefillPlanTests {
    private typealias Peer = RefillPlan.Peer

    private func span(_ offsets: Range<Int64>) -> Range<Offset> {
        Offset(offsets.lowerBound)..<Offset(offsets.upperBound)
    }

    /// Broker 1 leads.
    private func peer(_ id: Int32, _ offsets: Range<Int64>? = 0..<100, gap: Range<Int64>? = nil)
        -> Peer
    {
        let gaps = gap.map { [span($0)] } ?? []
        return Peer(
            BrokerID(id), id == 1 ? .leader : .inSync,
            offsets.map { ReplicaHoldings(span($0), gaps: gaps) })
    }

    /// For the gap from 10 to 19.
    private func step(
        _ peers: [Peer], for defect: LogDefect = .gap, failures: [RefillPlan.Failure] = [],
        _ change: (inout RefillPlan.Circumstances) -> Void = { _ in }
    ) -> RefillPlan.Step {
        var circumstances = RefillPlan.Circumstances()
        change(&circumstances)
        var plan = RefillPlan(defect, at: span(10..<20), peers: peers, circumstances)
        for (peer, failure) in zip(peers, failures) { plan.note(failure, of: peer.id) }
        return plan.step
    }

    @Test("it copies as much as the first replica has that has the gap's beginning")
    func source() {
        let (lacking, partial) = (peer(1, gap: 5..<12), peer(2, gap: 15..<30))
        let expected = RefillPlan.Step.copy(span(10..<15), from: partial, acceptsDoubt: false)
        #expect(step([lacking, partial]) == expected)
        #expect(step([peer(1), partial], failures: [.passing]) == expected)
    }

    @Test("it gives up only what the leader has deleted, or every replica lacks")
    func givingUp() {
        let lacking = [peer(1, gap: 0..<16), peer(2, 0..<8)]
        #expect(step([peer(1, 14..<100), peer(2)]) == .forgetDeleted(below: Offset(14)))
        #expect(step(lacking) == .acceptLoss(below: Offset(16)))
        #expect(step(lacking + [peer(3, nil)]) == .wait)
        #expect(step(lacking) { $0.isArchived = true } == .wait)
    }

    @Test(
        "the whole log is copied only from a whole leader, by a replica that acks=all does not need"
    )
    func wholeLog() {
        #expect(step([peer(1)], failures: [.lasting]) { $0.isDispensable = true } == .replaceLog)
        #expect(step([peer(1)], failures: [.lasting]) == .wait)
        #expect(step([peer(1)], failures: [.passing]) { $0.isDispensable = true } == .wait)
        let incomplete = [peer(1, gap: 50..<60)]
        #expect(step(incomplete, failures: [.lasting]) { $0.isDispensable = true } == .wait)
    }

    @Test("each replica is asked once for a bad batch")
    func badBatch() {
        let peers = [peer(1, nil), peer(2, nil)]
        #expect(step(peers, for: .badBatch) == .overwrite(from: BrokerID(1)))
        #expect(step(peers, for: .badBatch, failures: [.lasting]) == .overwrite(from: BrokerID(2)))
        #expect(step(peers, for: .badBatch, failures: [.lasting, .passing]) == .wait)
    }

    @Test("a log drops its end or all its records only if nobody relies on them")
    func droppedRecords() {
        func end(_ facts: WritableKeyPath<RefillPlan.Circumstances, Bool>...) -> RefillPlan.Step {
            step([], for: .lostEnd) { for fact in facts { $0[keyPath: fact] = true } }
        }
        #expect(end(\.hasWaited) == .wait)
        #expect(end(\.canRefill) == .wait)
        #expect(end(\.canRefill, \.hasWaited) == .refetchEnd)
        #expect(end(\.isSole) == .skipEnd)
        #expect(end(\.isSole, \.isArchived) == .wait)
        #expect(step([peer(1)], for: .unreadable) == .wait)
        #expect(step([peer(1)], for: .unreadable) { $0.canRefill = true } == .replaceLog)
    }

    @Test("a doubtful copy comes last")
    func doubt() {
        let last = RefillPlan.Step.copy(span(10..<20), from: peer(1), acceptsDoubt: true)
        #expect(step([peer(1), peer(2)], failures: [.doubtful, .doubtful]) == last)
        #expect(step([peer(1), peer(2)], failures: [.doubtful, .passing]) == .wait)
        #expect(step([peer(1), peer(2, nil)], failures: [.doubtful]) == .wait)
        #expect(step([peer(1)], failures: [.doubtful]) { $0.mayDiffer = true } == .wait)
        #expect(
            step([peer(1)], failures: [.doubtful]) { ($0.mayDiffer, $0.hasWaited) = (true, true) }
                == last)
    }

    @Test("a replica whose history cannot be compared is used only if no other can help")
    func incomparable() {
        func choice(_ other: Peer, _ failures: [RefillPlan.Failure]) -> RefillPlan.Step {
            step([peer(2, 0..<20), other], failures: [.incomparable] + failures) {
                ($0.mayDiffer, $0.hasWaited) = (true, true)
            }
        }
        #expect(choice(peer(3, nil), []) == .wait)
        #expect(choice(peer(3), [.passing]) == .wait)
        #expect(
            choice(peer(3), [.doubtful]) == .copy(span(10..<20), from: peer(3), acceptsDoubt: true))
        #expect(
            choice(peer(3, gap: 10..<20), [])
                == .copy(span(10..<20), from: peer(2, 0..<20), acceptsDoubt: true))
    }

    @Test(
        "a repair leaves a twentieth of the disk, and what was promised to a log that still grows")
    func room() {
        let ids = ["a", "b"].map { TopicPartition(topic: $0, partition: PartitionIndex(0)) }
        let start = MonotonicTime(nanoseconds: 0)
        let later = start.adding(milliseconds: 30_000)
        var room = RepairRoom()
        var answers = [room.request(450, for: ids[0], on: (1000, 500), at: start)]
        room.promise(450, to: ids[0], at: start)
        room.note(size: 100, of: ids[0], at: start)
        answers.append(room.request(30, for: ids[1], on: (1000, 400), at: start))
        #expect(room.shortages(at: start).map(\.byteCount) == [30])
        #expect(room.shortages(at: later).isEmpty)
        room.note(size: 100, of: ids[0], at: later)
        answers.append(room.request(30, for: ids[1], on: (1000, 400), at: later))
        #expect(answers == [true, false, true])
    }
}

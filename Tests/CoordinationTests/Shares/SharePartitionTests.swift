import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("A share partition lends records and takes acknowledgements") struct SharePartitionTests {
    private typealias Fixture = SharePartitionFixture

    // MARK: Lending

    @Test("batch_optimized ends with a batch, and BatchSize splits ranges between batches")
    func batchOptimized() {
        let share = Fixture([0...9, 10...19, 20...29, 30...39])
        #expect(share.fetch(25, batchSize: 15) == ["0-19×1", "20-29×1"])
        #expect(share.loan(to: "b").batches == [3..<4])
        #expect(share.fetch() == [] && share.writeCount == 0)
    }

    @Test("record_limit is exact, and the rest of the batch is delivered for the first time later")
    func recordLimit() {
        let share = Fixture([0...9, 10...19])
        #expect(share.fetch(13, isExact: true, batchSize: 1) == ["0-12×1"])
        #expect(share.fetch(by: "b", 2, isExact: true) == ["13-14×1"])
    }

    @Test("only batches that hold acquired records are sent")
    func onlyNeededBatches() {
        let share = Fixture([0...9, 10...19, 20...29])
        share.fetch(20)
        share.acknowledge(3...4, .release)
        share.wait(500)
        let loan = share.loan(to: "b")
        #expect(loan.batches == [0..<1, 2..<3] && loan.recordCount == 12)
    }

    @Test("a full window lends only what is inside it, and wakes a fetch when it moves")
    func fullWindow() {
        let share = Fixture([0...59, 60...119, 120...179]) { $0.maximumLocks = 100 }
        #expect(share.fetch() == ["0-119×1"])
        share.acknowledge(1...118, .accept)
        #expect(share.fetch() == [])
        share.acknowledge(119...119, .release)
        share.wait(500)
        #expect(share.fetch() == ["119-119×2"])
        let before = share.wakeCount
        share.acknowledge(0...0, .accept)
        #expect(share.wakeCount == before + 1)
        #expect(share.fetch() == ["120-179×1"])
    }

    @Test("redelivery narrows, the last attempt is made alone, and then the record is kept")
    func narrowing() {
        let share = Fixture([0...7, 8...15], stored: [(0...7, .available, 3)])
        #expect(share.fetch() == ["0-3×4"])
        #expect(share.fetch() == ["4-5×4"])
        share.acknowledge(0...3, .release)
        share.wait(13_500)
        #expect(share.fetch() == ["0-0×5"])
        share.acknowledge(0...0, .release)
        share.finishWrites()
        #expect(share.stored.startOffset == .zero && share.held?.keptOffsets == [0, 0])
    }

    @Test("a narrowed range is not lent together with others")
    func narrowedAlone() {
        let share = Fixture([0...9], stored: [(4...5, .available, 4)])
        #expect(share.fetch() == ["0-3×1"])
        #expect(share.fetch() == ["4-4×5"])
    }

    @Test("the lag leaves out skipped offsets, whether or not the leader has passed them")
    func lagWithoutGaps() {
        let gaps = [Offset(5)..<Offset(100_000_005)]
        for (start, finished, lag) in [(2, 1, 7), (2, 100_000_001, 7), (100_000_006, 1, 3)] {
            let state = SharePartitionState(
                stateEpoch: 0, leaderEpoch: .zero, startOffset: Offset(Int64(start)),
                deliveryCompleteCount: Int32(finished))
            #expect(state.lag(behind: Offset(100_000_010), skipping: gaps) == Int64(lag))
        }
    }

    @Test("the leader archives markers, aborted batches and gaps, so that lag returns to 0")
    func archivesWhatHasNoRecords() {
        let share = Fixture([])
        let batches: [(Int64, Int64, BatchExtent.Content)] = [
            (0, 4, .aborted), (5, 5, .nothing), (9, 10, .records), (11, 11, .nothing),
            (12, 12, .records), (13, 13, .nothing),
        ]
        share.log = batches.map { BatchExtent(first: Offset($0), last: Offset($1), content: $2) }
        let loan = share.loan()
        #expect(loan.batches == [2..<5] && loan.ranges.map(\.first.rawValue) == [9, 12])
        share.acknowledge(12...12, .accept)
        share.finishWrites()
        #expect(share.lag == 2)
        share.acknowledge(9...10, .accept)
        share.finishWrites()
        #expect(share.lag == 0)
    }

    @Test("memory does not depend on the offsets of gaps, batches or stored ranges")
    func bounds() {
        let far: Int64 = 5_000_000_000
        let share = Fixture([far...far + 999_999])
        #expect(share.fetch() == ["\(far)-\(far + 1999 + ShareWindow.longestOvershoot)×1"])
        #expect(share.machine.window.runs.count == 1)

        let odd = Fixture(
            [0...9],
            stored: [
                (5 ... .max, .archived, .max), (.min...2, .acquired, -7), (2...6, .available, 1),
            ])
        #expect(odd.fetch() == ["0-2×1", "3-6×2"])
        odd.acknowledge(0...0, .accept)
        #expect(odd.write?.deliveryCompleteCount == .max)

        // The metric adds these up.
        let letters = Fixture([], stored: [(0 ... .max, .archiving, 1)]) {
            $0.deadLetterTopic = "dlq.t"
        }
        letters.fetch()
        #expect(letters.machine.archivingCount == Int(Int32.max))
    }

    // MARK: Acknowledging

    @Test(
        "the response waits for the write, and acknowledgements that arrive meanwhile share the next"
    )
    func sharedWrite() {
        let share = Fixture([0...9])
        share.fetch()
        let outcomes = (0...3).map { share.acknowledge($0...$0, .accept) }
        #expect(outcomes.map(\.code) == [nil, nil, nil, nil])
        share.finishWrite()
        #expect(outcomes.map(\.code) == [.noError, nil, nil, nil])
        share.finishWrite()
        #expect(outcomes.allSatisfy { $0.code == .noError })
        #expect(share.writeCount == 2 && share.stored.startOffset == Offset(4))
    }

    @Test("acknowledgements are refused together")
    func refusals() {
        let share = Fixture([0...4, 5...9])
        #expect(share.acknowledge(0...0, .accept).code == .unknownTopicOrPartition)
        share.fetch(5)
        share.fetch(by: "b")
        #expect(share.acknowledge(4...5, .accept).code == .invalidRecordState)
        #expect(share.acknowledge(9 ... .max, .accept, by: "b").code == .invalidRequest)
        #expect(share.acknowledge(0...2, .accept, .accept).code == .invalidRequest)
        #expect(share.acknowledge(-1...0, .accept).code == .invalidRequest)
        share.machine.settings.allowsRenewal = false
        #expect(share.acknowledge(0...1, .accept, .renew).code == .invalidRecordState)
        #expect(share.writeCount == 0)
    }

    @Test("batches must ascend and have known types")
    func malformed() throws {
        var all = Acknowledgements()
        try all.add(first: 5, last: 9, types: [1])
        let bad: [(Int64, Int64, [Int8])] = [
            (8, 12, [1]), (12, 11, [1]), (10, 10, []), (10, 10, [5]), (10, 10, [4]),
        ]
        for (first, last, types) in bad {
            #expect(throws: Refusal.self) { try all.add(first: first, last: last, types: types) }
        }
    }

    @Test("a lock expires unless it is renewed, and renewing writes nothing")
    func renewal() {
        let share = Fixture([0...1])
        share.fetch()
        share.wait(20_000)
        #expect(share.acknowledge(1...1, .renew).code == .noError && share.writeCount == 0)
        share.wait(10_000)
        share.wait(500)
        #expect(share.fetch(by: "b") == ["0-0×2"])
        share.wait(20_000)
        share.wait(500)
        #expect(share.fetch(by: "b") == ["1-1×2"])
        #expect(share.machine.tally.expired == 2)
    }

    // MARK: The share coordinator

    @Test(
        "a failed write is repeated, and no new record is lent until then",
        arguments: [false, true])
    func failedWrite(isCommitted: Bool) {
        let share = Fixture([0...4, 5...9])
        share.fetch(5)
        let first = share.acknowledge(0...4, .accept)
        share.finishWrite(.requestTimedOut, isCommitted: isCommitted)
        #expect(first.code == .coordinatorNotAvailable && share.fetch() == [])
        let retry = share.acknowledge(0...4, .accept)
        #expect(retry.code == nil && !share.machine.isIdle)
        share.wait(50)
        share.finishWrite()
        #expect(retry.code == .noError && share.stored.startOffset == Offset(5))
        #expect(share.fetch() == ["5-9×1"])
    }

    @Test(
        "released records are lent while writes fail, so that a state that is too long can shrink")
    func shrinking() {
        let share = Fixture([0...2, 3...5])
        share.fetch(3)
        share.acknowledge(0...2, .release, .accept, .release)
        share.wait(500)
        share.finishWrite(.coordinatorNotAvailable)
        #expect(share.fetch(1) == ["0-0×2", "2-2×2"])
        share.acknowledge(0...0, .accept)
        share.acknowledge(2...2, .accept)
        share.wait(50)
        #expect(share.write?.ranges == [] && share.write?.startOffset == Offset(3))
    }

    @Test("a new session does not stop the lending of released records while writes fail")
    func shrinkingAfterJoin() {
        let share = Fixture([0...2, 3...5])
        share.fetch(3)
        share.acknowledge(0...2, .release, .accept, .release)
        share.step { $0.sessionJoined() }
        for _ in 0..<3 {
            share.finishWrite(.coordinatorNotAvailable)
            share.wait(1000)
        }
        #expect(share.fetch(1) == ["0-0×2", "2-2×2"])
        #expect(share.fetch() == [])
    }

    @Test("a fenced write discards the state, which the next fetch loads again")
    func fenced() {
        let share = Fixture([0...9], start: 5)
        share.fetch()
        let outcomes = [share.acknowledge(5...5, .accept), share.acknowledge(6...6, .accept)]
        share.stored = SharePartitionState(stateEpoch: 2, leaderEpoch: .zero, startOffset: .zero)
        share.finishWrite(.fencedStateEpoch)
        #expect(outcomes.allSatisfy { $0.code == .notLeaderOrFollower })
        #expect(share.fetch() == ["0-9×1"])
    }

    @Test("a new session notices that the offsets were altered", arguments: [1, 2] as [Int32])
    func altered(stateEpoch: Int32) {
        let share = Fixture([0...9])
        share.fetch()
        share.acknowledge(0...8, .accept)
        share.finishWrites()
        share.step { $0.sessionJoined() }
        #expect(share.fetch() == [])
        share.stored = SharePartitionState(
            stateEpoch: stateEpoch, leaderEpoch: .zero, startOffset: Offset(2))
        share.step { $0.sessionJoined() }
        #expect(share.fetch() == ["2-9×1"])
    }

    // MARK: Dead letters

    @Test(
        "a letter is written after its record is stored as archiving, and retried until it succeeds"
    )
    func deadLetters() {
        let share = Fixture([0...1], stored: [(1...1, .available, 1)]) {
            ($0.deadLetterTopic, $0.deliveryLimit) = ("dlq.t", 2)
        }
        share.fetch()
        share.acknowledge(0...1, .reject, .release)
        #expect(share.letters == nil)
        share.finishWrites()
        for _ in 0..<20 {
            #expect(share.letters?.map(\.failure) == [.rejected, .deliveryLimit])
            share.finishLetters(failed: true)
            #expect(share.letters == nil && share.lag == 2 && !share.machine.isIdle)
            share.wait(10_000)
        }
        share.changeLeader()
        #expect(
            share.fetch() == [] && share.letters?.map(\.failure) == [.rejected, .deliveryLimit])
        share.finishLetters()
        share.finishWrites()
        #expect(share.lag == 0 && share.machine.isIdle)
    }

    @Test("records stop waiting for letters when the group no longer names a topic")
    func lettersSwitchedOff() {
        let share = Fixture([0...0], stored: [(0...0, .archiving, 1)]) {
            $0.deadLetterTopic = "dlq.t"
        }
        share.fetch()
        share.finishLetters(failed: true)
        share.step { $0.settings.deadLetterTopic = nil }
        share.finishWrites()
        #expect(share.lag == 0)
    }

    @Test("letters are no longer retried when the group's state has been deleted")
    func lettersOfDeletedGroup() {
        let share = Fixture([0...0], stored: [(0...0, .archiving, 1)]) {
            $0.deadLetterTopic = "dlq.t"
        }
        share.fetch()
        share.readError = .invalidRequest
        share.finishLetters(failed: true)
        #expect(share.machine.isIdle)
    }

    @Test("letters are not retried for a group that was deleted during the delay")
    func deletedDuringDelay() {
        let share = Fixture([0...0], stored: [(0...0, .archiving, 1)]) {
            $0.deadLetterTopic = "dlq.t"
        }
        share.fetch()
        share.finishLetters(failed: true)
        share.readError = .invalidRequest
        share.wait(10_000)
        #expect(share.letters == nil && share.machine.isIdle)
    }

    // MARK: Mistakes that Kafka has made

    @Test("releasing a session does not take back the delivery count (KAFKA-19972)")
    func releaseCounts() {
        let share = Fixture([0...0])
        for count in 1...5 {
            #expect(share.fetch() == ["0-0×\(count)"])
            share.step { $0.release("a") }
            share.finishWrites()
            share.changeLeader()
        }
        #expect(share.fetch() == [] && share.lag == 0)
    }

    @Test(
        "a start offset inside a batch and holes between ranges lend each offset once (KAFKA-19954)"
    )
    func holes() {
        let share = Fixture(
            [0...9, 10...19], start: 3,
            stored: [(5...6, .acknowledged, 1), (9...12, .available, 1)])
        #expect(share.fetch() == ["3-4×1", "7-8×1", "9-12×2", "13-19×1"])
        #expect(share.fetch(by: "b") == [])
    }

    @Test("acknowledgements below a log start that has moved have no effect (KAFKA-19859)")
    func logStart() {
        let share = Fixture([0...9])
        share.fetch()
        share.step { $0.logStarts(at: Offset(6)) }
        let outcome = share.acknowledge(0...6, .release)
        share.finishWrites()
        #expect(outcome.code == .noError && share.stored.startOffset == Offset(6))
        share.wait(500)
        #expect(share.fetch() == ["6-6×2"])
    }

    @Test("releasing a member does not stop at another's records in the same batch (KAFKA-19953)")
    func releaseAround() {
        let share = Fixture([0...8])
        for member in ["a", "b", "a"] { share.fetch(by: member, 3, isExact: true) }
        share.step { $0.release("a") }
        #expect(share.fetch(by: "c") == ["0-2×2", "6-8×2"])
    }

    @Test("the first start offset is stored before anything is lent")
    func firstStartOffset() {
        let share = Fixture([0...4, 5...9], start: -1)
        share.resetOffset = Offset(5)
        #expect(share.fetch() == [] && share.write?.startOffset == Offset(5))
        share.finishWrite()
        share.changeLeader()
        share.resetOffset = Offset(10)
        #expect(share.fetch() == ["5-9×1"])
    }
}

import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("The limits of excuses", .needsOptimiser)
struct ExcuseTests {
    private let clock = SimulatedClock()
    private let judge: Judge

    init() { judge = Judge(clock: clock, trace: nil) }

    private func isAccused(of words: String) -> Bool { judge.violation?.contains(words) ?? false }

    /// Loses an acknowledged record in a power cut, and tells the checker that its topic allows that.
    private func loseRecord() {
        let history = PartitionHistory("topic", survivesPowerLoss: false, judge: judge)
        let mark = RecordMark(producer: 1, number: 0)
        history.acknowledge(mark, count: 1, at: 0, era: 0, now: clock.monotonic())
        history.powerLost()
        history.audit(PartitionHistory.Log())
    }

    @Test("a run with default settings loses no record, whatever its checker believes")
    func defaultSettings() {
        loseRecord()
        #expect(isAccused(of: "the excuse lostRecord needs a run with"))
    }

    @Test("a run that opts out of syncs may lose that record")
    func optedOut() {
        judge.take(.unsyncedTopic)
        loseRecord()
        #expect(judge.violation == nil)
        #expect(judge.excuses[.lostRecord] == 1)
    }

    @Test(
        "no excuse for a lost or wrong record applies with default settings",
        arguments: [
            Excuse.lostRecord, .lostReadRecord, .gapInRecords, .skippedOffsets, .offsetUsedAgain,
            .skippedRecord, .beyondEnd, .forgottenProducer, .lostOffset, .tornTransaction,
            .lostResults, .lostShareState, .lostDeadLetter, .lostBeforeUpload, .revivedBatches,
            .repeatedResult, .lackingResult,
        ])
    func wrongRecords(_ excuse: Excuse) {
        for (occasion, _) in excuse.allowance { judge.note(occasion) }
        judge.excuse(excuse)
        #expect(isAccused(of: "the excuse \(excuse) needs a run with"))
    }

    @Test("an unclean election does not excuse what only a power cut does")
    func otherRisk() {
        judge.take(.uncleanElection)
        judge.note(.exposedRecord)
        judge.excuse(.lostRecord)
        #expect(judge.violation == nil)
        judge.excuse(.offsetUsedAgain)
        #expect(isAccused(of: "the excuse offsetUsedAgain needs a run with unsyncedTopic"))
    }

    @Test("no excuse applies before anything has happened", arguments: Excuse.allCases)
    func noOccasion(_ excuse: Excuse) {
        judge.excuse(excuse)
        #expect(isAccused(of: "the excuse \(excuse) "))
    }

    @Test("a run fails when an excuse exceeds its ceiling, which grows with each occasion")
    func ceiling() {
        judge.note(.election)
        for _ in 0..<2 { judge.excuse(.deposedCoordinatorHeartbeat) }
        judge.note(.election)
        judge.excuse(.deposedCoordinatorHeartbeat)
        #expect(
            judge.uses[.deposedCoordinatorHeartbeat] == Excuse.Use(count: 3, peak: 2, ceiling: 3))
        for _ in 0..<3 { judge.excuse(.deposedCoordinatorHeartbeat) }
        #expect(judge.violation == nil)
        judge.excuse(.deposedCoordinatorHeartbeat)
        #expect(
            isAccused(of: "deposedCoordinatorHeartbeat has applied 7 times, and its ceiling is 6"))
    }

    @Test(
        "a crash undoes an acknowledged DeleteRecords only after a full disk",
        arguments: [true, false])
    func deletion(hadNoRoom: Bool) {
        let history = PartitionHistory(
            "topic", survivesPowerLoss: true, trimming: .onRequest, judge: judge)
        judge.brokerStarts()
        history.start.willBeAsked(for: 5)
        history.start.wasAsked(for: 5, begins: 5)
        if hadNoRoom { judge.note(.exitAfterFullDisk) }
        judge.brokerStarts()
        history.told("reader", start: 0, asked: history.moment)
        #expect(isAccused(of: "records before 5 were deleted") != hadNoRoom)
    }
}

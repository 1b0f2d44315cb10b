import ApusPrimitives
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("Several instances write to one log")
struct ModelTests {
    /// `APUS_REGISTRY_SEEDS` asks for more.
    private let seeds = PosixProcess.variable("APUS_REGISTRY_SEEDS").flatMap { UInt64($0) } ?? 12

    @Test("the invariants hold under fencing, unknown outcomes and compaction")
    func invariants() {
        let parser = ParsedSchemaCache()
        var (registrations, retries) = (0, 0)
        for seed in 0..<seeds {
            let run = ModelRun(seed: seed, flaw: nil, parser: parser)
            #expect(run.broken.isEmpty, "seed \(seed)")
            registrations += run.registrations
            retries += run.retries
        }
        #expect(registrations > 10 * seeds && retries > 10 * seeds, "the runs must write and race")
    }

    @Test(
        "each invariant catches a broken driver",
        arguments: [
            (ModelRun.Flaw.trustsCommits, ModelRun.Invariant.oneSchemaForAnID),
            (.skipsVerification, .checkedVersions), (.dropsHighestIDs, .compaction),
        ])
    func flaws(flaw: ModelRun.Flaw, invariant: ModelRun.Invariant) {
        let parser = ParsedSchemaCache()
        let seed = (0..<100).first {
            ModelRun(seed: $0, flaw: flaw, parser: parser).broken.contains(invariant)
        }
        #expect(seed != nil)
    }

    @Test("a deletion whose commit got no response is answered as the success that it was")
    func unknownOutcome() throws {
        var rig = Rig()
        try rig.register("s", #""int""#)
        let change = Change.deleteSubject(Subject("s"), isPermanent: false)
        var draft = Draft(rig.state, rules: rig.rules)
        draft.decide(change)
        let (before, now) = (rig.replica, MonotonicTime(nanoseconds: 0))
        var round = WriteRound(
            [change], first: draft, on: before, deadline: now.adding(milliseconds: 1000),
            random: Dice(seed: 1))
        rig.apply(change)
        var step = round.start()
        let events: [WriteRound.Event] = [
            .done, .read(before), .written(offsets: 1...2), .read(before),
            .interrupted("no response"), .done,
            .done, .read(rig.replica), .done,
        ]
        for event in events { step = round.receive(event, now: now) }
        guard case .answer(let outcomes) = step, case .deleted(let numbers) = try outcomes[0].get()
        else {
            Issue.record("the round has not ended")
            return
        }
        #expect(numbers == [1])
    }
}

import ApusEvents
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Scripted scenes of stream jobs", .needsOptimiser)
struct JobSceneTests {
    private let topic = JobPlan.Topic(name: "input", partitions: 1)
    private let catchUp = JobScript.Step.catchUp(milliseconds: 1000)

    private func write(at time: Int64) -> JobScript.Step {
        let record = JobRecord(
            topic: topic.name, partition: 0, key: "ant", value: .number(time), timestamp: time)
        return .write(JobWrite(kind: .plain, records: [record]))
    }

    private func plan(_ operation: JobPlan.Operation, of input: JobPlan.Input) -> JobPlan {
        let declaration = JobPlan.Declaration(name: "last", input: 0, operation: operation)
        return JobPlan(
            root: JobPlan.Stage(name: JobPlan.name, inputs: [input], declarations: [declaration]),
            topics: [topic], hasDeadLetters: false, skipsFailedRecords: false)
    }

    private func script(
        _ plan: JobPlan, _ steps: [JobScript.Step], nodes: Int, restore: JobRestore? = nil,
        ending: JobModel.Ending = .open
    ) throws -> JobScript {
        let writes = restore?.survivingWrites(of: steps) ?? steps.writes
        let settings = JobInstance.Settings(
            isNamed: true, hasStateDirectory: true, stopsAtEnd: true, limits: .init())
        return JobScript(
            nodes: nodes, instances: 1, settings: settings, versions: [JobPlan.Version()],
            plan: plan, steps: steps,
            results: try #require(JobModel.results(of: plan, from: writes)), restore: restore,
            ending: ending,
            finalResults: try #require(JobModel.results(of: plan, from: writes, ending: ending)))
    }

    /// A fold whose topic goes back to how it was after the first of two records, and that then gets a third.
    private func restoring(_ name: String, nodes: Int) throws -> JobScript {
        let plan = plan(.fold(table: nil, timeToLive: nil), of: .topic(topic))
        let before: [JobScript.Step] = [
            .start, write(at: 1), catchUp, .backUp(stopsJob: true), .backUp(stopsJob: true),
            write(at: 2), catchUp,
        ]
        var restore = JobRestore(topics: [name: 0])
        restore.resultsBefore = try #require(JobModel.results(of: plan, from: before.writes))
        return try script(plan, before + [.restore, write(at: 3)], nodes: nodes, restore: restore)
    }

    @Test(
        "an older state repeats results, an older output lacks some, and an older input is refused",
        arguments: [0, 1], ["job-state", "results", "input"])
    func restored(nodes: Int, name: String) throws {
        let seed = try JobSeed(try restoring(name, nodes: nodes), random: SeededRandom(seed: 1))
        let excuses = try seed.run().excuses
        #expect(excuses[.repeatedResult] == (name == "job-state" ? 1 : nil))
        #expect(excuses[.lackingResult] == (name == "results" ? 1 : nil))
        #expect(excuses[.refusedRestore] == (name == "input" ? 1 : nil))
        #expect(seed.milestones[.resetsAfterRestore] == (name == "input" ? 1 : nil))
    }

    /// Runs a fold whose state goes back to before its first record. Returns the excuses.
    private func emptyingState(nodes: Int, positions: JobRestore.Positions) throws -> [Excuse: Int]
    {
        let plan = plan(.fold(table: nil, timeToLive: nil), of: .topic(topic))
        let before: [JobScript.Step] = [
            .start, catchUp, .backUp(stopsJob: true), .backUp(stopsJob: true), write(at: 1),
            catchUp,
        ]
        var restore = JobRestore(topics: ["job-state": 0], positions: positions)
        restore.resultsBefore = try #require(JobModel.results(of: plan, from: before.writes))
        let script = try script(
            plan, before + [.restore, write(at: 2)], nodes: nodes, restore: restore)
        return try JobSeed(script, random: SeededRandom(seed: 1)).run().excuses
    }

    @Test("an empty state beside the job's positions is refused", arguments: [0, 1])
    func emptyState(nodes: Int) throws {
        #expect(try emptyingState(nodes: nodes, positions: .left) == [.refusedRestore: 1])
        #expect(
            try emptyingState(nodes: nodes, positions: .restored(moment: 2)) == [.refusedRestore: 1]
        )
    }

    @Test(
        "a job that has lost its state and its positions warns that it repeats", arguments: [0, 1])
    func lostStateAndPositions(nodes: Int) throws {
        let excuses = try emptyingState(nodes: nodes, positions: .lost)
        withKnownIssue("nothing tells it from a job that is new or has been reset") {
            #expect(excuses[.repeatedByNewJob] == nil)
        }
    }

    @Test("a restored input that has the last record twice is refused", arguments: [0, 1])
    func equalRecords(nodes: Int) throws {
        let plan = plan(.fold(table: nil, timeToLive: nil), of: .topic(topic))
        let before: [JobScript.Step] = [
            .start, write(at: 1), write(at: 1), catchUp, .backUp(stopsJob: true),
            .backUp(stopsJob: true),
        ]
        var restore = JobRestore(topics: [topic.name: 0, "job-state": 0], positions: .lost)
        restore.resultsBefore = try #require(JobModel.results(of: plan, from: before.writes))
        let script = try script(
            plan, before + [.restore, write(at: 2)], nodes: nodes, restore: restore)
        try #require(!restore.mayDiverge(plan, script.steps, isOnBroker: nodes > 0))
        let seed = try JobSeed(script, random: SeededRandom(seed: 1))
        _ = try seed.run()
        #expect(seed.milestones[.resetsAfterRestore] == 1)
    }

    @Test(
        "a job that ignores its progress is found out after each of those restores",
        .enabled(if: Sabotage.ignoredProgress.isCompiledIn),
        arguments: ["job-state", "results", "input"])
    func sabotage(name: String) throws {
        let seed = try JobSeed(
            try restoring(name, nodes: 0), random: SeededRandom(seed: 1), sabotage: .ignoredProgress
        )
        let violation = #expect(throws: Violation.self) { try seed.run() }
        #expect(violation?.description.contains("the restore") == true)
    }

    @Test(
        "with default settings, a power cut after each record changes no result",
        arguments: [0, 1], [1, 2] as [UInt64])
    func powerCuts(nodes: Int, seed: UInt64) throws {
        let plan = plan(.fold(table: nil, timeToLive: nil), of: .topic(topic))
        let steps = (1...3).flatMap { [write(at: $0), .fault(.cutPower)] }
        let run = try JobSeed(
            try script(plan, [.start] + steps, nodes: nodes), random: SeededRandom(seed: seed))
        let excuses = try run.run().excuses
        #expect(run.milestones[.powerCuts] == 3)
        // A run that begins while the broker is down throws, and is begun again.
        #expect(excuses.keys.allSatisfy { $0 == .clientError })
    }

    @Test(
        "a window that the clock or the end closes in a step reaches the job in the same run",
        arguments: [0, 1], [JobModel.Ending.quiet, .closing])
    func endingInStep(nodes: Int, ending: JobModel.Ending) throws {
        let windows = JobPlan.Declaration(
            name: "windows", input: 0,
            operation: .windows(.hopping(size: 10, advance: 10), grace: 0, hasUpdates: false),
            forwards: true)
        let step = JobPlan.Stage(name: "step", inputs: [.topic(topic)], declarations: [windows])
        var plan = plan(.copy, of: .stage(step))
        plan.hasQuietAfter = ending == .quiet
        let script = try script(
            plan, [.start, write(at: 1), catchUp], nodes: nodes, ending: ending)
        try #require(script.results.isEmpty && script.finalResults.count == 2)
        _ = try JobSeed(script, random: SeededRandom(seed: 1)).run()
    }
}

import ApusEvents
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("What the simulator expects of a stream job", .needsOptimiser)
struct JobExpectationTests {
    private let topic = JobPlan.Topic(name: "input", partitions: 1)

    private func record(_ key: String, _ value: Int64, at time: Int64) -> JobRecord {
        JobRecord(topic: topic.name, partition: 0, key: key, value: .number(value), timestamp: time)
    }

    /// A job that folds the values of each key, so its results show their order.
    private func folding(_ input: JobPlan.Input) -> JobPlan {
        let fold = JobPlan.Declaration(
            name: "fold", input: 0, operation: .fold(table: nil, timeToLive: nil))
        return JobPlan(
            root: JobPlan.Stage(name: JobPlan.name, inputs: [input], declarations: [fold]),
            topics: [topic], hasDeadLetters: false, skipsFailedRecords: false)
    }

    /// A step that forwards tumbling windows of 10 ms.
    private func windows(_ name: String, of input: JobPlan.Input, rekeys: Bool) -> JobPlan.Input {
        let declaration = JobPlan.Declaration(
            name: name, input: 0,
            operation: .windows(.hopping(size: 10, advance: 10), grace: 0, hasUpdates: false),
            forwards: true, forwardsNewKey: rekeys)
        return .stage(JobPlan.Stage(name: name, inputs: [input], declarations: [declaration]))
    }

    @Test("no order of windows that close together, even after a tie in an earlier step")
    func twoTies() throws {
        let first = windows("first", of: .topic(topic), rekeys: false)
        let plan = folding(windows("second", of: first, rekeys: true))
        // The last two records close the windows of "ant" and "bee" in one step after the other.
        func results(ant: Int64, bee: Int64) -> [JobResult]? {
            let records = [
                record("ant", ant, at: 1), record("bee", bee, at: 2),
                record("cod", 0, at: 15), record("cod", 0, at: 25),
            ]
            return JobModel.results(of: plan, from: [JobWrite(kind: .plain, records: records)])
        }
        try #require(JobArithmetic.newKey(for: 4) != JobArithmetic.newKey(for: 5))
        #expect(results(ant: 4, bee: 5)?.count { $0.key.hasPrefix("fold") } == 2)

        try #require(JobArithmetic.newKey(for: 4) == JobArithmetic.newKey(for: 8))
        #expect(results(ant: 4, bee: 8) == nil)
    }

    @Test("windows wait for the unmatched records of a join in a step")
    func heldTime() throws {
        let other = JobPlan.Topic(name: "other", partitions: 1)
        let join = JobPlan.Declaration(
            name: "join", input: 0, operation: .join(right: 1, within: 100, grace: 0, kind: .left),
            forwards: true)
        let step = JobPlan.Stage(
            name: "step", inputs: [.topic(topic), .topic(other)], declarations: [join])
        let counts = JobPlan.Declaration(
            name: "windows", input: 0,
            operation: .windows(.hopping(size: 10, advance: 10), grace: 0, hasUpdates: false))
        let plan = JobPlan(
            root: JobPlan.Stage(name: JobPlan.name, inputs: [.stage(step)], declarations: [counts]),
            topics: [topic, other], hasDeadLetters: false, skipsFailedRecords: false)
        let partner = JobRecord(
            topic: other.name, partition: 0, key: "bee", value: .number(1), timestamp: 1051)
        let records = [
            record("ant", 1, at: 1000), record("bee", 1, at: 1050), partner,
            record("cod", 1, at: 2000),
        ]
        let writes = [JobWrite(kind: .plain, records: records)]
        let results = try #require(JobModel.results(of: plan, from: writes))
        #expect(results.contains { $0.key == "windows ant 1000..<1010" })
        let settings = JobInstance.Settings(
            isNamed: true, hasStateDirectory: false, stopsAtEnd: false, limits: .init())
        let script = JobScript(
            nodes: 0, instances: 1, settings: settings, versions: [JobPlan.Version()], plan: plan,
            steps: writes.map { .write($0) }, results: results)
        _ = try JobSeed(script, random: SeededRandom(seed: 1)).run()
    }

    @Test("a run to the end need not read past an open transaction")
    func openTransaction() throws {
        let plan = folding(.topic(topic))
        let writes = [
            JobWrite(kind: .aborted(afterMilliseconds: 5000), records: [record("ant", 1, at: 1)]),
            JobWrite(kind: .plain, records: [record("ant", 4, at: 2)]),
        ]
        let settings = JobInstance.Settings(
            isNamed: true, hasStateDirectory: false, stopsAtEnd: true, limits: .init())
        let script = JobScript(
            nodes: 1, instances: 1, settings: settings, versions: [JobPlan.Version()], plan: plan,
            steps: writes.map { .write($0) },
            results: try #require(JobModel.results(of: plan, from: writes)))
        let seed = try JobSeed(script, random: SeededRandom(seed: 1))
        #expect(try seed.run().batches == 1)
        #expect(seed.milestones[.waitsForOpenTransactions] == 1)
    }
}

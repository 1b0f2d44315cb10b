import ApusEventsNode
import ApusTestSupport
import Testing

/// A job handles batch 1 of a `Deployment`, and a changed one handles batches 2 and 3.
struct JobChange: Sendable, CustomTestStringConvertible {
    enum Rollout { case stopped, stoppedAndNamed, rolling }

    let testDescription: String
    let old: [Deployment.Part]
    let new: [Deployment.Part]
    /// Those of both jobs together. After a refusal, those of the new job once it has been reset.
    let results: String
    let isRefused: Bool

    /// The old job also has the input `a`, and so has the new one if it `keepsInput`.
    private init(
        _ name: String, _ old: [Deployment.Part], _ new: [Deployment.Part], _ results: String,
        refused: Bool = false, keepsInput: Bool = true
    ) {
        (testDescription, self.results, isRefused) = (name, results, refused)
        (self.old, self.new) = ([.input("a")] + old, (keepsInput ? [.input("a")] : []) + new)
    }

    static let all = inputs + states + windowsAndJoins + steps

    private static let inputs: [JobChange] = [
        .init("nothing", [.timers("x")], [.timers("x")], "sum 1 3 7; x 2020 3020"),
        .init("input added", [], [.input("b")], "sum 1 11 31 33 73 77"),
        .init("input removed", [.input("b")], [], "sum 10 11 13 17"),
        .init("input renamed", [], [.input("b")], "sum 1 11 31 71", keepsInput: false),
        .init(
            "input to table", [.input("b")], [.table("b")], "b 10 20 40; sum 1 3 7", refused: true),
        .init("table added", [], [.table("b")], "b 20 40; sum 1 3 7"),
        .init("table removed", [.table("b")], [], "b 10; sum 1 3 7"),
        .init("table renamed", [.table("b")], [.table("c")], "b 10; c 200 400; sum 1 3 7"),
        .init("table to input", [.table("b")], [.input("b")], "b 10; sum 1 21 23 63 67"),
    ]

    private static let states: [JobChange] = [
        .init("state added", [], [.state("x")], "sum 1 3 7; x 2 6"),
        .init("state removed", [.state("x")], [], "sum 1 3 7; x 1"),
        .init("state renamed", [.state("x")], [.state("y")], "sum 1 3 7; x 1; y 2 6"),
        .init(
            "state gets a time to live", [.state("x")], [.expiring("x", after: 500)],
            "sum 1 3 7; x 1 2 4", refused: true),
        .init("expiring added", [], [.expiring("x", after: 5000)], "sum 1 3 7; x 2 6"),
        .init("expiring removed", [.expiring("x", after: 500)], [], "sum 1 3 7; x 1"),
        .init(
            "expiring renamed", [.expiring("x", after: 5000)], [.expiring("y", after: 5000)],
            "sum 1 3 7; x 1; y 2 6"),
        .init(
            "expiring shortened", [.expiring("x", after: 5000)], [.expiring("x", after: 500)],
            "sum 1 3 7; x 1 3 4"),
        .init(
            "expiring to state", [.expiring("x", after: 500)], [.state("x")], "sum 1 3 7; x 1 3 7",
            refused: true),
        .init("timers added", [], [.timers("x")], "sum 1 3 7; x 3020"),
        .init("timers removed", [.timers("x")], [], "sum 1 3 7"),
        .init("timers renamed", [.timers("x")], [.timers("y")], "sum 1 3 7; y 3020"),
        .init(
            "timers to expiring", [.timers("x")], [.expiring("x", after: 5000)],
            "sum 1 3 7; x 1 3 7", refused: true),
    ]

    private static let windowsAndJoins: [JobChange] = [
        .init("windows added", [], [.windows("x")], "sum 1 3 7; x 2"),
        .init("windows removed", [.windows("x")], [], "sum 1 3 7"),
        .init("windows renamed", [.windows("x")], [.windows("y", size: 500)], "sum 1 3 7; y 2"),
        .init(
            "windows resized", [.windows("x")], [.windows("x", size: 2000)], "sum 1 3 7; x 1",
            refused: true),
        .init(
            "windows get another grace", [.windows("x")], [.windows("x", grace: 200)],
            "sum 1 3 7; x 1 2", refused: true),
        .init("join added", [], [.join("x")], "sum 1 3 7; x 22 44"),
        .init("join removed", [.join("x")], [], "sum 1 3 7; x 11"),
        .init("join renamed", [.join("x")], [.join("y")], "sum 1 3 7; x 11; y 22 44"),
        .init(
            "join widened", [.join("x")], [.join("x", within: 200)], "sum 1 3 7; x 11 22 44",
            refused: true),
        .init(
            "join gets another input", [.join("x")], [.join("x", with: "c")],
            "sum 1 3 7; x 101 202 404", refused: true),
        .init(
            "join to left join", [.join("x")], [.leftJoin("x", within: 100)],
            "sum 1 3 7; x 11 22 44", refused: true),
        .init("left join added", [], [.leftJoin("x")], "sum 1 3 7; x 2"),
        .init("left join removed", [.leftJoin("x")], [], "sum 1 3 7"),
        .init("left join renamed", [.leftJoin("x")], [.leftJoin("y")], "sum 1 3 7; y 2"),
        .init(
            "left join widened", [.leftJoin("x")], [.leftJoin("x", within: 100)],
            "sum 1 3 7; x 11 22 44", refused: true),
    ]

    private static let steps: [JobChange] = [
        .init("step added", [], [.step("x", of: "b")], "sum 1 3 7; x 10 30 70"),
        .init("step added on an input", [], [.step("x", of: "a")], "sum 1 3 7; x 1 3 7"),
        .init("step removed", [.step("x", of: "b")], [], "sum 1 3 7; x 10"),
        .init(
            "step renamed", [.step("x", of: "b")], [.step("y", of: "b")], "sum 1 3 7; y 10 30 70",
            refused: true),
        .init(
            "step gets another input", [.step("x", of: "b")], [.step("x", of: "c")],
            "sum 1 3 7; x 10 110 310 710"),
        .init(
            "input moves into a step", [.input("b")], [.step("x", of: "b")],
            "sum 1 3 7; x 10 30 70", refused: true),
        .init(
            "input moves out of a step", [.step("x", of: "b")], [.input("b")],
            "sum 10 11 31 33 73 77", refused: true),
    ]
}

extension LogTests {
    @Test(
        "each change of a job works, or is refused until the job is reset",
        arguments: JobChange.all,
        [JobChange.Rollout.stopped, .rolling])
    func deployOnStore(change: JobChange, rollout: JobChange.Rollout) async throws {
        try await deploy(change, rollout, in: Deployment(.store))
    }

    @Test(
        "a cluster judges a change as a store does",
        arguments: [
            ("input added", JobChange.Rollout.rolling), ("input renamed", .rolling),
            ("step added", .stopped), ("windows resized", .stoppedAndNamed),
        ])
    func deployOnCluster(name: String, rollout: JobChange.Rollout) async throws {
        let change = try #require(JobChange.all.first { $0.testDescription == name })
        try await deploy(change, rollout, in: Deployment(.client))
    }

    private func deploy(_ change: JobChange, _ rollout: JobChange.Rollout, in site: Deployment)
        async throws
    {
        let log = site.log(as: rollout == .stoppedAndNamed ? "one" : nil)
        let (old, new) = (site.job(change.old), site.job(change.new))
        var refusal: EventLogError?
        if rollout == .rolling {
            refusal = try await roll(from: old, to: new, in: site)
        } else {
            try await site.feed(1)
            try await log.run(old, until: .end)
        }
        let count = try await site.resultCount
        try await site.feed(2, 3)
        guard change.isRefused else {
            #expect(refusal == nil)
            try await log.run(new, until: .end)
            return #expect(try await site.results() == [change.results])
        }
        #expect(rollout != .rolling || refusal?.kind == .invalidArgument)
        let lag = try await log.lag(of: site.name, in: site.topic("a"))
        let error = await expect(.invalidArgument) { try await log.run(new, until: .end) }
        #expect(error?.message.contains("new name") == true)
        #expect(try await site.resultCount == count)
        #expect(try await log.lag(of: site.name, in: site.topic("a")) == lag)
        try await log.reset(new)
        try await log.run(new, until: .end)
        #expect(try await site.results(after: count) == [change.results])
    }

    /// The old job handles half of batch 1 while the new one is there. Returns the new one's error.
    private func roll(from old: StreamJob, to new: StreamJob, in site: Deployment) async throws
        -> EventLogError?
    {
        try await site.feed(1, keys: Deployment.keys.prefix(6))
        let running = try await site.start(old)
        try await eventually { try await site.results().count == 2 }
        let waiting = try await site.start(new, until: .end, reaching: .waiting)
        try await site.feed(1, keys: Deployment.keys.dropFirst(6))
        try await eventually(every: .milliseconds(20)) { try await site.results().count == 1 }
        #expect(new.status.commits == 0)
        await running.stopRun()
        do { try await waiting.value } catch let error as EventLogError { return error }
        return nil
    }
}

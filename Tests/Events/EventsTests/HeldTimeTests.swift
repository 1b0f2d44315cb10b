import ApusEventsNode
import ApusTestSupport
import Testing

/// Each job counts the results of an earlier part in windows of 10 ms without grace.
@Suite("Results that come after their time", .timeLimit(.minutes(5))) struct HeldTimeTests {
    /// What gives the results.
    enum Holder: CaseIterable { case leftJoin, outerJoin, windows, sessions, timers }

    private typealias Give = @Sendable (JobContext) throws -> Void

    private let bench: JobBench
    private let left, right, output, given: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        left = try await bench.rig.topic("left", partitions: 2)
        right = try await bench.rig.topic("right", partitions: 2)
        output = try await bench.rig.topic("out")
        given = try await bench.rig.topic("given")
    }

    private func counts(in job: inout StreamJob) -> JobWindows<String, Int64> {
        job.windows(
            "counts", .tumbling(.milliseconds(10)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append(window.value, key: "all", to: output) }
    }

    /// The topic `given` gets a copy of each result.
    private func declare(_ holder: Holder, in job: inout StreamJob, _ pass: @escaping Give) {
        let give: Give = { context in
            try context.append(1, key: "all", to: given)
            try pass(context)
        }
        let length = Duration.milliseconds(50)
        switch holder {
        case .leftJoin:
            job.leftJoin("pairs", left, right, within: length, grace: length, late: nil) {
                try give($3)
            }
        case .outerJoin:
            job.outerJoin("pairs", left, right, within: length, grace: length, late: nil) {
                try give($3)
            }
        case .windows, .sessions:
            let sums: JobWindows<String, Int64> = job.windows(
                "sums", holder == .windows ? .tumbling(length) : .session(gap: .milliseconds(5)),
                grace: length, late: nil, key: .utf8, value: .integer, combine: +
            ) { try give($1) }
            job.on(left) { try $2.add($1, for: $0, to: sums) }
        case .timers:
            let timers: JobTimers<String> = job.timers("timers", key: .utf8) { _, context in
                try give(context)
            }
            job.on(left) { try $2.setTimer(at: $2.timestamp + 5, for: $0, in: timers) }
        }
    }

    /// Some keys of each partition.
    private var own: [[String]] {
        let keys = (0..<100).map { "k\($0)" }
        return [0, 1].map { number in
            keys.filter { log.backend.partition(of: RecordBytes($0), among: 2) == number }
        }
    }

    /// Every third left record has a partner. Partition 1 is quiet for most of the time.
    private func feed(_ job: StreamJob, restarts: Bool) async throws {
        for number in 0..<30 {
            let row = Row(own[number % 14 == 1 ? 1 : 0][number], 1, at: 1000 + 20 * Int64(number))
            try await log.append([row], to: left)
            if number % 3 == 0 { try await log.append([row], to: right) }
            if restarts { try await log.run(job, until: .end) }
        }
        try await log.run(job, until: .end)
    }

    /// Checks that windows have closed on the way, and that in the end they have counted every result.
    private func expectAllCounted(by job: StreamJob) async throws {
        #expect(try await log.rows(output).count >= 3)
        var closing = job
        closing.closesWindowsAtEnd = true
        try await log.run(closing, until: .end)
        let byWindow = Dictionary(grouping: try await log.rows(given)) { $0.time / 10 * 10 + 9 }
        let expected = byWindow.map { Row("all", Int64($1.count), at: $0) }.sorted()
        #expect(try await log.rows(output) == expected)
        #expect(job.status.lateRecords == 0)
    }

    @Test(
        "windows wait for what a step holds, in any of its partitions", arguments: Holder.allCases,
        [false, true])
    func afterStep(holder: Holder, restarts: Bool) async throws {
        var job = StreamJob("job")
        let results = job.rekey("results", key: .utf8, value: .integer) { (step, out: Numbers) in
            declare(holder, in: &step) { try $0.append(1, key: "all", to: out) }
        }
        let counts = counts(in: &job)
        job.on(results) { try $2.add($1, for: $0, to: counts) }
        try await feed(job, restarts: restarts)
        try await expectAllCounted(by: job)
    }

    @Test("a step passes on what the step before it holds", arguments: [false, true])
    func afterTwoSteps(restarts: Bool) async throws {
        var job = StreamJob("job")
        let outer = job.rekey("outer", key: .utf8, value: .integer) { (step, out: Numbers) in
            let inner = step.rekey("inner", key: .utf8, value: .integer) { (first, next: Numbers) in
                declare(.outerJoin, in: &first) { try $0.append(1, key: "all", to: next) }
            }
            step.on(inner) { try $2.append($1, key: $0, to: out) }
        }
        let counts = counts(in: &job)
        job.on(outer) { try $2.add($1, for: $0, to: counts) }
        try await feed(job, restarts: restarts)
        try await expectAllCounted(by: job)
    }

    @Test(
        "windows wait for an outer join in their own stage", arguments: [false, true],
        [false, true])
    func sameStage(restarts: Bool, passesTimers: Bool) async throws {
        var job = StreamJob("job")
        let counts = counts(in: &job)
        let timers: JobTimers<String> = job.timers("relay", key: .utf8) { _, context in
            try context.add(1, for: "all", to: counts)
        }
        declare(.outerJoin, in: &job) { context in
            guard passesTimers else { return try context.add(1, for: "all", to: counts) }
            try context.setTimer(at: context.timestamp, for: "\(context.timestamp)", in: timers)
        }
        try await feed(job, restarts: restarts)
        try await expectAllCounted(by: job)
    }

    @Test("a quiet join does not hold windows that it does not add to")
    func unrelatedJoin() async throws {
        var job = StreamJob("job")
        let other = try await bench.rig.topic("other", partitions: 2)
        job.sum(other, into: output, grace: .zero)
        declare(.leftJoin, in: &job) { _ in }
        try await log.append([Row("a", 1, at: 10)], to: left)
        try await bench.run(job, on: [Row("a", 1, at: 20), Row("a", 2, at: 900)], in: other)
        #expect(try await log.rows(output) == [Row("a", 1, at: 99)])
    }

    @Test("with quietAfter, the clock ends what a quiet step holds")
    func quietStep() async throws {
        var job = StreamJob("job")
        job.quietAfter = .seconds(600)
        let results = job.rekey("results", key: .utf8, value: .integer) { (step, out: Numbers) in
            declare(.leftJoin, in: &step) { try $0.append(1, key: "all", to: out) }
        }
        job.sum(results, into: output, grace: .zero)
        try await log.append([Row("a", 1, at: 95)], to: left)
        try await log.append([Row("a", 1, at: 120)], to: right)
        try await bench.run(job, on: [Row("b", 1, at: 90)], in: left)
        #expect(try await log.rows(output) == [])
        for _ in 0..<2 {
            bench.clock.skip(milliseconds: 1_200_000)
            try await log.run(job, until: .end)
        }
        #expect(try await log.rows(output) == [Row("all", 1, at: 99), Row("all", 1, at: 199)])
    }

    @Test("timers in a step hold a round time, so that they need not report each of theirs")
    func timersHoldRoundTime() async throws {
        var job = StreamJob("job")
        let results = job.rekey("results", key: .utf8, value: .integer) { (step, out: Numbers) in
            declare(.timers, in: &step) { try $0.append(1, key: "all", to: out) }
        }
        let counts = counts(in: &job)
        job.on(results) { try $2.add($1, for: $0, to: counts) }
        let busy = [980, 1040, 1070, 1200].map { Row(own[0][0], 1, at: $0) }
        try await bench.run(job, on: busy + [Row(own[1][0], 1, at: 1090)], in: left)
        #expect(try await log.rows(output).map(\.time) == [989])
        try await bench.run(job, on: [Row(own[1][0], 1, at: 1200)], in: left)
        #expect(try await log.rows(output).map(\.time) == [989, 1049, 1079])
    }

    /// Sums the results of a left join in a step.
    private func joinInStep() -> StreamJob {
        var job = StreamJob("job")
        let results = job.rekey("results", key: .utf8, value: .integer) { (step, out: Numbers) in
            declare(.leftJoin, in: &step) { try $0.append(1, key: "all", to: out) }
        }
        job.sum(results, into: output, grace: .zero)
        return job
    }

    @Test(
        "a quiet join holds nothing once its records have matched, wherever it stores them",
        arguments: [1, 1 << 20])
    func matchedJoin(cacheBytes: Int) async throws {
        let (job, log) = (joinInStep(), try bench.rig.log(limits: { $0.cacheBytes = cacheBytes }))
        let (quiet, busy) = (
            own[1].prefix(9).map { Row($0, 1, at: 10) }, [Row(own[0][0], 1, at: 900)]
        )
        try await log.append(quiet + busy, to: left)
        try await log.append(quiet.dropFirst() + busy, to: right)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [])
        try await log.append(quiet.prefix(1), to: right)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("all", 9, at: 99)])
    }

    @Test("a rare join follows the busy windows that it adds to", arguments: [false, true])
    func rareJoin(restarts: Bool) async throws {
        var job = StreamJob("job")
        let busy = try await bench.rig.topic("busy", partitions: 2)
        let counts = counts(in: &job)
        job.on(busy) { try $2.add($1, for: "all", to: counts) }
        declare(.leftJoin, in: &job) { try $0.add(1, for: "all", to: counts) }
        try await log.append([Row("a", 1, at: 1000)], to: right)
        try await log.append([Row("a", 1, at: 1000), Row("a", 1, at: 1065)], to: left)
        let rows = [1060, 1200, 1300, 1400].map { Row("a", 10, at: $0) }
        try await bench.run(job, on: rows, in: busy, restarts: restarts)
        #expect(try await log.rowsInOrder(output).map(\.value) == [1, 11, 10, 10])
        #expect(job.status.lateRecords == 0)
    }

    @Test("a job warns when a quiet partition of a step has kept its windows open for long")
    func staleHold() async throws {
        let job = joinInStep()
        try await log.append([Row(own[1][0], 1, at: 10)], to: left)
        for (time, warnings) in [(1000, 0), (2000, 0), (100_000, 1)] as [(Int64, Int)] {
            let rows = [Row(own[0][0], 1, at: time)]
            try await log.append(rows, to: right)
            try await bench.run(job, on: rows, in: left)
            #expect(bench.warnings(with: "set the job's quietAfter").count == warnings)
        }
    }
}

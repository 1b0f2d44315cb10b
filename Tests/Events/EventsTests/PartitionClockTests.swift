import ApusEventsNode
import ApusTestSupport
import Testing

@Suite("The clock of a job's partition", .timeLimit(.minutes(5))) struct PartitionClockTests {
    private static let hour: Int64 = 3_600_000
    private static let year = 365 * 24 * hour

    private let bench: JobBench
    private let input, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
    }

    private func sums(_ name: String, size: Int, in job: inout StreamJob) -> JobWindows<
        String, Int64
    > {
        job.windows(
            name, .tumbling(.milliseconds(size)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append(window.value, key: window.key, to: output) }
    }

    /// It adds up the positive values in windows of 100 ms.
    private func alarms(quietAfter: Int64?) -> StreamJob {
        var job = StreamJob("job")
        job.quietAfter = quietAfter.map { .milliseconds($0) }
        let sums = sums("sums", size: 100, in: &job)
        job.on(input) { if $1 > 0 { try $2.add($1, for: $0, to: sums) } }
        return job
    }

    @Test("a late record does not shorten the life of a value", arguments: [false, true])
    func lateRecord(restarts: Bool) async throws {
        var job = StreamJob("job")
        let counts: JobState<String, Int64> = job.state(
            "counts", key: .utf8, value: .integer, timeToLive: .milliseconds(100))
        job.on(input) { key, _, context in
            let count = try (context.get(key, from: counts) ?? 0) + 1
            try context.set(count, for: key, in: counts)
            try context.append(count, key: key, to: output)
        }
        let rows = [
            Row("a", 1, at: 1000), Row("a", 2, at: 5), Row("b", 1, at: 6), Row("b", 2, at: 6),
            Row("a", 3, at: 1099), Row("b", 1, at: 1100),
        ]
        try await bench.run(job, on: rows, in: input, restarts: restarts)
        #expect(try await log.rowsInOrder(output) == rows)
    }

    @Test(
        "timers and values recover from a record of the future that the job takes",
        arguments: [false, true], [hour / 2, year])
    func futureRecord(restarts: Bool, ahead: Int64) async throws {
        var job = StreamJob("job")
        if ahead > Self.hour { job.futureTolerance = nil }
        let seen: JobState<String, Int64> = job.state(
            "seen", key: .utf8, value: .integer, timeToLive: .milliseconds(100))
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(0, key: "fired \(key)", to: output)
        }
        job.on(input) { key, _, context in
            guard try context.get(key, from: seen) == nil else { return }
            try context.set(1, for: key, in: seen)
            try context.append(0, key: key, to: output)
            try context.setTimer(at: context.timestamp + 50, for: key, in: timers)
        }
        let rows = [
            Row("wrong", 0, at: LogStore.now + ahead), Row("a", 0, at: 10), Row("a", 0, at: 11),
            Row("b", 0, at: 59), Row("c", 0, at: 60),
        ]
        try await bench.run(job, on: rows, in: input, restarts: restarts)
        #expect(
            try await log.rowsInOrder(output).map(\.key) == ["wrong", "a", "b", "fired a", "c"])
        #expect(bench.warnings(with: "offset 0 of \(input.name)-0").count == 1)
    }

    @Test("a tolerance brings windows and joins back from the future")
    func recovery() async throws {
        let right = try await bench.rig.topic("right")
        var job = alarms(quietAfter: nil)
        job.futureTolerance = nil
        job.join("pairs", input, right, within: .milliseconds(50), grace: .zero, late: nil) {
            try $3.append(100 * $1 + $2, key: $0, to: output)
        }
        let before = [Row("a", 1, at: 210), Row("wrong", 9, at: LogStore.now + Self.year)]
        try await bench.run(job, on: before, in: input)
        job.futureTolerance = .seconds(3600)
        // The first one's window had closed before the wrong record came.
        try await bench.run(job, on: [Row("a", 8, at: 150), Row("a", 2, at: 220)], in: input)
        try await bench.run(job, on: [Row("a", 3, at: 230)], in: right)
        try await bench.run(job, on: [Row("b", 4, at: 900)], in: input)
        #expect(
            try await log.rowsInOrder(output)
                == [Row("a", 1, at: 299), Row("a", 203, at: 230), Row("a", 2, at: 299)])
        #expect(bench.warnings(with: "second result").count == 1)
    }

    @Test("other records close a rare window, if the job has quietAfter", arguments: [false, true])
    func rareWindow(restarts: Bool) async throws {
        let rows = [Row("a", 1, at: 10), Row("a", 0, at: Self.hour + 9)]
        let job = alarms(quietAfter: Self.hour)
        try await bench.run(job, on: rows, in: input, restarts: restarts)
        #expect(try await log.rows(output) == [])
        try await bench.run(job, on: [Row("a", 0, at: Self.hour + 10)], in: input)
        #expect(try await log.rows(output) == [Row("a", 1, at: 99)])
    }

    @Test("an unrelated record from the future closes no quiet window")
    func rareWindowAndFutureRecord() async throws {
        let rows = [
            Row("a", 1, at: 10), Row("a", 0, at: LogStore.now + Self.year), Row("a", 2, at: 20),
            Row("a", 4, at: 100),
        ]
        try await bench.run(alarms(quietAfter: Self.hour), on: rows, in: input)
        #expect(try await log.rows(output) == [Row("a", 3, at: 99)])
    }

    @Test("quiet windows wait for the windows that feed them")
    func chainedWindows() async throws {
        var job = StreamJob("job")
        job.quietAfter = .milliseconds(Self.hour)
        let long = sums("long", size: 200, in: &job)
        let short: JobWindows<String, Int64> = job.windows(
            "short", .tumbling(.milliseconds(100)), grace: .milliseconds(50), late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.add(window.value, for: window.key, to: long) }
        job.on(input) { if $1 > 0 { try $2.add($1, for: $0, to: short) } }
        let rows = [
            Row("a", 1, at: 10), Row("a", 2, at: 160), Row("a", 0, at: 2 * Self.hour),
            Row("a", 0, at: 3 * Self.hour),
        ]
        try await bench.run(job, on: rows, in: input)
        #expect(try await log.rows(output) == [Row("a", 3, at: 199)])
    }

    @Test("the time in which an earlier release has run the job does not count twice")
    func earlierRelease() async throws {
        var job = StreamJob("job")
        job.quietAfter = .seconds(600)
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(0, key: key, to: output)
        }
        job.on(input) { key, delay, context in
            if delay > 0 {
                try context.setTimer(at: context.timestamp + delay, for: key, in: timers)
            }
        }
        let start = LogStore.now
        try await bench.run(job, on: [Row("a", 3 * Self.hour, at: start)], in: input)
        let state = try await log.records(of: "job-state")
        let clock = try #require(state.last { $0.key == [0, 26] })
        bench.clock.skip(milliseconds: 2 * Self.hour)
        // That release moves the timers' time, and leaves the partition's clock as it is.
        job.quietAfter = nil
        try await bench.run(job, on: [Row("b", 0, at: start + 2 * Self.hour)], in: input)
        try await log.append { $0.append(NewRecord(clock.value, key: clock.key), to: "job-state") }
        job.quietAfter = .seconds(600)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [])
    }

    @Test("the quiet time between brief runs counts")
    func briefRuns() async throws {
        let job = alarms(quietAfter: 3 * Self.hour)
        try await bench.run(job, on: [Row("a", 1, at: 10)], in: input)
        for expected in [[], [Row("a", 1, at: 99)]] {
            bench.clock.skip(milliseconds: 2 * Self.hour)
            try await log.run(job, until: .end)
            #expect(try await log.rows(output) == expected)
        }
    }
}

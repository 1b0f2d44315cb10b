import ApusEventsNode
import Synchronization
import Testing

/// A record whose timestamp is far ahead of the clock must not make the others late.
extension LogTests {
    /// Within what a broker accepts by default, and beyond the tolerance of these jobs.
    private static var soon: Int64 { LogStore.now + 1_800_000 }

    private func sumJob(
        _ rig: Rig, _ shape: WindowShape, from input: Numbers, to output: Numbers, late: String?
    ) -> StreamJob {
        var job = StreamJob(rig.name("job"))
        let sums = job.windows(
            "sums", shape, grace: .zero, late: late, key: input.keyCodec, value: input.valueCodec,
            combine: +
        ) { window, context in
            try context.append(window.value, key: window.key, to: output, timestamp: window.start)
        }
        job.on(input) { key, value, context in try context.add(value, for: key, to: sums) }
        return job
    }

    private static func rows(around future: Int64) -> [Row] {
        [
            Row("a", 1, at: 100), Row("a", 50, at: future), Row("a", 2, at: 110),
            Row("a", 4, at: 900),
        ]
    }

    @Test(
        "a record from the future is set aside, and the windows go on", arguments: Backend.allCases,
        [WindowShape.tumbling(.milliseconds(100)), .session(gap: .milliseconds(50))])
    func futureRecord(backend: Backend, shape: WindowShape) async throws {
        let (rig, future) = (try Rig(backend), Self.soon)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = sumJob(rig, shape, from: input, to: output, late: rig.name("late"))
        job.futureTolerance = .seconds(60)
        try await rig.log.append(Self.rows(around: future), to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 3, at: 100)])
        let headers = try await rig.log.read(numbers(rig.name("late")), until: .end) { events in
            try await events.reduce(into: []) { $0.append($1.raw.headers) }
        }
        #expect(headers == [[LogHeader("apus.timestamp", RecordBytes("\(future)"))]])
    }

    @Test(
        "by default such a record becomes one dead letter, in a topic that is created for it",
        arguments: Backend.allCases, [false, true])
    func futureRecordByDefault(backend: Backend, isInStep: Bool) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob(rig.name("job"))
        // A broker would refuse the timestamp.
        job.eventTime(of: input) { $1 == 50 ? LogStore.now + 365 * 86_400_000 : 100 * $1 }
        if isInStep {
            let sums = job.rekey("sums", key: .utf8, value: .integer) { step, out in
                step.sum(step.rekey("same", input), into: out, size: .seconds(1), grace: .zero)
            }
            job.on(sums) { try $2.append($1, key: $0, to: output) }
        } else {
            job.sum(input, into: output, size: .seconds(1), grace: .zero)
        }
        let letters = numbers(job.name + "-dead-letters")
        for values in [[1], [50, 2], [4, 10]] as [[Int64]] {
            try await rig.log.append(values.map { Row("a", $0, at: 1) }, to: input)
            try await rig.log.run(job, until: .end)
            if values == [1] { #expect(try await rig.log.facts(of: letters.name) == nil) }
        }
        #expect(try await rig.log.rows(output) == [Row("a", 7, at: 999)])
        #expect(try await rig.log.rows(letters).map(\.value) == [50])
        #expect(job.status.deadLetters == 1)
        try await rig.log.reset(job)
        #expect(try await rig.log.rows(letters).map(\.value) == [50])
    }

    @Test(
        "a result of such a record has a timestamp that a broker takes", arguments: Backend.allCases
    )
    func resultOfFutureRecord(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob(rig.name("job"))
        job.eventTime(of: input) { $1 == 50 ? LogStore.now + 365 * 86_400_000 : 100 * $1 }
        job.on(input) { try $2.append($1, key: $0, to: output) }
        try await rig.log.append([Row("a", 50, at: 1), Row("a", 2, at: 1)], to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 50, at: 1), Row("a", 2, at: 200)])
    }

    @Test("so has a result after a re-key step", arguments: [Backend.store, .client])
    func resultOfRekeyedFutureRecord(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = StreamJob(rig.name("job"))
        job.eventTime(of: input) { $1 == 50 ? LogStore.now + 365 * 86_400_000 : 100 * $1 }
        let moved = job.rekey("x", input)
        job.on(moved) { try $2.append($1, key: $0, to: output) }
        try await rig.log.append([Row("a", 2, at: 1), Row("a", 50, at: 1)], to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 2, at: 200), Row("a", 50, at: 200)])
    }

    @Test("the job warns of such a record, and prefers the dead letters that it was given")
    func futureRecordIsReported() async throws {
        let bench = try JobBench()
        let (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
        var job = StreamJob("job")
        job.deadLetters = "dead"
        job.sum(input, into: output, grace: .zero)
        try await bench.run(job, on: Self.rows(around: LogStore.now + 86_400_000), in: input)
        #expect(try await bench.log.rows(output) == [Row("a", 3, at: 199)])
        #expect(try await bench.log.rows(numbers("dead")).map(\.value) == [50])
        #expect(try await bench.log.facts(of: "job-dead-letters") == nil)
        #expect(bench.warnings(with: "to dead: the record at offset 1 of").count == 1)
    }

    @Test("a job without windows and joins handles such a record like any other")
    func futureRecordWithoutWindows() async throws {
        let bench = try JobBench()
        let (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
        var job = StreamJob("job")
        job.addUp(input, into: output)
        let rows = Self.rows(around: LogStore.now + 86_400_000)
        try await bench.run(job, on: rows, in: input)
        #expect(try await bench.log.rows(output) == rows.runningTotals)
        #expect(try await bench.log.facts(of: "job-dead-letters") == nil)
    }

    @Test("a job warns that its timers do not follow such records", arguments: [false, true])
    func futureRecordWithTimers(hasLimit: Bool) async throws {
        let bench = try JobBench()
        let (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
        var job = StreamJob("job")
        if !hasLimit { job.futureTolerance = nil }
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(1, key: key, to: output)
        }
        job.on(input) { try $2.setTimer(at: $2.timestamp + 5, for: $0, in: timers) }
        let tomorrow = LogStore.now + 86_400_000
        let rows = [Row("a", 1, at: tomorrow), Row("b", 1, at: tomorrow + 10)]
        try await bench.run(job, on: rows, in: input)
        #expect(try await bench.log.rows(output).count == (hasLimit ? 0 : 1))
        #expect(bench.warnings(with: "fires no timer").count == (hasLimit ? 1 : 0))
    }

    @Test("a job loses no record on a machine whose clock has fallen behind")
    func clockBehind() async throws {
        let bench = try JobBench()
        let (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
        var job = StreamJob("job")
        job.sum(input, into: output, grace: .zero)
        let start = LogStore.now / 100 * 100
        try await bench.run(job, on: [Row("a", 1, at: start)], in: input)
        bench.clock.skip(milliseconds: -86_400_000)
        let rows = [Row("a", 2, at: start + 1), Row("a", 4, at: start + 7_200_000)]
        try await bench.run(job, on: rows, in: input, restarts: true)
        #expect(try await bench.log.rows(output) == [Row("a", 3, at: start + 99)])
        #expect(job.status.deadLetters == 0)
        #expect(!bench.warnings(with: "until the clock is right").isEmpty)
    }

    @Test("a step keeps its partitions in the order of time while the clock is behind")
    func clockBehindInStep() async throws {
        let bench = try JobBench()
        let input = try await bench.rig.topic("in", partitions: 2)
        let output = try await bench.rig.topic("out")
        var job = StreamJob("job")
        job.sum(job.rekey("all", input, key: .utf8) { _, _ in "all" }, into: output, grace: .zero)
        let start = LogStore.now / 100 * 100
        func rows(at time: Int64) -> [Row] { (0..<8).map { Row("k\($0)", 1, at: start + time) } }
        try await bench.run(job, on: rows(at: 0), in: input)
        bench.clock.skip(milliseconds: -86_400_000)
        try await bench.run(job, on: [100, 200, 300].flatMap(rows), in: input)
        #expect(try await bench.log.rows(output).map(\.value) == [8, 8, 8])
    }

    @Test("without a limit such a record closes the windows, and the job warns of late records")
    func futureRecordWithoutLimit() async throws {
        let warnings = Mutex<[String]>([])
        var options = LogStore.Options()
        options.onMessage = { _, line in
            if line.contains("in the future") { warnings.withLock { $0.append(line) } }
        }
        let rig = Rig(log: try LogStore.inMemory(options: options).log)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = sumJob(rig, .tumbling(.milliseconds(100)), from: input, to: output, late: nil)
        job.futureTolerance = nil
        try await rig.log.append(Self.rows(around: LogStore.now + 86_400_000), to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 1, at: 100)])
        let lines = warnings.withLock { $0 }
        #expect(lines.count == 1 && lines[0].contains("offset 2 of \(input.name)-0"))
    }

    @Test("a stream time that is stored in the future comes back, and drops no record")
    func futureStreamTime() async throws {
        let rig = try Rig(.store)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = sumJob(rig, .tumbling(.milliseconds(100)), from: input, to: output, late: nil)
        job.futureTolerance = nil
        let rows = Self.rows(around: LogStore.now + 86_400_000)
        try await rig.log.append(rows.prefix(2), to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 1, at: 100)])
        job.futureTolerance = .seconds(3600)
        try await rig.log.append(rows.dropFirst(2), to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 1, at: 100), Row("a", 2, at: 100)])
    }

    @Test("in a backlog, a record from the future does not hold back its side of a join")
    func futureRecordInJoin() async throws {
        let rig = try Rig(.store)
        let (left, right) = (try await rig.topic("left"), try await rig.topic("right"))
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        job.join(
            "pairs", left, right, within: .milliseconds(10), grace: .zero, late: rig.name("late")
        ) { key, first, second, context in
            try context.append(first + second, key: key, to: output)
        }
        try await rig.log.append(
            [Row("a", 50, at: LogStore.now + 86_400_000), Row("a", 1, at: 100)], to: left)
        try await rig.log.append([Row("a", 2, at: 105), Row("b", 4, at: 900)], to: right)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 3, at: 105)])
        #expect(try await rig.log.rows(numbers(rig.name("late"))).map(\.value) == [50])
    }
}

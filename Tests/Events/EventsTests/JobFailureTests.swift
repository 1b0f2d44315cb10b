import ApusEventsNode
import ApusTestSupport
import Testing

/// More than a store or a broker takes by default.
private let tooManyBytes: Int64 = 17 << 20

/// A job with a step. A record with the value 1 gives too large a state, one with 2 too large an
/// output, and one with 3 too large a re-keyed record. All others are copied to `output`.
private func oversizedJob(_ name: String, from input: Numbers, to output: Numbers) -> StreamJob {
    let large = RecordBytes([UInt8](repeating: 7, count: Int(tooManyBytes)))
    var job = StreamJob(name)
    let moved: EventTopic<String, RecordBytes> = job.rekey("same", key: .utf8, value: .recordBytes)
    {
        step, moved in
        let history: JobState<String, RecordBytes> = step.state(
            "history", key: .utf8, value: .recordBytes)
        step.on(input) { key, value, context in
            try context.append(value, key: key, to: output)
            if value == 1 { try context.set(large, for: key, in: history) }
            if value == 2 { try context.append(large, key: key, to: raw(output.name)) }
            if value == 3 { try context.append(large, key: key, to: moved) }
        }
    }
    job.on(moved) { _, _, _ in Issue.record("a record that is too large has passed the step") }
    return job
}

extension LogTests {
    @Test(
        "a handler's error is thrown, its record is named, and those before it are committed",
        arguments: Backend.allCases)
    func throwingHandler(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        let rows = (0..<20 as Range<Int64>).map { Row("k", $0, at: $0) }
        try await rig.log.append(rows, to: input)
        var job = StreamJob(rig.name("job"))
        job.deadLetters = rig.name("dead")
        job.addUp(input, into: output)
        var failing = job
        failing.on(input) { _, value, _ in if value == 13 { throw Failure() } }
        await #expect(throws: Failure()) { try await rig.log.run(failing, until: .end) }
        #expect(failing.status.phase == .stopped)
        #expect(failing.status.reason?.contains("offset 13 of \(input.name)-0") == true)
        #expect(try await rig.log.rows(output) == Array(rows.prefix(13)).runningTotals)
        try await rig.log.run(job, until: .end)
        #expect(job.status.reason == nil)
        #expect(try await rig.log.rows(output) == rows.runningTotals)
    }

    @Test(
        "a record with too large a state, output or re-keyed record can become a dead letter",
        arguments: [Backend.store, .client])
    func skippingOversized(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = oversizedJob(rig.name("job"), from: input, to: output)
        (job.deadLetters, job.skipsFailedRecords) = (rig.name("dead"), true)
        try await rig.log.append(values: 0...4, to: input)
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output).map(\.value) == [0, 4])
        #expect(try await rig.log.rows(numbers(rig.name("dead"))).map(\.value) == [1, 2, 3])
    }

    @Test(
        "a slow transform gets batches that it can finish in a second",
        arguments: [Backend.store, .client])
    func pacedTransform(backend: Backend) async throws {
        let (rig, clock) = (try Rig(backend), SkippingClock())
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        try await rig.log.append(values: 0..<200, to: input)
        var sizes: [Int] = []
        try await rig.log(with: clock).transform(input, as: rig.name("slow"), until: .end) {
            batch, results in
            sizes.append(batch.count)
            for event in batch {
                clock.skip(milliseconds: 20)
                try results.append(event.value, key: event.key, to: output)
            }
        }
        #expect((10...50).contains(sizes.max() ?? 0), "\(sizes)")
        #expect(try await rig.log.rowsInOrder(output).map(\.value) == Array(0..<200))
    }
}

@Suite("A job whose handlers fail or are slow", .timeLimit(.minutes(5))) struct JobFailureTests {
    private let bench: JobBench
    private let input, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
    }

    @Test("a slow handler's records commit one by one, and a cancellation waits for only one")
    func slowHandler() async throws {
        let (calls, task) = (Watched(0), Watched<Task<Void, any Error>?>(nil))
        var job = StreamJob("job")
        job.addUp(input, into: output)
        job.on(input) { _, value, _ in
            calls.update { $0 += 1 }
            bench.clock.skip(milliseconds: 300)
            if value == 5 { task.value?.cancel() }
        }
        let running = Task { [job] in try await log.run(job) }
        task.update { $0 = running }
        let rows = (1...20 as ClosedRange<Int64>).map { Row("k", $0, at: $0) }
        try await log.append(rows, to: input)
        await #expect(throws: CancellationError.self) { try await running.value }
        #expect(calls.value == 5)
        #expect(try await log.rows(output) == Array(rows.prefix(4)).runningTotals)
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == rows.runningTotals)
    }

    @Test("a skipped record leaves no state, window, timer or output", arguments: [false, true])
    func skipping(restarts: Bool) async throws {
        var job = StreamJob("job")
        (job.deadLetters, job.skipsFailedRecords) = ("dead", true)
        job.addUp(input, into: output)
        let sums: JobWindows<String, Int64> = job.windows(
            "sums", .tumbling(.milliseconds(100)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append(window.value, key: "window", to: output) }
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(0, key: key, to: output)
        }
        job.on(input) { key, value, context in
            try context.add(value, for: key, to: sums)
            try context.setTimer(at: context.timestamp + 600, for: "timer \(value)", in: timers)
            if value > 0 { return }
            try context.setTimer(at: nil, for: "timer 1", in: timers)
            throw Failure()
        }
        // If the third record had moved the windows' stream time, the fourth would be late.
        let rows = [
            Row("a", 1, at: 10), Row("a", -8, at: 15), Row("a", -16, at: 300), Row("a", 2, at: 20),
            Row("a", 4, at: 1000),
        ]
        try await bench.run(job, on: rows, in: input, restarts: restarts)
        #expect(
            try await log.rowsInOrder(output) == [
                Row("a", 1, at: 10), Row("a", 3, at: 20), Row("timer 1", 0, at: 610),
                Row("timer 2", 0, at: 620), Row("a", 7, at: 1000), Row("window", 3, at: 99),
            ])
        #expect(try await log.rowsInOrder(numbers("dead")).map(\.value) == [-8, -16])
        #expect(job.status.deadLetters == 2)
    }

    @Test(
        "a window, a timer or a left join whose closure throws is kept, or skipped alone",
        arguments: ["window", "timer", "join"], [false, true])
    func failingClosure(part: String, skips: Bool) async throws {
        let (other, fails) = (try await bench.rig.topic("other"), Watched(true))
        @Sendable func emit(_ name: String, _ key: String, _ context: JobContext) throws {
            try context.append(0, key: "\(name) \(key)", to: output)
            if name == part, key == "b", fails.value { throw Failure() }
        }
        var job = StreamJob("job")
        (job.deadLetters, job.skipsFailedRecords) = ("dead", skips)
        let sums: JobWindows<String, Int64> = job.windows(
            "window", .tumbling(.milliseconds(100)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { try emit("window", $0.key, $1) }
        let timers: JobTimers<String> = job.timers("timer", key: .utf8) {
            try emit("timer", $0, $1)
        }
        job.on(input) { key, value, context in
            try context.add(value, for: key, to: sums)
            try context.setTimer(at: context.timestamp + 50, for: key, in: timers)
        }
        job.leftJoin("join", input, other, within: .milliseconds(5), grace: .zero, late: nil) {
            try emit("join", $0, $3)
        }
        let rows = [
            Row("a", 1, at: 1), Row("b", 1, at: 2), Row("c", 1, at: 3), Row("z", 1, at: 900),
        ]
        try await log.append(rows, to: input)
        if !skips {
            await #expect(throws: Failure()) { try await log.run(job, until: .end) }
            #expect(job.status.reason?.contains("\"b\" in \(part)") == true)
            #expect(bench.warnings(with: "\"b\" in \(part)").count == 1)
            fails.update { $0 = false }
        }
        try await log.run(job, until: .end)
        let all = ["join", "timer", "window"].flatMap { ["\($0) a", "\($0) b", "\($0) c"] }
        #expect(try await log.rows(output).map(\.key) == all.filter { !skips || $0 != "\(part) b" })
        #expect(try await log.records(of: "dead").map(\.key) == (skips ? ["b"] : []))
    }

    @Test("a stored value that cannot be decoded ends the run, and is not skipped")
    func failureOfJob() async throws {
        var job = StreamJob("job")
        let texts: JobState<String, String> = job.state("totals", key: .utf8, value: .utf8)
        job.on(input) { try $2.set("text", for: $0, in: texts) }
        try await bench.run(job, on: [Row("a", 1, at: 1)], in: input)
        job = StreamJob("job")
        job.addUp(input, into: output)
        job.skipsFailedRecords = true
        await expect(.invalidArgument) { try await log.run(job, until: .end) }
        job.deadLetters = "dead"
        await expect(.decodingFailed) {
            try await bench.run(job, on: [Row("a", 2, at: 2)], in: input)
        }
        #expect(try await log.records(of: "dead") == [])
    }

    @Test(
        "what is too large ends the run, and its record is named", arguments: [1, 2, 3] as [Int64])
    func oversized(value: Int64) async throws {
        let job = oversizedJob("job", from: input, to: output)
        try await log.append(values: [0, value, 4], to: input)
        let error = await expect(.tooLarge) { try await log.run(job, until: .end) }
        let place = ["\"k1\" of the state \"history\"", output.name, "job-rekey-same"]
        #expect(error?.message.contains(place[Int(value) - 1]) == true)
        #expect(job.status.reason?.contains("offset 1 of \(input.name)-0") == true)
        #expect(try await log.rows(output).map(\.value) == [0])
    }

    @Test("a handler can catch a value that is too large, and the state keeps the one before")
    func catchingOversized() async throws {
        var job = StreamJob("job")
        let history: JobState<String, RecordBytes> = job.state(
            "history", key: .utf8, value: .recordBytes)
        job.on(input) { key, count, context in
            let value = RecordBytes([UInt8](repeating: 7, count: Int(count)))
            try? context.set(value, for: key, in: history)
            try context.append(
                Int64(context.get(key, from: history)?.count ?? -1), key: key, to: output)
        }
        let rows = [Row("a", 5, at: 1), Row("a", tooManyBytes, at: 2), Row("a", 6, at: 3)]
        try await bench.run(job, on: rows, in: input)
        #expect(try await log.rowsInOrder(output).map(\.value) == [5, 5, 6])
    }
}

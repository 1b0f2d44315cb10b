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

    @Test("without a topic for it, such a record ends the run, and dead letters lead past it")
    func futureRecordWithoutTopic() async throws {
        let rig = try Rig(.store)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        var job = sumJob(rig, .tumbling(.milliseconds(100)), from: input, to: output, late: nil)
        job.futureTolerance = .seconds(3600)
        try await rig.log.append(Self.rows(around: LogStore.now + 86_400_000), to: input)
        let error = await expect(.invalidArgument) { try await rig.log.run(job, until: .end) }
        #expect(error?.message.contains("offset 1 of \(input.name)-0") == true)
        job.deadLetters = rig.name("dead")
        try await rig.log.run(job, until: .end)
        #expect(try await rig.log.rows(output) == [Row("a", 3, at: 100)])
        #expect(try await rig.log.rows(numbers(rig.name("dead"))).map(\.value) == [50])
    }

    @Test(
        "by default such a record closes the windows, and the job warns of those that it makes late"
    )
    func futureRecordByDefault() async throws {
        let warnings = Mutex<[String]>([])
        var options = LogStore.Options()
        options.onMessage = { _, line in
            if line.contains("in the future") { warnings.withLock { $0.append(line) } }
        }
        let rig = Rig(log: try LogStore.inMemory(options: options).log)
        let (input, output) = (try await rig.topic("in"), try await rig.topic("out"))
        let job = sumJob(rig, .tumbling(.milliseconds(100)), from: input, to: output, late: nil)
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
        job.futureTolerance = .seconds(3600)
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

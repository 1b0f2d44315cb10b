import ApusEventsNode
import ApusTestSupport
import Testing

@Suite("Event time, timers and times to live", .timeLimit(.minutes(5))) struct JobTimeTests {
    private let bench: JobBench
    private let input, output: Numbers
    private var log: EventLog { bench.log }

    init() async throws {
        bench = try JobBench()
        (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
    }

    @Test(
        "event time orders the inputs, and a tombstone keeps its timestamp",
        arguments: [false, true])
    func eventTime(usesStep: Bool) async throws {
        let prices = try await bench.rig.topic("prices")
        var job = StreamJob("job")
        let price = job.table(prices)
        job.on(usesStep ? job.rekey("same", input) : input) { key, _, context in
            try context.append(context.get(key, from: price) ?? -1, key: key, to: output)
        }
        for topic in [input, prices] { job.eventTime(of: topic) { _, value in value } }
        try await log.append(100, key: "tea", to: prices, timestamp: 8000)
        try await log.append(nil, key: "tea", to: raw(prices.name), timestamp: 200)
        try await log.append(300, key: "tea", to: prices, timestamp: 7)
        let orders = [Row("tea", 150, at: 9000), Row("tea", 250, at: 2), Row("tea", 350, at: 1)]
        try await bench.run(job, on: orders, in: input)
        #expect(
            try await log.rowsInOrder(output) == [
                Row("tea", 100, at: 150), Row("tea", -1, at: 250), Row("tea", 300, at: 350),
            ])
    }

    @Test("windows go by event time, and a record whose time cannot be found is a failed record")
    func eventTimeOfWindows() async throws {
        var job = countingJob(size: 100)
        job.deadLetters = "dead"
        job.eventTime(of: input) { _, value in
            if value < 0 { throw Failure() }
            return value
        }
        try await log.append([Row("a", 10, at: 9000), Row("a", -1, at: 9001)], to: input)
        try await log.append("no number", key: "b", to: raw(input.name), timestamp: 9002)
        try await log.append([Row("a", 99, at: 2), Row("a", 100, at: 1)], to: input)
        await #expect(throws: Failure()) { try await log.run(job, until: .end) }
        #expect(job.status.reason?.contains("offset 1 of \(input.name)-0") == true)
        job.skipsFailedRecords = true
        try await log.run(job, until: .end)
        #expect(try await log.rows(output) == [Row("a", 2, at: 99)])
        #expect(try await log.records(of: "dead").map(\.key) == ["a", "b"])
    }

    @Test("a timer fires once, at the time that was set last", arguments: [false, true])
    func timers(restarts: Bool) async throws {
        var job = StreamJob("job")
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(0, key: "fired \(key)", to: output)
        }
        job.on(input) { key, time, context in
            try context.setTimer(at: time < 0 ? nil : time, for: key, in: timers)
            if key != "earlier", key != "later" { try context.append(0, key: key, to: output) }
        }
        let rows = [
            Row("earlier", 100, at: 10), Row("later", 50, at: 11), Row("cancelled", 70, at: 12),
            Row("earlier", 60, at: 13), Row("later", 200, at: 14), Row("cancelled", -1, at: 15),
            Row("past", 5, at: 16), Row("x", -1, at: 59), Row("x", -1, at: 60),
            Row("x", -1, at: 199), Row("x", -1, at: 900),
        ]
        try await bench.run(job, on: rows, in: input, restarts: restarts)
        #expect(
            try await log.rowsInOrder(output).map { "\($0.key) \($0.time)" } == [
                "cancelled 12", "cancelled 15", "past 16", "fired past 5", "x 59",
                "fired earlier 60", "x 60", "x 199", "fired later 200", "x 900",
            ])
        #expect(try await bench.storedKeys(of: job, "timers", kind: 13) == 0)
    }

    @Test("a timer can set its next one, in any size of rounds", arguments: [1, Int.max])
    func repeatingTimer(roundCalls: Int) async throws {
        let log = try bench.rig.log { $0.roundCalls = roundCalls }
        var job = StreamJob("job")
        let ticks: JobTimers<String> = job.timers("ticks", key: .utf8) { key, ticks, context in
            try context.append(0, key: key, to: output)
            try context.setTimer(at: context.timestamp + 10, for: key, in: ticks)
        }
        job.on(input) { key, time, context in
            try context.setTimer(at: time, for: key, in: ticks)
            try context.append(1, key: key, to: output)
        }
        try await log.append(
            [Row("a", 10, at: 1), Row("b", 15, at: 2), Row("c", 99, at: 35)], to: input)
        try await log.run(job, until: .end)
        #expect(
            try await log.rowsInOrder(output).map { "\($0.key)\($0.time)" }
                == ["a1", "b2", "a10", "b15", "a20", "b25", "a30", "b35", "c35"])
    }

    @Test("a value lives for its time after it was last set", arguments: [false, true])
    func timeToLive(restarts: Bool) async throws {
        var job = StreamJob("job")
        let seen: JobState<String, Int64> = job.state(
            "seen", key: .utf8, value: .integer, timeToLive: .milliseconds(100))
        job.on(input) { key, value, context in
            try context.append(context.get(key, from: seen) ?? 0, key: key, to: output)
            if value != 0 { try context.set(value > 0 ? value : nil, for: key, in: seen) }
        }
        // A positive value is set, a negative one deletes, and 0 only reads.
        let steps: [(row: Row, finds: Int64)] = [
            (Row("read", 1, at: 0), 0), (Row("read", 0, at: 99), 1), (Row("read", 0, at: 100), 0),
            (Row("set", 2, at: 110), 0), (Row("set", 3, at: 200), 2), (Row("set", 0, at: 299), 3),
            (Row("set", 0, at: 300), 0), (Row("deleted", 4, at: 310), 0),
            (Row("deleted", -1, at: 320), 4), (Row("deleted", 5, at: 330), 0),
            (Row("deleted", 0, at: 429), 5), (Row("deleted", 0, at: 430), 0),
            (Row("forgotten", 6, at: 440), 0), (Row("other", 0, at: 540), 0),
        ]
        try await bench.run(job, on: steps.map(\.row), in: input, restarts: restarts)
        #expect(try await log.rowsInOrder(output).map(\.value) == steps.map(\.finds))
        #expect(try await bench.storedKeys(of: job, "seen", kind: 13) == 0)
    }

    @Test("a timer sees the values that live at its own time")
    func timerAndTimeToLive() async throws {
        var job = StreamJob("job")
        let seen: JobState<String, Int64> = job.state(
            "seen", key: .utf8, value: .integer, timeToLive: .milliseconds(100))
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(context.get(key, from: seen) ?? 0, key: key, to: output)
        }
        job.on(input) { key, time, context in
            try context.set(7, for: key, in: seen)
            try context.setTimer(at: time, for: key, in: timers)
        }
        let rows = [Row("a", 109, at: 10), Row("b", 111, at: 10), Row("c", 5000, at: 900)]
        try await bench.run(job, on: rows, in: input)
        #expect(try await log.rowsInOrder(output) == [Row("a", 7, at: 109), Row("b", 0, at: 111)])
    }

    @Test("the earliest and the latest times do not overflow")
    func extremeTimes() async throws {
        var job = countingJob(size: 100, usesStep: true)
        job.quietAfter = .seconds(Int64.max)
        job.futureTolerance = nil
        job.eventTime(of: input) { $1 }
        let seen: JobState<String, Int64> = job.state(
            "seen", key: .utf8, value: .integer, timeToLive: .seconds(Int64.max))
        let timers: JobTimers<String> = job.timers("timers", key: .utf8) { key, context in
            try context.append(0, key: "fired \(key)", to: output, timestamp: 0)
        }
        job.on(input) { key, time, context in
            try context.set(time, for: key, in: seen)
            try context.setTimer(at: time, for: key, in: timers)
        }
        try await bench.run(job, on: [Row("a", .min, at: 1), Row("b", .max, at: 2)], in: input)
        #expect(try await log.rows(output).map(\.key) == ["a", "fired a", "fired b"])
    }

    @Test("times that make no sense are refused")
    func mistakes() async throws {
        var jobs = (0..<3).map { _ in countingJob(size: 100) }
        jobs[0].quietAfter = .seconds(-1)
        jobs[1].eventTime(of: output) { $1 }
        _ = jobs[2].state("seen", key: input.keyCodec, value: input.valueCodec, timeToLive: .zero)
        for job in jobs { await expect(.invalidArgument) { try await log.run(job, until: .end) } }
    }

    // MARK: Quiet partitions

    private static let hour: Int64 = 3_600_000

    /// It counts each key's records in tumbling windows.
    private func countingJob(size: Int64, usesStep: Bool = false) -> StreamJob {
        var job = StreamJob("job")
        let counts: JobWindows<String, Int64> = job.windows(
            "counts", .tumbling(.milliseconds(size)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append(window.value, key: window.key, to: output) }
        job.on(usesStep ? job.rekey("same", input) : input) { try $2.add(1, for: $0, to: counts) }
        return job
    }

    @Test(
        "a window closes once its partition has been quiet for long enough",
        arguments: [false, true])
    func quietWindow(usesStep: Bool) async throws {
        var job = countingJob(size: 100, usesStep: usesStep)
        job.quietAfter = .milliseconds(3 * Self.hour)
        try await log.running(job) { [job] in
            // Each record begins the wait again.
            for count in 1...2 {
                try await log.append([Row("a", 0, at: 10)], to: input)
                try await eventually { job.status.handledRecords == (usesStep ? 2 : 1) * count }
                bench.clock.skip(milliseconds: 2 * Self.hour)
                try await bench.waitUntilIdle()
                #expect(try await log.rows(output) == [])
            }
            bench.clock.skip(milliseconds: Self.hour)
            try await eventually { try await log.rows(output) != [] }
            try await log.append([Row("a", 0, at: 20)], to: input)
            try await eventually { job.status.lateRecords == 1 }
        }
        #expect(try await log.rows(output) == [Row("a", 2, at: 99)])
    }

    @Test("in a quiet partition, stream time goes on at the pace of the clock, also in a step")
    func quietTimers() async throws {
        var job = StreamJob("job")
        job.quietAfter = .seconds(600)
        let due: Numbers = job.rekey("due", key: .utf8, value: .integer) { step, due in
            let timers: JobTimers<String> = step.timers("timers", key: .utf8) { key, context in
                try context.append(0, key: key, to: due)
            }
            step.on(input) { try $2.setTimer(at: $1, for: $0, in: timers) }
        }
        job.on(due) { try $2.append($1, key: $0, to: output) }
        let start = 100 * Self.hour
        let rows = [
            Row("a", start + Self.hour, at: start), Row("b", start + 3 * Self.hour, at: start),
        ]
        try await log.append(rows, to: input)
        try await log.running(job) { [job] in
            try await eventually { job.status.handledRecords == 2 }
            for count in 1...2 {
                bench.clock.skip(milliseconds: 2 * Self.hour)
                try await eventually { try await log.rows(output).count >= count }
                try await bench.waitUntilIdle()
                let expected = rows.prefix(count).map { Row($0.key, 0, at: $0.value) }
                #expect(try await log.rows(output) == expected)
            }
        }
    }

    @Test("by default the clock closes no window")
    func quietByDefault() async throws {
        let job = countingJob(size: 100)
        try await log.running(job) {
            for count in 1...2 {
                try await log.append([Row("a", 0, at: 10)], to: input)
                try await eventually { job.status.handledRecords == count }
                bench.clock.skip(milliseconds: 100 * Self.hour)
            }
        }
        try await bench.run(job, on: [Row("a", 0, at: 100)], in: input)
        #expect(try await log.rows(output) == [Row("a", 2, at: 99)])
    }
}

import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

/// A store for one test, which keeps its warnings, and whose jobs have a clock that the test can move.
struct JobBench: Sendable {
    let rig: Rig
    let clock = SkippingClock()
    private let lines = Watched<[String]>([])
    private let sleeps = Watched(0)

    init(limits change: (inout EventRuntime.JobLimits) -> Void = { _ in }) throws {
        var options = LogStore.Options()
        options.onMessage = { [lines] _, line in lines.update { $0.append(line) } }
        let store = try LogStore.inMemory(options: options)
        // Sleeps are cut short, so that a job notices when the clock has been moved.
        var runtime = EventRuntime(world: clock.world, executor: nil) { [sleeps] milliseconds in
            try await Task.sleep(for: .milliseconds(min(milliseconds, 2)))
            sleeps.update { $0 += 1 }
        }
        change(&runtime.limits)
        rig = Rig(log: store.log(in: runtime), store: store)
    }

    var log: EventLog { rig.log }

    func warnings(with text: String) -> [String] { lines.value.filter { $0.contains(text) } }

    /// Returns when a job that waits for a time has checked the clock, and has gone on waiting.
    func waitUntilIdle() async throws {
        let before = sleeps.value
        try await eventually { sleeps.value >= before + 3 }
    }

    /// Appends the rows and runs the job: once, or after each row, so that it loads its state each time.
    func run(_ job: StreamJob, on rows: [Row], in topic: Numbers, restarts: Bool = false)
        async throws
    {
        for part in restarts ? rows.map({ [$0] }) : [rows] {
            try await log.append(part, to: topic)
            try await log.run(job, until: .end)
        }
    }

    /// The keys that a job's state has under a name and the number of a kind.
    func storedKeys(of job: StreamJob, _ name: String, kind: UInt8) async throws -> Int {
        let topic = EventTopic<RecordBytes, RecordBytes>(
            job.name + "-state", key: .recordBytes, value: .recordBytes)
        let prefix = Array(name.utf8) + [0, kind]
        return try await log.table(topic).all.keys.count { $0.starts(with: prefix) }
    }
}

/// This machine's clock, plus the time that a test has skipped.
struct SkippingClock: ApusPrimitives.Clock {
    private let base = EventRuntime.system.world
    private let skipped = Watched<Int64>(0)

    var world: World {
        World(
            clock: self, random: base.random, files: base.files, background: base.background,
            log: base.log)
    }

    func skip(milliseconds: Int64) { skipped.update { $0 += milliseconds } }
    func monotonic() -> MonotonicTime { base.clock.monotonic().adding(milliseconds: skipped.value) }
    func wall() -> Timestamp { Timestamp(rawValue: base.clock.wall().rawValue + skipped.value) }
}

extension Rig {
    /// A log on the same topics, with this clock and these limits. For a node it is a client's.
    func log(
        with clock: SkippingClock = SkippingClock(),
        limits change: (inout EventRuntime.JobLimits) -> Void = { _ in }
    ) throws -> EventLog {
        var runtime = EventRuntime(world: clock.world, executor: nil) {
            try await Task.sleep(for: .milliseconds($0))
        }
        change(&runtime.limits)
        return try #require(store?.log(in: runtime) ?? kafka?.log(in: runtime))
    }
}

extension EventLog {
    /// All records, in the order of their offsets.
    func records(of topic: String) async throws -> [LogRecord] {
        try await read(raw(topic), until: .end) { events in
            try await events.reduce(into: []) { $0.append($1.raw) }
        }
    }

    /// The records of a topic with one partition, in the order of their offsets.
    func rowsInOrder(_ topic: Numbers) async throws -> [Row] {
        try await read(topic, until: .end) { events in
            try await events.reduce(into: []) {
                $0.append(Row(try $1.key, try $1.value, at: $1.timestamp))
            }
        }
    }

    /// Runs the job while `body` runs. An error of the job ends `body`, and is thrown.
    func running(_ job: StreamJob, during body: @escaping @Sendable () async throws -> Void)
        async throws
    {
        try await withThrowingTaskGroup { group in
            group.addTask { try await run(job) }
            group.addTask(operation: body)
            try await group.next()
            group.cancelAll()
        }
    }
}

extension StreamJob {
    /// Adds up each key's values in tumbling windows.
    mutating func sum(
        _ input: Numbers, into output: Numbers, size: Duration = .milliseconds(100),
        grace: Duration = .seconds(1)
    ) {
        let sums: JobWindows<String, Int64> = windows(
            "sums", .tumbling(size), grace: grace, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append(window.value, key: window.key, to: output) }
        on(input) { try $2.add($1, for: $0, to: sums) }
    }

    /// Adds up each key's values in the state "totals", and appends each new total.
    mutating func addUp(_ input: Numbers, into output: Numbers) {
        let totals: JobState<String, Int64> = state("totals", key: .utf8, value: .integer)
        on(input) { key, value, context in
            let total = try (context.get(key, from: totals) ?? 0) + value
            try context.set(total, for: key, in: totals)
            try context.append(total, key: key, to: output)
        }
    }
}

extension [Row] {
    /// What `StreamJob.addUp` makes of these rows, sorted.
    var runningTotals: [Row] {
        var totals: [String: Int64] = [:]
        return map { row in
            totals[row.key, default: 0] += row.value
            return Row(row.key, totals[row.key] ?? 0, at: row.time)
        }.sorted()
    }
}

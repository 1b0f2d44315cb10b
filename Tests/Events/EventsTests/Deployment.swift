import ApusEventsNode
import ApusTestSupport
import Testing

/// Three inputs, and jobs of one name on them that are put together from parts.
///
/// Records come in batches. Batch 1, 2 and 3 give each key the values 1, 2 and 4 in `a`, ten times that in
/// `b`, and a hundred times that in `c`. They are a second apart. So all keys have the same results.
struct Deployment: Sendable {
    /// A declaration, with a handler whose results carry its name.
    enum Part: Sendable {
        /// Adds the topic's values to the state `sum`, which all such inputs share.
        case input(String)
        /// Looks each key of `a` up.
        case table(String)
        /// Sums `a`.
        case state(String)
        case expiring(String, after: Int)
        /// Fires half a second after each record of `a`.
        case timers(String)
        case windows(String, size: Int = 1000, grace: Int = 100)
        /// Adds the values of `a` and another topic, which are 10 or 20 ms apart.
        case join(String, with: String = "b", within: Int = 100)
        case leftJoin(String, within: Int = 5)
        /// Sums a topic after a re-key step.
        case step(String, of: String)
    }

    static let keys = (0..<12).map { "k\($0)" }

    let rig: Rig
    let output: Numbers
    var name: String { rig.name("job") }
    var state: Numbers { topic("job-state") }

    /// A store is its own, because the shared one gets slow with hundreds of topics.
    init(_ backend: Backend) async throws {
        let store = backend == .store ? try LogStore.inMemory() : nil
        try await self.init(try store.map { Rig(log: $0.log, store: $0) } ?? Rig(backend))
    }

    init(_ rig: Rig) async throws {
        (self.rig, output) = (rig, try await rig.topic("out"))
        for name in ["a", "b", "c"] { _ = try await rig.topic(name, partitions: 2) }
    }

    func topic(_ name: String) -> Numbers { numbers(rig.name(name)) }

    func log(as instance: String?) -> EventLog {
        var log = rig.log
        log.instance = instance
        return log
    }

    func exists(_ name: String) async -> Bool {
        (try? await rig.log.read(topic(name), until: .end) { _ in true }) ?? false
    }

    func feed(_ batches: Int64..., keys: some Collection<String> = keys) async throws {
        for batch in batches {
            for (name, factor, delay): (String, Int64, Int64) in [
                ("c", 100, 500), ("b", 10, 510), ("a", 1, 520),
            ] {
                let rows = keys.map { Row($0, factor << (batch - 1), at: batch * 1000 + delay) }
                try await rig.log.append(rows, to: topic(name))
            }
        }
    }

    /// Each part's results in order, such as `sum 1 3; x 2`. There is one text if all keys agree.
    func results(after skipped: Int = 0) async throws -> Set<String> {
        var found: [String: [String: String]] = [:]
        try await rig.log.read(output, until: .end) { events in
            for try await event in events.dropFirst(skipped) {
                let words = try event.key.split(separator: " ").map(String.init)
                let value = try event.value
                found[words[1], default: [:]][words[0], default: words[0]] += " \(value)"
            }
        }
        return Set(
            Self.keys.map { found[$0, default: [:]].values.sorted().joined(separator: "; ") })
    }

    var resultCount: Int { get async throws { try await rig.log.rows(output).count } }

    /// Waits until all keys have these results.
    func wait(for wanted: String) async throws {
        try await eventually(wanted, every: .milliseconds(20)) { try await results() == [wanted] }
    }

    /// Starts the job, and returns when it is in that phase or has ended.
    func start(
        _ job: StreamJob, as instance: String? = nil, until stop: StopPoint = .cancelled,
        reaching phase: JobStatus.Phase = .running
    ) async throws -> Task<Void, any Error> {
        let hasEnded = Watched(false)
        let task = Task {
            defer { hasEnded.update { $0 = true } }
            try await log(as: instance).run(job, until: stop)
        }
        try await eventually("\(job.status)") { job.status.phase == phase || hasEnded.value }
        return task
    }

    func job(_ parts: Part...) -> StreamJob { job(parts) }

    func job(_ parts: [Part]) -> StreamJob {
        var job = StreamJob(name)
        let sum: JobState<String, Int64> = job.state("sum", key: .utf8, value: .integer)
        for part in parts { declare(part, in: &job, sum: sum) }
        return job
    }

    private func declare(_ part: Part, in job: inout StreamJob, sum: JobState<String, Int64>) {
        let (a, text, number) = (topic("a"), RecordCodec<String>.utf8, RecordCodec<Int64>.integer)
        switch part {
        case .input(let name): add(topic(name), to: sum, as: "sum", in: &job)
        case .table(let name):
            let table = job.table(topic(name))
            job.on(a) { key, _, context in
                try emit(name, key, try context.get(key, from: table) ?? 0, context)
            }
        case .state(let name):
            add(a, to: job.state(name, key: text, value: number), as: name, in: &job)
        case .expiring(let name, let time):
            let state = job.state(name, key: text, value: number, timeToLive: .milliseconds(time))
            add(a, to: state, as: name, in: &job)
        case .timers(let name):
            let timers = job.timers(name, key: text) { try emit(name, $0, $1.timestamp, $1) }
            job.on(a) { key, _, context in
                try context.setTimer(at: context.timestamp + 500, for: key, in: timers)
            }
        case .windows(let name, let size, let grace):
            let windows = job.windows(
                name, .tumbling(.milliseconds(size)), grace: .milliseconds(grace), late: nil,
                key: text, value: number, combine: +
            ) { try emit(name, $0.key, $0.value, $1) }
            job.on(a) { try $2.add($1, for: $0, to: windows) }
        case .join(let name, let right, let within):
            job.join(
                name, a, topic(right), within: .milliseconds(within), grace: .milliseconds(100),
                late: nil
            ) { try emit(name, $0, $1 + $2, $3) }
        case .leftJoin(let name, let within):
            job.leftJoin(
                name, a, topic("b"), within: .milliseconds(within), grace: .milliseconds(100),
                late: nil
            ) { try emit(name, $0, $1 + ($2 ?? 0), $3) }
        case .step(let name, let source):
            let moved = job.rekey(name, topic(source))
            add(moved, to: job.state(name, key: text, value: number), as: name, in: &job)
        }
    }

    private func add(
        _ input: Numbers, to state: JobState<String, Int64>, as name: String,
        in job: inout StreamJob
    ) {
        job.on(input) { key, value, context in
            let total = try (context.get(key, from: state) ?? 0) + value
            try context.set(total, for: key, in: state)
            try emit(name, key, total, context)
        }
    }

    private func emit(_ name: String, _ key: String, _ value: Int64, _ context: JobContext) throws {
        try context.append(value, key: "\(name) \(key)", to: output)
    }
}

extension Task<Void, any Error> {
    /// Cancels a run that must not have ended by itself.
    func stopRun(at location: SourceLocation = #_sourceLocation) async {
        cancel()
        await #expect(throws: _Concurrency.CancellationError.self, sourceLocation: location) {
            try await value
        }
    }
}

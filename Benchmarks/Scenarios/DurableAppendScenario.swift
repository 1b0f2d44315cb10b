internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Glibc
internal import Synchronization

/// Appends that return when they are on disk, by writers that each have a partition of their own,
/// beside as many writers that call `pwrite` on one file and share an `fdatasync`.
struct DurableAppendScenario: Scenario {
    let name = "logcore-durable"
    let summary = "appends committed to disk by 1, 8, 64 writers, beside bare write+fdatasync"

    private static let recordBytes = 1000
    /// What another program writes to the same disk, without a sync.
    private static let otherMiBPerSecond = 100

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let seconds = 1.25 * bench.scale
        var best: [Measurement: Double] = [:]
        for _ in 0..<bench.rounds {
            for measurement in Measurement.allCases {
                let rate = try Self.measure(measurement, bench, seconds)
                best[measurement] = max(best[measurement] ?? 0, rate)
            }
        }
        func figure(
            _ what: String, _ ours: Measurement, beside limit: Measurement, _ budget: Budget? = nil
        ) -> Figure {
            Figure(
                what: what, unit: "appends/s", ours: best[ours] ?? 0, limit: best[limit],
                budget: budget)
        }
        let many = "64 writers, 64 partitions"
        return [
            figure("1 writer", .one, beside: .bareOne),
            figure("8 writers", .eight, beside: .bareOne),
            figure("\(many), beside 1 writer", .many, beside: .one),
            figure(
                "\(many), beside one file and a shared fdatasync", .many, beside: .bareMany,
                .ratioAtLeast(0.5)),
            figure(
                "the same while another program writes \(Self.otherMiBPerSecond) MiB/s",
                .disturbed, beside: .bareDisturbed, .ratioAtLeast(0.5)),
        ]
    }

    private enum Measurement: CaseIterable {
        case bareOne, one, eight, bareMany, many, bareDisturbed, disturbed
    }

    private static func measure(
        _ measurement: Measurement, _ bench: Workbench, _ seconds: Double
    ) throws(BenchmarkFailed) -> Double {
        switch measurement {
        case .bareOne: try bareRate(bench, writers: 1, seconds)
        case .one: try rate(bench, writers: 1, seconds)
        case .eight: try rate(bench, writers: 8, seconds)
        case .bareMany: try bareRate(bench, writers: 64, seconds)
        case .many: try rate(bench, writers: 64, seconds)
        case .bareDisturbed: try bareRate(bench, writers: 64, isDisturbed: true, seconds)
        case .disturbed: try rate(bench, writers: 64, isDisturbed: true, seconds)
        }
    }

    /// Appends a second, each committed before the writer's next.
    static func rate(
        _ bench: Workbench, writers: Int, isDisturbed: Bool = false, _ seconds: Double
    ) throws(BenchmarkFailed) -> Double {
        // Each writer stamps its own.
        let batches = try (0..<writers).map { (_) throws(BenchmarkFailed) in
            try KafkaClient.batch(bytes: 0, value: recordBytes)
        }
        return try bench.withDirectory { (path) throws(BenchmarkFailed) in
            do {
                let world = World.posix(log: StandardErrorLog(minimum: .warn))
                let directory = try LogDirectory.open(path + "/data", world: world)
                let logs = try (0..<writers).map { number in
                    try directory.createLog(
                        TopicPartition(topic: "t", partition: PartitionIndex(Int32(number))),
                        topicID: .random(world.random), configuration: LogConfiguration())
                }
                let rate = try repeating(
                    writers: writers, disturbedIn: isDisturbed ? path : nil, seconds
                ) { number in
                    let appended = try logs[number].append(
                        batches[number], leaderEpoch: .zero, now: world.clock.wall())
                    try logs[number].commit(upTo: appended.lastOffset.advanced(by: 1))
                }
                try directory.close()
                return rate
            } catch { throw BenchmarkFailed("\(error)") }
        }
    }

    /// The same for writers that share one file.
    static func bareRate(
        _ bench: Workbench, writers: Int, isDisturbed: Bool = false, _ seconds: Double
    ) throws(BenchmarkFailed) -> Double {
        let batch = try KafkaClient.batch(bytes: 0, value: recordBytes)
        return try bench.withDirectory { (path) throws(BenchmarkFailed) in
            do {
                let file = SharedFile(
                    try PosixFileSystem().open(path + "/written", .replace), writers: writers)
                return try repeating(
                    writers: writers, disturbedIn: isDisturbed ? path : nil, seconds
                ) { try file.commit(batch, by: $0) }
            } catch { throw BenchmarkFailed("\(error)") }
        }
    }

    /// Calls `append` again and again on a thread for each writer. Returns the calls a second.
    ///
    /// - Parameter directory: where one more thread writes meanwhile, as another program would.
    private static func repeating(
        writers: Int, disturbedIn directory: String?, _ seconds: Double,
        _ append: @escaping @Sendable (Int) throws -> Void
    ) throws -> Double {
        let other = try directory.map { try PosixFileSystem().open($0 + "/other", .replace) }
        let chunk = Bytes([UInt8](repeating: 1, count: 1 << 20))
        let done = Atomic<Int>(0)
        let failure = Mutex<(any Error)?>(nil)
        let start = monotonicSeconds()
        onThreads(writers + (other == nil ? 0 : 1)) { number in
            var count = 0
            do {
                while case let elapsed = monotonicSeconds() - start, elapsed < seconds {
                    if number < writers {
                        try append(number)
                    } else {
                        pause(seconds: Double(count) / Double(otherMiBPerSecond) - elapsed)
                        try other?.write(chunk, at: count * chunk.count)
                    }
                    count += 1
                }
            } catch {
                failure.withLock { $0 = error }
            }
            if number < writers { done.add(count, ordering: .relaxed) }
        }
        if let error = failure.withLock({ $0 }) { throw error }
        return Double(done.load(ordering: .relaxed)) / (monotonicSeconds() - start)
    }
}

/// A bare group commit: writers that arrive during a sync share the next, which the first of them makes.
private final class SharedFile: Sendable {
    private struct State {
        var leader: Int?
        var waiting: [Int] = []
    }

    private let file: any File
    private let end = Atomic(0)
    private let state = Mutex(State())
    private let wakeUps: [WakeUp]

    init(_ file: any File, writers: Int) {
        self.file = file
        wakeUps = (0..<writers).map { _ in WakeUp() }
    }

    /// Returns when the bytes are on disk. Only the writer that syncs hears of a failure.
    func commit(_ bytes: Bytes, by writer: Int) throws(FileError) {
        try file.write(bytes, at: end.add(bytes.count, ordering: .relaxed).oldValue)
        let mustWait = state.withLock { state in
            if state.leader == nil { state.leader = writer } else { state.waiting.append(writer) }
            return state.leader != writer
        }
        if mustWait { wakeUps[writer].sleep() }
        let others = state.withLock { $0.leader == writer ? exchange(&$0.waiting, with: []) : nil }
        guard let others else { return }
        defer {
            for other in others { wakeUps[other].wake() }
            let next = state.withLock { state in
                state.leader = state.waiting.isEmpty ? nil : state.waiting.removeFirst()
                return state.leader
            }
            if let next { wakeUps[next].wake() }
        }
        try file.synchronize()
    }
}

package import ApusPrimitives

/// The time, chance, files and threads of an `EventLog`. Nothing above a backend gets them elsewhere,
/// so a simulated runtime makes a job replay from its seed.
package struct EventRuntime: Sendable {
    /// How much a job does at once. Its results do not depend on these, which seeds check by varying them.
    package struct JobLimits: Sendable {
        /// The records and timers of one round.
        package var roundCalls = Int.max
        /// A round's output and changes to the state.
        package var roundBytes = 4 << 20
        package var roundMilliseconds: Int64 = 200
        /// The cached state of all stages and partitions together.
        package var cacheBytes = 12 << 20
        /// The sorted keys of one state that is scanned, in all partitions together.
        package var scanBytes = 32 << 20
        /// The input that has arrived and is not handled yet, of all stages together.
        package var inboxBytes = 4 << 20
        /// A partition may hold this much input, however many partitions there are.
        package var queueBytes = 256 << 10
        /// A parcel of re-keyed records is closed at this size.
        package var parcelBytes = 32 << 10
        /// The time between two deletions of the re-keyed records that have been read.
        package var trimMilliseconds: Int64 = 30_000

        package init() {}
    }

    package let world: World
    /// Runs all tasks, and blocking work too. nil for Swift's own executor, with threads for that work.
    package let executor: (any TaskExecutor)?
    package var limits = JobLimits()
    /// Gets the meaning of each warning about a job's progress, so that a checker need not read its words.
    package var onProgressWarning: @Sendable (ProgressWarning) -> Void = { _ in }
    #if APUS_SABOTAGE || DEBUG
    /// Makes jobs trust their positions at a load, so that the simulator can show that it notices.
    package var ignoresProgress = false
    #endif
    private let pause: @Sendable (Int64) async throws -> Void

    /// - Parameter sleep: takes milliseconds, and throws `CancellationError` when its task is cancelled.
    package init(
        world: World, executor: (any TaskExecutor)?,
        sleep: @escaping @Sendable (Int64) async throws -> Void
    ) {
        (self.world, self.executor, pause) = (world, executor, sleep)
    }

    /// This machine's.
    package static let system = EventRuntime(world: .posix(log: Silence()), executor: nil) {
        try await Task.sleep(for: .milliseconds($0))
    }

    package var now: MonotonicTime { world.clock.monotonic() }
    /// Milliseconds since 1970.
    package var wallTime: Int64 { world.clock.wall().rawValue }

    package func sleep(milliseconds: Int64) async throws { try await pause(milliseconds) }

    /// Where blocking work runs inline, this lets other tasks go on, as they would beside a real thread.
    nonisolated(nonsending) func letOthersRun() async {
        if executor != nil { try? await pause(0) }
    }

    /// Starts a task that the caller's cancellation does not reach.
    @discardableResult
    package func task<Success: Sendable>(_ body: @escaping @Sendable () async throws -> Success)
        -> Task<Success, any Error>
    {
        Task(executorPreference: executor, operation: body)
    }
}

private struct Silence: LogSink {
    let minimum = LogLevel.error
    func write(_ level: LogLevel, _ line: String) {}
}

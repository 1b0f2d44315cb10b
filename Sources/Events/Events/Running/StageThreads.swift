internal import ApusPrimitives

/// The threads on which a stage does what blocks. Each is started when it is first needed. In a simulation
/// there are none, and the work runs in the caller's task.
///
/// They are real threads, which a queue of Dispatch is not. Each thread has its own arena in malloc, and
/// each arena would keep the memory of a whole cache.
struct StageThreads: Sendable {
    private let stage: String
    private let threads: [BackgroundThreads]

    init(for stage: JobStage, _ runtime: EventRuntime) {
        self.stage = stage.job.name
        threads = runtime.executor == nil ? (0..<stage.job.threads).map { _ in .init() } : []
    }

    nonisolated(nonsending) func run<Success: Sendable>(
        on number: Int = 0, _ body: @escaping @Sendable () throws -> Success
    ) async throws -> Success {
        if threads.isEmpty { return try body() }
        return try await withCheckedThrowingContinuation { caller in
            // Work of this kind gets one thread, at normal priority.
            let isTaken = threads[number].submit(to: .publication) {
                caller.resume(with: Result(catching: body))
            }
            if isTaken { return }
            caller.resume(throwing: EventLogError(.failed, "\(stage) cannot start a thread"))
        }
    }

    /// Calls `body` with the number of each of the first threads, on that thread. It returns the results in
    /// that order, or throws, only when all calls have ended.
    nonisolated(nonsending) func runEach<Success: Sendable>(
        of count: Int, _ body: @escaping @Sendable (Int) throws -> Success
    ) async throws -> [Success] {
        if threads.isEmpty { return try (0..<count).map(body) }
        if count == 1 { return [try await run { try body(0) }] }
        return try await withThrowingTaskGroup(of: (Int, Success).self) { group in
            for number in 0..<count {
                group.addTask { (number, try await run(on: number) { try body(number) }) }
            }
            var results: [(Int, Success)] = []
            for try await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }
}

internal import Synchronization

/// Background tasks that end with their owner.
package final class TaskSet: Sendable {
    private struct State {
        var running: [Int: Task<Void, Never>] = [:]
        var nextNumber = 0
        var isClosed = false
    }

    private let state = Mutex(State())
    private let executor: (any TaskExecutor)?

    package init(on executor: (any TaskExecutor)?) { self.executor = executor }

    /// Runs `work`, which must return soon after it is cancelled. Returns nil once closed.
    @discardableResult package func start(_ work: @escaping @Sendable () async -> Void) -> Task<
        Void, Never
    >? {
        state.withLock { state in
            if state.isClosed { return nil }
            let number = state.nextNumber
            state.nextNumber += 1
            let task = Task(executorPreference: executor) {
                await work()
                self.remove(number)
            }
            state.running[number] = task
            return task
        }
    }

    private func remove(_ number: Int) {
        _ = state.withLock { $0.running.removeValue(forKey: number) }
    }

    /// Waits until the tasks that run now have ended.
    package func wait() async {
        let running = state.withLock { $0.running.sorted { $0.key < $1.key }.map(\.value) }
        for task in running { await task.value }
    }

    /// Cancels the tasks and waits until they have ended.
    package func close() async {
        let running = state.withLock { state in
            state.isClosed = true
            return state.running.sorted { $0.key < $1.key }.map(\.value)
        }
        for task in running { task.cancel() }
        for task in running { await task.value }
    }
}

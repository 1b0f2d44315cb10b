internal import ApusPrimitives
internal import Synchronization

/// Runs independent steps that wait for one disk on several threads, so that their waits overlap.
///
/// The calling thread takes part, and waits only for steps that another thread has started. So it never
/// depends on a free background thread.
///
/// Bound: its threads have a lane of their own, so a disk that hangs does not delay another disk.
final class OverlappedWaits: Sendable {
    /// Runs the step with this number. Steps run in any order, on any thread.
    typealias Step = @Sendable (Int) throws(FileError) -> Void

    private let background: any BackgroundWork
    private let lane: BackgroundLane
    /// Background jobs that were submitted and have not ended.
    private let helpers = Atomic(0)

    /// Fewer steps are not worth waking a thread.
    private static let leastSteps = 4

    init(_ background: any BackgroundWork, lane: BackgroundLane = .syncing) {
        self.background = background
        self.lane = lane
    }

    /// Returns when all steps have ended. None begins after one has failed.
    ///
    /// - Parameter onAllProcessors: the steps also compute, so each processor gets a thread too.
    func run(_ count: Int, onAllProcessors: Bool = false, _ step: @escaping Step) throws(FileError)
    {
        if count < Self.leastSteps, !onAllProcessors {
            for number in 0..<count { try step(number) }
            return
        }
        let queue = StepQueue(count: count, step)
        if count >= Self.leastSteps {
            let limit = background.width(of: .syncing)
            for _ in 0..<min(count - 1, limit) {
                guard addHelper(to: queue, limit: limit) else { break }
            }
        }
        background.concurrently(onAllProcessors ? count : 1) { _ in queue.work() }
        try queue.finish()
    }

    private func addHelper(to queue: StepQueue, limit: Int) -> Bool {
        let isAdded =
            helpers.add(1, ordering: .relaxed).newValue <= limit
            && background.submit(to: lane) { [self] in
                queue.work()
                helpers.subtract(1, ordering: .relaxed)
            }
        if !isAdded { helpers.subtract(1, ordering: .relaxed) }
        return isAdded
    }
}

/// Steps that several threads take one by one.
private final class StepQueue: Sendable {
    private struct State: Sendable {
        /// nil once no more steps may start, so that a late job holds no file open.
        var step: OverlappedWaits.Step?
        var left: Range<Int>
        var running = 0
        var failure: FileError?
        var isAwaited = false
    }

    private let state: Guarded<State>
    private let ended = WakeUp()

    init(count: Int, _ step: @escaping OverlappedWaits.Step) {
        state = Guarded(State(step: step, left: 0..<count))
    }

    /// Runs steps until none is left to start.
    func work() {
        while let (number, step) = begin() {
            do throws(FileError) {
                try step(number)
                end(nil)
            } catch {
                end(error)
            }
        }
    }

    /// Waits for the steps that other threads have begun. Call it once, after `work`.
    func finish() throws(FileError) {
        let mustWait = state.withLock { state in
            state.step = nil
            state.isAwaited = state.running > 0
            return state.isAwaited
        }
        if mustWait { ended.sleep() }
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    private func begin() -> (Int, OverlappedWaits.Step)? {
        state.withLock { (state) -> (Int, OverlappedWaits.Step)? in
            guard state.failure == nil, let step = state.step, let number = state.left.popFirst()
            else { return nil }
            state.running += 1
            return (number, step)
        }
    }

    private func end(_ failure: FileError?) {
        let isLast = state.withLock { state in
            state.failure = state.failure ?? failure
            state.running -= 1
            return state.isAwaited && state.running == 0
        }
        if isLast { ended.wake() }
    }
}

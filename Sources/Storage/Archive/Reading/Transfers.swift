internal import ApusPrimitives

/// Runs a job after so many milliseconds, on any thread.
package typealias ArchiveTimer = @Sendable (Int64, @escaping @Sendable () -> Void) -> Void

/// What has been transferred since the start.
package struct TransferCounts: Sendable, Equatable {
    package internal(set) var requests: Int64 = 0
    package internal(set) var bytes: Int64 = 0
    package internal(set) var errors: Int64 = 0
    /// What a reader holds in memory now.
    package internal(set) var cachedBytes: Int64 = 0
}

/// Admits transfers in the order of their arrival, within a capacity and a rate.
///
/// A transfer that weighs more than the capacity runs alone. The caller bounds how many wait.
final class Transfers: Sendable {
    typealias Job = @Sendable () -> Void

    private struct State {
        var waiting = Queue<(weight: Int, job: Job)>()
        var weight = 0
        var bytesPerSecond: Int64?
        /// The rate allows the next transfer from here on.
        var nextStart: MonotonicTime?
        var hasTimer = false
        var isAdmitting = false
        var counts = TransferCounts()
    }

    private enum Admission {
        case run(Job)
        case wait(milliseconds: Int64)
    }

    private let state = Guarded(State())
    private let capacity: Int
    private let clock: any Clock
    private let after: ArchiveTimer

    init(capacity: Int, clock: any Clock, after: @escaping ArchiveTimer) {
        self.capacity = capacity
        self.clock = clock
        self.after = after
    }

    var counts: TransferCounts { state.withLock { $0.counts } }
    /// Of those that are under way.
    var weight: Int { state.withLock { $0.weight } }
    var bytesPerSecond: Int64? { state.withLock { $0.bytesPerSecond } }

    /// - Parameter bytesPerSecond: nil for no limit.
    func setRate(bytesPerSecond: Int64?) {
        let rate = bytesPerSecond.flatMap { $0 == .max ? nil : max($0, 1) }
        state.withLock { state in
            if state.bytesPerSecond != rate {
                (state.bytesPerSecond, state.nextStart) = (rate, nil)
            }
        }
        admit()
    }

    /// Runs `job` when it is its turn. It must lead to one call of `finish` with the same weight.
    func start(weight: Int, _ job: @escaping Job) {
        state.withLock { $0.waiting.append((weight, job)) }
        admit()
    }

    /// Counts a request, and delays later transfers by the time that its bytes take at the rate.
    func charge(bytes: Int) {
        let now = clock.monotonic()
        state.withLock { state in
            state.counts.requests += 1
            guard let rate = state.bytesPerSecond else { return }
            state.nextStart = max(state.nextStart ?? now, now)
                .adding(milliseconds: Int64(bytes) * 1000 / rate)
        }
    }

    /// - Parameter bytes: nil for a request that has failed.
    func count(bytes: Int?) {
        state.withLock { state in
            if let bytes { state.counts.bytes += Int64(bytes) } else { state.counts.errors += 1 }
        }
    }

    func finish(weight: Int) {
        state.withLock { $0.weight -= weight }
        admit()
    }

    /// One thread admits at a time, so that jobs which finish at once do not deepen the stack.
    private func admit() {
        guard !state.withLock({ exchange(&$0.isAdmitting, with: true) }) else { return }
        while let admission = nextAdmission() {
            switch admission {
            case .run(let job): job()
            case .wait(let milliseconds):
                after(milliseconds) { [self] in
                    state.withLock { $0.hasTimer = false }
                    admit()
                }
            }
        }
    }

    private func nextAdmission() -> Admission? {
        let now = clock.monotonic()
        return state.withLock { state in
            if let next = state.waiting.first,
                state.weight == 0 || next.weight <= capacity - state.weight
            {
                guard let start = state.nextStart, start > now else {
                    state.waiting.popFirst()
                    state.weight += next.weight
                    return .run(next.job)
                }
                if !exchange(&state.hasTimer, with: true) {
                    // At most a second, so that a raised rate soon applies.
                    return .wait(milliseconds: min(start.milliseconds(since: now) + 1, 1000))
                }
            }
            state.isAdmitting = false
            return nil
        }
    }
}

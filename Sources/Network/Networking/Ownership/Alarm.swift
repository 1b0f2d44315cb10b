package import ApusPrimitives

/// A timer of a scope that can be set, moved and cancelled. It holds one job at a time.
///
/// It may be created on any thread. All else is for the scope's loop only.
package final class Alarm {
    private let scope: Scope
    private var timer: (number: Int, deadline: MonotonicTime)?

    package init(in scope: Scope) { self.scope = scope }

    /// When the job is due. It is nil while the job runs, so the job may set the alarm again.
    package var deadline: MonotonicTime? { scope.isOpen ? timer?.deadline : nil }

    package var isSet: Bool { deadline != nil }

    /// Replaces the job that was set before.
    package func set(at deadline: MonotonicTime, _ job: @escaping () -> Void) {
        cancel()
        let number = scope.startTimer(at: deadline) { [self] in
            timer = nil
            job()
        }
        timer = number.map { ($0, deadline) }
    }

    package func set(after milliseconds: Int64, _ job: @escaping () -> Void) {
        set(at: scope.loop.now.adding(milliseconds: milliseconds), job)
    }

    /// Keeps the job that was set before, if that is due by `deadline`.
    package func set(noLaterThan deadline: MonotonicTime, _ job: @escaping () -> Void) {
        if let timer, timer.deadline <= deadline { return }
        set(at: deadline, job)
    }

    package func cancel() {
        if let timer = timer.take() { scope.cancelTimer(timer.number) }
    }
}

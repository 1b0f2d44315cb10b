internal import Dispatch

/// Puts one thread to sleep until another wakes it. A wake-up that comes first is not lost.
///
/// Only for code that has made sure that another thread is at work and will call `wake`.
public final class WakeUp: Sendable {
    private let semaphore = DispatchSemaphore(value: 0)

    public init() {}

    public func sleep() {
        guard let scheduler = HeldLocks.scheduler else { return semaphore.wait() }
        scheduler.wait { [semaphore] in semaphore.wait(timeout: .now()) == .success }
    }

    public func wake() { semaphore.signal() }
}

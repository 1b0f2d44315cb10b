internal import Foundation
internal import Synchronization

/// Runs `body` on a new thread and waits for it, for example to try a lock that this thread may hold.
package func onAnotherThread(_ body: @escaping @Sendable () -> Bool) -> Bool {
    let result = Atomic(false)
    let done = DispatchSemaphore(value: 0)
    Thread.detachNewThread {
        result.store(body(), ordering: .relaxed)
        done.signal()
    }
    done.wait()
    return result.load(ordering: .relaxed)
}

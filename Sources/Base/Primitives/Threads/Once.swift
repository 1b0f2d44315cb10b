internal import Synchronization

/// Runs something when it is first asked to, and not again. Callable from any thread.
package final class Once: Sendable {
    private let body: Mutex<(@Sendable () -> Void)?>

    package init(_ body: @escaping @Sendable () -> Void) { self.body = Mutex(body) }

    package func run() { body.withLock { $0.take() }?() }
}

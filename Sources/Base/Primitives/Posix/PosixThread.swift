internal import CApusPlatform
internal import Glibc

/// A thread of this process. Signals to stop are left to the process' other threads.
///
/// Exactly one of `join` and `detach` is called, once.
public struct PosixThread: Sendable {
    /// The system has no room for another thread.
    public struct Refused: Error { public let reason: String }

    private final class Body {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    private let thread: pthread_t

    /// Starts a thread that runs `body` and ends.
    ///
    /// - Parameter name: for the operator's tools, which show 15 bytes of it.
    public init(
        name: String, _ body: @escaping @Sendable () -> Void
    ) throws(Refused) {
        let body = Body {
            Self.blockSignals()
            unsafe apus_name_thread(name)
            body()
        }
        var thread = pthread_t()
        // Balanced by the thread's `takeRetainedValue`, or below if there is no thread.
        let retained = unsafe Unmanaged.passRetained(body)
        let code = unsafe pthread_create(
            &thread, nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                unsafe Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, unsafe retained.toOpaque())
        guard code == 0 else {
            unsafe retained.release()
            throw Refused(reason: unsafe String(cString: strerror(code)))
        }
        self.thread = thread
    }

    /// Waits for the thread's end.
    public func join() { pthread_join(thread, nil) }

    /// Lets the thread end by itself.
    public func detach() { pthread_detach(thread) }

    /// Lets threads that have more to lose run before the calling one.
    static func yieldToOthers(by niceness: Int) {
        if niceness > 0 { apus_lower_priority(CInt(clamping: niceness)) }
    }

    /// `sendfile` has no flag against SIGPIPE as `sendmsg` has; a blocked one stays pending and
    /// does nothing.
    private static func blockSignals() {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        for signal in [SIGPIPE, SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2] {
            unsafe sigaddset(&signals, signal)
        }
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
    }
}

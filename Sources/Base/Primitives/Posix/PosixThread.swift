internal import CApusPlatform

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

    private let thread: UInt

    /// Starts a thread that runs `body` and ends.
    ///
    /// - Parameter name: for the operator's tools, which show 15 bytes of it.
    public init(
        name: String, _ body: @escaping @Sendable () -> Void
    ) throws(Refused) {
        let body = Body {
            apus_block_signals_in_thread()
            unsafe apus_name_thread(name)
            body()
        }
        var thread: UInt = 0
        // Balanced by the thread's `takeRetainedValue`, or below if there is no thread.
        let retained = unsafe Unmanaged.passRetained(body)
        let result = unsafe apus_start_thread(
            { argument in
                guard let argument = unsafe argument else { return nil }
                unsafe Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, unsafe retained.toOpaque(), &thread)
        guard result == 0 else {
            unsafe retained.release()
            throw Refused(reason: unsafe String(cString: apus_error_text(-result)))
        }
        self.thread = thread
    }

    /// Waits for the thread's end.
    public func join() { apus_join_thread(thread) }

    /// Lets the thread end by itself.
    public func detach() { apus_detach_thread(thread) }

    /// Lets threads that have more to lose run before the calling one.
    static func yieldToOthers(by niceness: Int) {
        if niceness > 0 { apus_lower_priority(CInt(clamping: niceness)) }
    }
}

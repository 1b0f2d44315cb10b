internal import CApusPlatform

/// SIGTERM, SIGINT and SIGHUP as something to wait for, instead of a handler that runs anywhere. SIGHUP stays
/// ignored where the process began so (`nohup`).
public struct StopSignals: Sendable {
    /// Blocks the signals in this thread and all that it starts later; so it comes before any
    /// other thread. A write to a closed socket is an error value from here on, not a signal.
    public init() {
        apus_catch_stop_signals()
        apus_ignore_closed_pipes()
    }

    /// Returns when one of them has come. The thread sleeps until then.
    public func wait() { apus_wait_for_stop() }

    /// Makes `wait` return, from any thread.
    public func raise() { apus_request_stop() }
}

extension PosixProcess {
    /// Files and sockets that may be open at a time.
    static var descriptorLimit: Int { apus_descriptor_limit() }

    /// Raises that number to what the system allows at most.
    public static func raiseDescriptorLimit() { apus_raise_descriptor_limit() }
}

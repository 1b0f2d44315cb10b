internal import Dispatch
internal import Synchronization

/// Writes lines to standard error on a thread of its own, so that no event loop waits for whoever reads them.
///
/// Lines keep their order. While `limit` bytes wait, further lines are dropped, and the next line says how many.
package final class QueuedLog: LogSink {
    private struct Backlog {
        var text = ""
        var dropped = 0
        /// Signalled when `text` has been written.
        var waiters: [DispatchSemaphore] = []

        var isEmpty: Bool { text.isEmpty && waiters.isEmpty }
    }

    private let format: StandardErrorLog
    private let limit: Int
    private let backlog = Mutex(Backlog())
    private let work = DispatchSemaphore(value: 0)

    /// Starts the thread, which runs until the process ends.
    ///
    /// - Parameter output: may block.
    package init(
        _ format: StandardErrorLog, limit: Int = 1 << 20,
        output: @escaping @Sendable (String) -> Void = { PosixProcess.write($0, to: .error) }
    ) throws(PosixThread.Refused) {
        (self.format, self.limit) = (format, limit)
        try PosixThread(name: "log") { [self] in
            while true {
                work.wait()
                let (text, waiters) = backlog.withLock {
                    (exchange(&$0.text, with: ""), exchange(&$0.waiters, with: []))
                }
                output(text)
                for waiter in waiters { waiter.signal() }
            }
        }.detach()
    }

    package var minimum: LogLevel { format.minimum }
    package var isWatched: Bool { format.isWatched }

    package func write(_ level: LogLevel, _ line: String) { add(format.text(level, line)) }

    package func showProgress(_ line: String) {
        if isWatched { add(format.progressText(line)) }
    }

    /// Returns when the lines so far are written, or after a second. Not for an event loop.
    package func flush() {
        let written = DispatchSemaphore(value: 0)
        change { $0.waiters.append(written) }
        _ = written.wait(timeout: .now() + 1)
    }

    private func add(_ text: String) {
        change { backlog in
            guard backlog.text.utf8.count < limit else {
                backlog.dropped += 1
                return
            }
            if case let count = exchange(&backlog.dropped, with: 0), count > 0 {
                backlog.text += format.text(
                    .warn, "\(count) log lines were dropped, because standard error was not read")
            }
            backlog.text += text
        }
    }

    private func change(_ body: (inout Backlog) -> Void) {
        let wasEmpty = backlog.withLock { backlog in
            defer { body(&backlog) }
            return backlog.isEmpty
        }
        if wasEmpty { work.signal() }
    }
}

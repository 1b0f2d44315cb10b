package import ApusNetworking
package import ApusPrimitives
internal import Synchronization

/// The audit events of one process. Callable from any thread, and never blocks. It has a timer only after a refusal.
package final class AuditTrail: Sendable {
    /// Takes the line of an event. It must not block.
    package typealias Reader = @Sendable (Bytes) -> Void

    /// How long refusals are gathered.
    private static let periodMilliseconds: Int64 = 60_000
    private static let gatheredChangeLimit = 10

    private struct State {
        var lastSequence: Int64 = 0
        var refusals = RefusalTally()
        var reader: Reader?
    }

    private let node: Int32?
    private let clock: any Clock
    private let loop: any EventLoop
    private let log: any LogSink
    private let state = Mutex(State())

    /// - Parameter node: nil for a gateway.
    package init(node: Int32?, clock: any Clock, loop: any EventLoop, log: any LogSink) {
        self.node = node
        self.clock = clock
        self.loop = loop
        self.log = log
    }

    /// Later events also go to `reader`.
    package func forward(to reader: Reader?) { state.withLock { $0.reader = reader } }

    /// Gives the reader an event that another process has in its log.
    package func passOn(_ event: AuditEvent) { state.withLock { $0.reader }?(event.line) }

    /// Anybody can make a request fail, so failures are gathered.
    package func record(_ event: AuditEvent) {
        if event.outcome == .failure { gather(event) } else { write(event) }
    }

    /// Gives the event its time and number, and writes it to the log before it returns.
    package func write(_ event: AuditEvent) {
        let (parts, time) = (event.parts, clock.wall())
        let (first, reader) = state.withLock { state in
            defer { state.lastSequence += Int64(parts.count) }
            return (state.lastSequence + 1, state.reader)
        }
        for (index, var part) in parts.enumerated() {
            part.time = time
            part.node = node
            part.sequence = first + Int64(index)
            let line = part.line
            log(.info, "audit \(line.text ?? "")")
            reader?(line)
        }
    }

    /// For an event of which a client can cause any number, such as a denied request or a failed login.
    package func gather(_ event: AuditEvent) {
        var refusal = event
        refusal.changes = Array(event.changes.prefix(Self.gatheredChangeLimit))
        refusal.omittedCount += event.changes.count - refusal.changes.count
        let (beginsPeriod, isNew) = state.withLock {
            ($0.refusals.isEmpty, $0.refusals.add(refusal))
        }
        if isNew { write(refusal) }
        guard beginsPeriod else { return }
        loop.execute { [weak self, loop] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.periodMilliseconds)) {
                [weak self] in
                self?.endPeriod()
            }
        }
    }

    /// Writes the counts of the refusals so far. Call it before the process stops.
    package func endPeriod() {
        let refusals = state.withLock { exchange(&$0.refusals, with: RefusalTally()) }
        for event in refusals.summary { write(event) }
    }
}

/// What the run of a connector tells its caller, and what it may know of the connector.
package struct ConnectorHooks: Sendable {
    package var warn: @Sendable (String) -> Void
    package var inform: @Sendable (String) -> Void = { _ in }
    /// Is called after each rebalance, with whether this instance has anything to do.
    package var didAssign: @Sendable (_ hasWork: Bool) -> Void = { _ in }
    /// Gets how many records each commit has completed.
    package var didCommit: @Sendable (_ records: Int) -> Void = { _ in }
    /// Gets true when commits keep failing, and false when one succeeds again.
    package var didStall: @Sendable (Bool) -> Void = { _ in }
    /// Is called if a sink's next flush may be its last, so that it holds nothing back.
    package var willFlushLast: @Sendable () -> Void = {}
    /// Whether a sink's target always has an offset for a partition that the sink has written.
    package var targetKeepsOffsets = false
    /// Whether a sink begins at the end of a partition that it has never read.
    package var startsAtEnd = false

    package init(warn: @escaping @Sendable (String) -> Void) { self.warn = warn }
}

/// Tells the hooks about commits. A feed repeats failed ones for as long as an outage lasts, and throws nothing.
struct CommitWatch {
    /// A rebalance can make this many fail.
    private static let usualFailures = 2

    private let hooks: ConnectorHooks
    private var attempts = 0

    init(_ hooks: ConnectorHooks) { self.hooks = hooks }

    mutating func willCommit() {
        if attempts == Self.usualFailures { hooks.didStall(true) }
        attempts += 1
    }

    mutating func didCommit(records: Int) {
        if exchange(&attempts, with: 0) > Self.usualFailures { hooks.didStall(false) }
        hooks.didCommit(records)
    }
}

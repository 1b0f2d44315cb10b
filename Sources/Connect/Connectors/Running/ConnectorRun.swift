internal import ApusCatalogs
package import ApusConnectData
package import ApusEvents
package import ApusPrimitives

/// One connector on one instance, through all its attempts. Callable from any task.
///
/// States: those of `ConnectorStatus`. An outage makes it *retrying*, until an attempt has reached the outside or has
/// committed. Any other error makes it *failed*, and there is no further attempt. It also shows as *retrying* while one of
/// its `ConnectorWaits` is overdue.
package final class ConnectorRun: Sendable {
    package typealias Report = @Sendable (LogLevel, String) -> Void

    private static let mostWarnings = 5
    private static let mostMessageBytes = 2000

    let log: EventLog
    let host: ConnectHost
    private let report: Report
    private let state: Watched<ConnectorStatus>
    /// Those of the attempt that is under way.
    private let waits = Watched<ConnectorWaits?>(nil)
    private let redaction = Watched(Redaction())
    /// A sink's latest bad records. After an outage it reads them again, and they must not be set aside again.
    let setAside = Watched<Set<AttemptContext.RecordID>>([])
    /// Whether a source has had a committed position. A reset ends the run, so within one only an accident removes it.
    let hasHadPosition = Watched(false)
    private let hasGivenNotices = Watched(false)

    /// - Parameter report: gets sentences that name the connector, without its secrets.
    package init(
        _ name: String, generation: Int = 0, on log: EventLog, host: ConnectHost,
        report: @escaping Report
    ) {
        self.log = log
        self.host = host
        self.report = report
        state = Watched(ConnectorStatus(name: name, generation: generation))
    }

    package var status: ConnectorStatus {
        var status = state.value
        if let stall {
            status.state = .retrying
            status.trace = stall
        }
        return status
    }

    private var stall: String? { waits.value?.stall.map(shown) }

    /// Makes attempts until the connector ends or fails. Throws its failure, or `CancellationError`.
    package func run(_ settings: ConnectSettings, until stop: StopPoint = .cancelled) async throws {
        try await host.runtime.keepTrying { await attempt(until: stop) { settings } }
        try Task.checkCancellation()
        guard status.state == .failed else { return }
        throw ConnectError(
            .failure, "the connector \(status.name) has failed: \(status.trace ?? "")")
    }

    /// Returns whether to try again.
    func attempt(until stop: StopPoint, _ settings: () async throws -> ConnectSettings) async
        -> Bool
    {
        do {
            let given = try await settings()
            let plan = try ConnectorPlan.valid(given, host: host)
            redaction.update { [own = plan.redaction] in $0 = own }
            if !hasGivenNotices.update({ exchange(&$0, with: true) }) {
                plan.notices.forEach(inform)
            }
            try await watchingWaits {
                if plan.isSource {
                    try await PlannedSource.run(given, plan, self)
                } else {
                    try await PlannedSink.run(given, self, until: stop)
                }
            }
            return false
        } catch {
            if Task.isCancelled { return false }
            let isOutage = Self.isOutage(error)
            enter(isOutage ? .retrying : .failed, trace: shown(Self.explanation(of: error)))
            return isOutage
        }
    }

    /// Shows the stalls of `body` in the status, and logs when they begin and end.
    private func watchingWaits(_ body: () async throws -> Void) async throws {
        let own = ConnectorWaits(host.runtime)
        waits.update { $0 = own }
        let logging = host.runtime.task { [self] () -> Void in
            var last: String?
            while true {
                try await host.runtime.sleep(milliseconds: 1000)
                let now = stall
                if exchange(&last, with: now) == now { continue }
                say(
                    now == nil ? .info : .warn,
                    now.map { "keeps trying: \($0)" } ?? "has stopped waiting")
            }
        }
        defer {
            logging.cancel()
            waits.update { $0 = nil }
        }
        try await own.collect(body)
    }

    private static func isOutage(_ error: any Error) -> Bool {
        if let own = error as? ConnectError { return own.kind == .outage }
        guard let own = error as? EventLogError, !(own.cause is ConnectError) else { return false }
        // What a cluster refuses for no known reason may pass, but a store that has failed stays so.
        if own.kind == .failed { return !(own.cause is LogStoreError) }
        return [.unavailable, .fenced, .storageFull, .unknownTopic].contains(own.kind)
    }

    /// The log's own advice is for Swift programs.
    private static func explanation(of error: any Error) -> String {
        guard let own = error as? EventLogError else { return "\(error)" }
        if let (_, places) = own.overtaken {
            let names = places.prefix(10).map { "\($0.topic)-\($0.partition)" }.joined(
                separator: ", ")
            return
                "records of \(names) were deleted before the sink had read them; to go on without them, stop it and "
                + "set its offsets there to the earliest, or reset all its offsets (apus connect run --reset)"
        }
        return (own.cause as? ConnectError)?.kind == .record
            ? own.message + AttemptContext.advice : own.description
    }

    // MARK: The status

    /// - Parameter isWorking: false if the attempt has only been given its partitions, which does not end an outage.
    func noteRunning(isWorking: Bool) {
        if isWorking || state.value.state != .retrying { enter(.running) }
    }

    /// Is called after each rebalance.
    func noteAssigned(hasWork: Bool) {
        if !hasWork {
            enter(.standby)
        } else if state.value.state == .standby {
            enter(.starting)
        }
    }

    func enter(_ new: ConnectorStatus.State, trace: String? = nil) {
        let old = state.update { status in
            defer { (status.state, status.trace) = (new, trace) }
            return status
        }
        if old.state == new, old.trace == trace { return }
        switch new {
        case .failed: say(.error, "has failed: \(trace ?? "")")
        case .retrying: say(.warn, "keeps trying: \(trace ?? "")")
        case .running: say(.info, "is running")
        case .standby: say(.info, "stands by, because other instances do its work")
        case .starting: break
        }
    }

    func update(_ change: (inout ConnectorStatus) -> Void) { state.update(change) }

    func inform(_ sentence: String) { report(.info, "\(status.name): \(shown(sentence))") }

    func warn(_ sentence: String) {
        let text = shown(sentence)
        let isNew = state.update { status in
            if status.warnings.contains(text) { return false }
            status.warnings = status.warnings.suffix(Self.mostWarnings - 1) + [text]
            return true
        }
        if isNew { report(.warn, "\(status.name): \(text)") }
    }

    func redacted(_ text: String) -> String { redaction.value(text) }

    private func shown(_ text: String) -> String {
        String(decoding: redacted(text).utf8.prefix(Self.mostMessageBytes), as: UTF8.self)
    }

    private func say(_ level: LogLevel, _ predicate: String) {
        report(level, "the connector \(status.name) \(predicate)")
    }
}

extension ConnectorPlan {
    /// Throws the configuration's problems.
    package static func valid(_ settings: ConnectSettings, host: ConnectHost) throws(ConnectError)
        -> ConnectorPlan
    {
        let plan = ConnectorPlan(settings, host: host)
        try plan.requireValid()
        return plan
    }
}

internal import ApusAudit
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Tells the operator of denied requests, by a warning and by an audit event. Both are bounded.
final class DenialLog: Sendable {
    private let warnings: RateLimitedLog
    private let trail: AuditTrail?

    init(_ log: any LogSink, trail: AuditTrail?) {
        warnings = RateLimitedLog(log)
        self.trail = trail
    }

    func warn(
        of denial: Denial, _ head: RequestHead, from host: String, at now: MonotonicTime,
        advice: String
    ) {
        warnings.write(
            .warn, at: now,
            "denied: \(head.principal) from \(host) lacks \(denial), for \(head.apiKey)\(advice)")
    }

    /// - Parameter attempts: the changes that were denied; empty for a request that makes none.
    func audit(
        _ denial: Denial, _ head: RequestHead, from host: String, attempts: [AuditChange] = []
    ) {
        guard let trail else { return }
        let lacking = AuditChange(
            "\(denial.wish)", denial.resource.type.auditWord, denial.resource.name)
        let changes = attempts.isEmpty ? [lacking] : attempts
        trail.gather(AuditEvent("\(head.apiKey)", of: .init(head, at: host), .denied, changes))
    }
}

internal import ApusAudit
internal import ApusMetadata
internal import ApusWireProtocol

/// A request that says whether it leaves an audit event. Every request that is served is one, so a handler for an API that
/// `AuditTable.swift` lacks does not compile. Handlers know nothing of it.
protocol AuditedRequest: RequestMessage {
    /// If not, nothing below is used.
    static var isAdministrative: Bool { get }
    /// Whether brokers also send it to each other, which leaves no event.
    static var isSentBetweenBrokers: Bool { get }
    /// False for a dry run, or for a question that shares its API with changes.
    var isChange: Bool { get }
    /// Lists what was changed, or was not. Denied parts are neither in the request nor in the response.
    ///
    /// - Parameter image: the metadata when the request arrived.
    func list(into changes: inout AuditChanges, _ response: Response, before image: MetadataImage)
    /// Names an activity that a client keeps up, such as polling. Only its first request on a connection leaves an event.
    func activity(_ response: Response) -> String?
    /// The request itself, if it is a commit. Consumers send those too.
    var commit: OffsetCommitRequest? { get }
}

extension AuditedRequest {
    static var isSentBetweenBrokers: Bool { false }
    func activity(_: Response) -> String? { nil }
    var commit: OffsetCommitRequest? { nil }
}

/// Changes the cluster for an operator.
protocol AdministrativeRequest: AuditedRequest {}

extension AdministrativeRequest {
    static var isAdministrative: Bool { true }
    var isChange: Bool { true }
}

/// Leaves an event only if it is denied.
protocol RoutineRequest: AuditedRequest {}

extension RoutineRequest {
    static var isAdministrative: Bool { false }
    var isChange: Bool { false }
    func list(into _: inout AuditChanges, _: Response, before _: MetadataImage) {}
}

extension AuditedRequest {
    var findDenied: @Sendable (Response, MetadataImage) -> [AuditChange] {
        { denied(in: $0, before: $1) }
    }

    /// What it would have changed, had no ACL been missing.
    private func denied(in response: Response, before image: MetadataImage) -> [AuditChange] {
        var changes = AuditChanges()
        if isChange { list(into: &changes, response, before: image) }
        return changes.listed.filter { $0.error?.hasSuffix("AUTHORIZATION_FAILED") == true }.map {
            var change = $0
            change.error = nil
            return change
        }
    }
}

extension AuditChanges {
    /// - Parameter code: the response's error code for this change.
    mutating func add(_ change: @autoclosure () -> AuditChange, code: Int16) {
        add(
            change(), error: code == 0 ? nil : ErrorCode(rawValue: code)?.name ?? "\(code)",
            isUncertain: code == ErrorCode.requestTimedOut.rawValue)
    }
}

extension AuditEvent.Client {
    init(_ head: RequestHead, at address: String) {
        self.init(principal: "\(head.principal)", address: address, id: head.clientID)
    }
}

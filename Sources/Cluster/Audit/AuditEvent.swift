package import ApusPrimitives

/// What one request has changed, or that requests were refused.
package struct AuditEvent: Equatable, Sendable {
    package enum Outcome: String, CaseIterable, Sendable {
        case success
        /// Some changes were made, and others failed.
        case partial
        case failure
        /// The request timed out, so its changes may still have been made.
        case unknown
        /// An ACL was missing, or a login failed.
        case denied
    }

    /// Who has sent a request. What is not known is nil.
    package struct Client: Equatable, Sendable {
        package let principal: String?
        package let address: String?
        package let id: String?

        package static let unknown = Client(principal: nil, address: nil, id: nil)

        package init(principal: String?, address: String?, id: String?) {
            self.principal = principal?.clippedForAudit
            self.address = address?.clippedForAudit
            self.id = id?.clippedForAudit
        }
    }

    /// What stands for Kafka's name of an API in a gateway's events, and in the one that counts lost events.
    package static let (registryRequest, connectRequest, lossRequest) = (
        "SchemaRegistry", "Connect", "EventsLost"
    )

    // `AuditTrail` sets these three. Together they tell events apart.
    package var time = Timestamp(0)
    /// nil for a gateway.
    package var node: Int32?
    /// Counts from 1 after each start of the process.
    package var sequence: Int64 = 0

    /// The principal of the gateway that has reported it. A broker sets it, and vouches for nothing else in such an event.
    package var via: String?

    package var client: Client
    /// Kafka's name of the API. nil for refusals that are only counted.
    package var request: String?
    package var outcome: Outcome
    package var changes: [AuditChange]
    /// How many refusals, or lost events, this one stands for.
    package var count = 1
    /// How many changes are not listed.
    package var omittedCount = 0

    package init(
        _ request: String?, of client: Client, _ outcome: Outcome, _ changes: [AuditChange] = []
    ) {
        self.request = request
        self.client = client
        self.outcome = outcome
        self.changes = changes
    }

    package init(_ request: String, of client: Client, _ changes: AuditChanges) {
        self.init(request, of: client, changes.outcome, changes.listed)
        omittedCount = changes.omittedCount
    }

    /// An event as a gateway has reported it; nil unless a gateway can have such a one.
    package init?(line: Bytes, via gateway: String) {
        let known = [nil, Self.registryRequest, Self.connectRequest, Self.lossRequest]
        let subjects = ["subject", "registry", "connector", "path"]
        guard line.count <= 64 << 10, let event = AuditEvent(line: line), event.node == nil,
            known.contains(event.request), event.changes.count <= 1,
            event.changes.allSatisfy({ subjects.contains($0.type) && $0.topic == nil })
        else { return nil }
        self = event
        via = gateway.clippedForAudit
    }

    /// - Parameter principal: nil unless that user exists. Any other name may be a password in the wrong field.
    package static func failedLogin(
        of principal: String?, from address: String, at listener: String
    ) -> AuditEvent {
        AuditEvent(
            "Login", of: Client(principal: principal, address: address, id: nil), .denied,
            [AuditChange("log-in", "listener", listener)])
    }
}

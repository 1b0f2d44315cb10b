internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// WriteAuditEvents, version 0: audit events on their way to the audit topic. Kafka has no such request.
///
/// - Another broker's are appended here, by the topic's leader. The response comes when they are committed.
/// - A gateway's join those of this broker, with the gateway's principal. The response comes at once.
struct WriteAuditEventsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    /// Well above a batch of `AuditQueue`, and below the topic's limit.
    private static let byteLimit = 900 << 10

    private final class Spending: Sendable {
        /// By a gateway's principal.
        let bytes = Guarded(AuditAllowance(4 << 20, clientLimit: 100))
    }

    private let topic: AuditAppend
    private let spending = Spending()

    init(topic: AuditAppend) { self.topic = topic }

    private func spend(_ bytes: Int, of principal: String) -> Bool {
        let now = topic.world.clock.monotonic()
        return spending.bytes.withLock { $0.spend(bytes, of: principal, at: now) }
    }

    static func isMetered(_ request: WriteAuditEventsRequest, version _: Int16) -> Bool {
        request.gatewayTopic != nil
    }

    func handle(_ request: WriteAuditEventsRequest, _ call: Call<WriteAuditEventsResponse>) {
        @Sendable func answer(_ refusal: Refusal?) {
            call.answer(
                .with {
                    ($0.errorCode, $0.errorMessage) = (
                        refusal?.code.rawValue ?? 0, refusal?.message
                    )
                })
        }
        let lines = request.events.map(\.line)
        // A record takes some bytes of its own.
        guard (1...Self.byteLimit).contains(lines.reduce(0) { $0 + $1.count + 16 }) else {
            return answer(
                Refusal(.invalidRequest, "A request must have from one event to 900 KiB of them."))
        }
        if request.gatewayTopic == nil { return topic.append(lines, answer) }
        let events = lines.compactMap { AuditEvent(line: $0, via: "\(call.head.principal)") }
        guard events.count == lines.count else {
            return answer(Refusal(.invalidRequest, "These are not the events of a gateway."))
        }
        guard spend(events.reduce(0) { $0 + $1.line.count }, of: "\(call.head.principal)") else {
            return answer(Refusal(.throttlingQuotaExceeded, "A gateway may report 4 MiB an hour."))
        }
        for event in events { call.rules.audit?.trail.passOn(event) }
        answer(nil)
    }
}

/// Whoever may write a gateway's topic can make its changes, and so may report them. Another name than the usual ones proves nothing.
extension WriteAuditEventsRequest: GuardedRequest, RoutineRequest {
    func restrict(to access: Access) -> Verdict<WriteAuditEventsResponse> {
        guard let name = gatewayTopic else { return access.require(.clusterAction) }
        let isUsual = ["_schemas", "_apus-"].contains { name.utf8.starts(with: $0.utf8) }
        return isUsual && access.image.topic(named: name) != nil
            && access.allows(.write, .topic(name)) ? .allowed : access.require(.alter)
    }
}

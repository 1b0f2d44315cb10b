internal import ApusAccessControl
internal import ApusAudit
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives

/// What a request to the registry or to Connect's routes is in an audit event.
///
/// Every request that is not a GET counts as a change, unless it is listed here as a question, so a new route cannot be
/// forgotten. Neither a schema nor a connector's settings are shown, because they may hold secrets.
struct AuditedCall: Sendable {
    private let request: String
    private let client: AuditEvent.Client
    private let change: AuditChange
    /// A question leaves an event only if it is denied.
    private let isChange: Bool

    /// nil for a request that cannot leave an event.
    init?(_ http: HTTPRequest, to part: Arrival.Part, of caller: Caller) {
        guard part == .registry || part == .connect, !http.isReading || caller.rights != nil,
            let path = http.segments
        else { return nil }
        let principal =
            caller.rights?.principal ?? caller.client?.credential.map { Principal(user: $0.user) }
        client = .init(
            principal: "\(principal ?? .anonymous)", address: caller.address,
            id: http.fields["user-agent"])
        request = part == .registry ? AuditEvent.registryRequest : AuditEvent.connectRequest
        let found = part == .registry ? Self.ofRegistry(http, path) : Self.ofConnect(http, path)
        change = found.change
        isChange = !http.isReading && !found.isQuestion
    }

    func record(_ response: HTTPResponse, in trail: AuditTrail) {
        if response.status == .forbidden {
            return trail.gather(AuditEvent(request, of: client, .denied, [change]))
        }
        guard isChange else { return }
        let hasFailed = response.status.rawValue >= 300
        var changes = AuditChanges()
        // A gateway that gave up waiting does not know whether its record will be committed.
        changes.add(
            hasFailed ? change : completed(by: response),
            error: hasFailed ? "HTTP \(response.status.rawValue)" : nil,
            isUncertain: response.status.rawValue >= 500)
        trail.record(AuditEvent(request, of: client, changes))
    }

    /// With what only the response says.
    private func completed(by response: HTTPResponse) -> AuditChange {
        let body = try? JSONValue(response.body)
        let to: String? =
            switch change.action {
            case "register": body?["id"]?.numberText.map { "id \($0)" }
            case "set": body?[change.key == "mode" ? "mode" : "compatibility"]?.text
            default: nil
            }
        let name = change.action == "create" ? body?["name"]?.text : change.name
        return AuditChange(change.action, change.type, name, key: change.key, to: to)
    }

    private static func ofRegistry(_ http: HTTPRequest, _ whole: [String]) -> (
        change: AuditChange, isQuestion: Bool
    ) {
        let hasContext = whole.count >= 3 && whole[0] == "contexts"
        let path = Array(whole.dropFirst(hasContext ? 2 : 0))
        let name = path.dropFirst().first
        let subject = hasContext ? "\(whole[1]):\(name ?? "")" : name
        switch (http.method, path.first, path.count) {
        case ("POST", "subjects", 3): return (AuditChange("register", "subject", subject), false)
        case ("DELETE", "subjects", 2), ("DELETE", "subjects", 4):
            let action =
                http.query["permanent"]?.lowercased() == "true" ? "delete-permanently" : "delete"
            return (
                AuditChange(
                    action, "subject", subject, key: path.count == 4 ? "version \(path[3])" : nil),
                false
            )
        case ("PUT", "config", _), ("PUT", "mode", _), ("DELETE", "config", _),
            ("DELETE", "mode", _):
            let action = http.method == "PUT" ? "set" : "unset"
            return (
                AuditChange(action, subject == nil ? "registry" : "subject", subject, key: path[0]),
                false
            )
        // Looking a schema up, testing it, and the console's routes.
        case ("POST", "subjects", 2), ("POST", "compatibility", _), ("POST", "apus", _):
            return (route(of: http), true)
        default: return (route(of: http), false)
        }
    }

    private static func ofConnect(_ http: HTTPRequest, _ path: [String]) -> (
        change: AuditChange, isQuestion: Bool
    ) {
        // Plugins can only be asked to validate.
        guard path.first == "connectors", !http.isReading else {
            return (route(of: http), path.first == "connector-plugins")
        }
        guard path.count > 1 else { return (AuditChange("create", "connector", nil), false) }
        let rest = path.dropFirst(2).joined(separator: "/")
        if ["pause", "resume", "stop", "restart"].contains(rest) {
            return (AuditChange(rest, "connector", path[1]), false)
        }
        let action = http.method == "DELETE" ? "delete" : "alter"
        return (AuditChange(action, "connector", path[1], key: rest.isEmpty ? nil : rest), false)
    }

    private static func route(of http: HTTPRequest) -> AuditChange {
        AuditChange(String(http.method.prefix(16)), "path", http.path)
    }
}

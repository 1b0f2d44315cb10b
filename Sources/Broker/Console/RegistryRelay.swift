package import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Has the gateway list schemas and convert records for the page. The broker itself reads no schema.
///
/// It asks only the one address of `console.schema.registry.url`, and only for a token and the paths of `Route`.
package struct RegistryRelay: Sendable {
    /// The page's path. The gateway's has `/apus` before it.
    enum Route: String {
        case decode = "/decode"
        case encode = "/encode"
        case subjects = "/subjects"
        case schema = "/schema"
    }

    /// The most bytes of one reply.
    private static let replyLimit = 8 << 20

    let link: GatewayLink

    package init(url: String, send: @escaping GatewayLink.Send) throws(HTTPFailure) {
        link = try GatewayLink(url: url, send: send)
    }

    /// Asks with the caller's rights, and goes on in the lane.
    func ask(
        _ route: Route, _ body: Bytes, for call: ConsoleCall,
        then step: @escaping @Sendable (Result<Bytes, HTTPRefusal>) throws -> Void
    ) throws {
        var request = try link.post(
            "/apus" + route.rawValue, body, token: call.registryToken, byteLimit: Self.replyLimit)
        (request.timeoutMilliseconds, request.isRepeatable) = (10_000, true)
        link.send(request) { result in
            let reason: String
            switch result {
            case .success(let reply) where reply.isSuccess:
                return call.inLane { try step(.success(reply.body)) }
            case .success(let reply): reason = Self.reason(for: reply, hasUser: call.user != nil)
            case .failure(let failure): reason = "The schema registry cannot be asked: \(failure)."
            }
            // Never the gateway's own status: a 401 would end the session in the page.
            call.inLane { try step(.failure(HTTPRefusal(.badGateway, reason))) }
        }
    }

    private static func reason(for reply: HTTPReply, hasUser: Bool) -> String {
        let error = try? JSONValue(reply.body, limits: .guarded)
        let message = error?["message"]?.text
        // These are about what the user asked for: a version that is missing, or data that does not fit.
        if let message, [.integer(40402), .integer(42203)].contains(error?["error_code"] ?? .null) {
            return message
        }
        switch reply.status {
        case 401 where hasUser:
            return "The schema registry does not know this session. Log out, and log in again."
        case 401:
            return
                "The schema registry wants a login, and the console has no users without an authorizer."
        case 404 where error?["error_code"] != .integer(40401), 405:
            return
                "console.schema.registry.url must be the address of gatewayd's registry, in a release as new as the broker's."
        default:
            return
                "The schema registry responded with \(reply.status)\(message.map { ": \($0)" } ?? ".")"
        }
    }
}

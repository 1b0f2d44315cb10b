package import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Has the gateway decode records for the page. The broker itself reads no schema.
///
/// It asks only the one address of `console.schema.registry.url`, and only for two paths.
package struct RegistryRelay: Sendable {
    package typealias Send =
        @Sendable (HTTPCall, @escaping @Sendable (Result<HTTPReply, HTTPFailure>) -> Void) -> Void

    /// The most bytes of decoded records in one reply.
    private static let replyLimit = 8 << 20

    private let decoding: HTTPAddress
    private let tokens: HTTPAddress
    private let send: Send

    /// - Parameter send: calls its completion once, on any thread.
    package init(url: String, send: @escaping Send) throws(HTTPFailure) {
        let base = url.hasSuffix("/") ? String(url.dropLast()) : url
        decoding = try HTTPAddress(base + "/apus/decode")
        tokens = try HTTPAddress(base + "/apus/token")
        self.send = send
    }

    /// Trades a user's password for a token, so that the console need not keep the password.
    ///
    /// - Parameter completion: gets nil if the gateway has no logins, refuses, or does not respond.
    func token(
        of user: String, _ password: Secret, completion: @escaping @Sendable (Secret?) -> Void
    ) {
        let credential = Base64.encode(Array("\(user):".utf8) + password.exposed)
        var call = HTTPCall(
            "POST", tokens, fields: [("Authorization", "Basic \(credential)")], byteLimit: 16 << 10)
        // The user's login waits for this.
        (call.timeoutMilliseconds, call.isRepeatable) = (3_000, true)
        send(call) { result in
            guard let reply = try? result.get(), reply.isSuccess else { return completion(nil) }
            completion(
                (try? JSONValue(reply.body, limits: .guarded))?["token"]?.text.map { Secret($0) })
        }
    }

    /// Passes the page's records on as they are.
    func decode(_ records: Bytes, token: Secret?, for call: ConsoleCall) {
        var fields = [(name: "Content-Type", value: "application/json")]
        if let token {
            fields.append(
                ("Authorization", "Bearer \(String(decoding: token.exposed, as: UTF8.self))"))
        }
        var request = HTTPCall(
            "POST", decoding, fields: fields, body: [.bytes(records)], byteLimit: Self.replyLimit)
        (request.timeoutMilliseconds, request.isRepeatable) = (10_000, true)
        send(request) { result in
            let reason: String
            switch result {
            case .success(let reply) where reply.isSuccess:
                return call.reply(Reply(type: "application/json", body: reply.body))
            case .success(let reply): reason = Self.reason(for: reply, hasUser: call.user != nil)
            case .failure(let failure): reason = "The schema registry cannot be asked: \(failure)."
            }
            // Never the gateway's own status: a 401 would end the session in the page.
            call.reply(Reply(HTTPRefusal(.badGateway, reason)))
        }
    }

    private static func reason(for reply: HTTPReply, hasUser: Bool) -> String {
        switch reply.status {
        case 401 where hasUser:
            return "The schema registry does not know this session. Log out, and log in again."
        case 401:
            return
                "The schema registry wants a login, and the console has no users without an authorizer."
        case 404, 405:
            return "console.schema.registry.url must be the address of gatewayd's registry."
        default:
            let message = (try? JSONValue(reply.body, limits: .guarded))?["message"]?.text
            return
                "The schema registry responded with \(reply.status)\(message.map { ": \($0)" } ?? ".")"
        }
    }
}

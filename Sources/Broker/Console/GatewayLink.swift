package import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// One listener of `gatewayd`, which the console asks in the name of its users.
///
/// Each listener gives tokens of its own, because the registry and SQL may run in different processes.
package struct GatewayLink: Sendable {
    package typealias Completion = @Sendable (Result<HTTPReply, HTTPFailure>) -> Void
    package typealias Send = @Sendable (HTTPCall, @escaping Completion) -> Void

    enum Service: Sendable { case registry, sql }

    /// It calls its completion once, on any thread.
    let send: Send
    private let base: String
    private let tokens: HTTPAddress

    init(url: String, send: @escaping Send) throws(HTTPFailure) {
        base = url.hasSuffix("/") ? String(url.dropLast()) : url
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
        call.timeoutMilliseconds = 3_000
        call.isRepeatable = true
        send(call) { result in
            guard let reply = try? result.get(), reply.isSuccess else { return completion(nil) }
            completion(
                (try? JSONValue(reply.body, limits: .guarded))?["token"]?.text.map { Secret($0) })
        }
    }

    /// A request with a JSON body. Nothing of the page's request belongs in `path`.
    func post(_ path: String, _ body: Bytes, token: Secret?, byteLimit: Int) throws(HTTPFailure)
        -> HTTPCall
    {
        var fields = [(name: "Content-Type", value: "application/json")]
        if let token {
            fields.append(
                ("Authorization", "Bearer \(String(decoding: token.exposed, as: UTF8.self))"))
        }
        return HTTPCall(
            "POST", try HTTPAddress(base + path), fields: fields, body: [.bytes(body)],
            byteLimit: byteLimit)
    }
}

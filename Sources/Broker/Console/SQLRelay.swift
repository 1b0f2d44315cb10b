package import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Passes the page's SQL to the gateway, and the response back as it comes. The broker reads neither.
///
/// It holds one piece of a response at a time, so a slow page slows down its query. If the page
/// leaves, the connection to the gateway closes, which ends the query.
package struct SQLRelay: Sendable {
    /// See `HTTPClient.stream`.
    package typealias Stream =
        @Sendable (HTTPCall, @escaping HTTPClient.Receiver, @escaping GatewayLink.Completion) ->
        @Sendable () -> Void

    /// The page's path.
    enum Route: String, CaseIterable {
        case query = "/sql/query"
        case statements = "/sql/statements"
        /// Not SQL: the changes of connectors for which there is no statement.
        case connectors = "/sql/connectors"
    }

    /// Requests under way on each route. Queries can last for hours, so they have their own limit.
    static let requestLimit = 16

    /// For the client that `init` is given.
    package static var clientOptions: HTTPClient.Options {
        var options = HTTPClient.Options()
        // A statement that waits for the catalog sends nothing meanwhile.
        options.silenceMilliseconds = 120_000
        // The rest is for logins.
        options.maximumConnections = Route.allCases.count * requestLimit + 8
        return options
    }

    let link: GatewayLink
    private let stream: Stream

    package init(url: String, send: @escaping GatewayLink.Send, stream: @escaping Stream)
        throws(HTTPFailure)
    {
        link = try GatewayLink(url: url, send: send)
        self.stream = stream
    }

    /// The request for the gateway.
    func call(_ route: Route, _ body: Bytes, for session: Logins.Session?, isWritable: Bool)
        throws(HTTPRefusal) -> HTTPCall
    {
        let token = session?.tokens[.sql]
        // A gateway without logins would run the statement with rights that are not the user's.
        if session?.user != nil, token == nil {
            throw HTTPRefusal(
                .badGateway,
                "The SQL gateway did not accept your login, or was away then. Log out, and log in again. "
                    + "The gateway needs authentication.method=BASIC.")
        }
        // `/query` never writes. A gateway that is too old for the read-only path refuses it as a whole.
        let (path, writes) =
            switch route {
            case .query: ("/query", false)
            case .statements: isWritable ? ("/ksql", true) : ("/apus/read-only", false)
            case .connectors: ("/apus/connectors", true)
            }
        do {
            var call = try link.post(path, body, token: token, byteLimit: .max)
            call.fields.append(("Apus-Warnings", "true"))
            call.isRepeatable = !writes
            return call
        } catch {
            throw HTTPRefusal(.badGateway, "console.sql.url cannot be used: \(error).")
        }
    }

    /// Sends `call`, and finishes `exchange` with its response.
    ///
    /// - Parameters:
    ///   - isAdmitted: whether the user's session still holds. It is asked for each piece.
    ///   - done: called once, when the request to the gateway is over.
    func pass(
        _ call: HTTPCall, to exchange: HTTPExchange, hasUser: Bool,
        while isAdmitted: @escaping @Sendable () -> Bool, done: @escaping @Sendable () -> Void
    ) {
        let response = FlowingResponse(exchange)
        let cancel = stream(
            call,
            { piece, proceed in
                guard isAdmitted() else { return response.fail(.notLoggedIn) }
                response.write(piece, then: proceed)
            },
            { result in
                done()
                switch result {
                case .success(let reply) where reply.isSuccess: response.end()
                case .success(let reply): response.fail(Self.refusal(reply, hasUser: hasUser))
                case .failure(let failure): response.fail(Self.refusal(failure))
                }
            })
        response.whenOver(cancel)
    }

    private static func refusal(_ failure: HTTPFailure) -> HTTPRefusal {
        // The network gives this reason when the broker itself closes the connection.
        if failure.description == "the process is stopping" { return .stopping }
        return HTTPRefusal(
            .badGateway,
            "The SQL gateway does not respond: \(failure). Check that gatewayd runs at console.sql.url."
        )
    }

    /// Never with the gateway's own status: a 401 would end the session in the page.
    private static func refusal(_ reply: HTTPReply, hasUser: Bool) -> Reply {
        let isOfSQL = reply.body.array.starts(with: #"{"@type":"#.utf8)
        let reason: String
        switch reply.status {
        case 401 where hasUser:
            reason = "The SQL gateway does not know this session. Log out, and log in again."
        case 401:
            reason =
                "The SQL gateway wants a login, and the console has no users without an authorizer."
        case 404, 405:
            reason =
                "console.sql.url must be one of gatewayd's sql.listeners, in a release as new as the broker's."
        case _ where isOfSQL:
            return Reply(status: .unprocessable, type: "application/json", body: reply.body)
        default: reason = "The SQL gateway responded with \(reply.status)."
        }
        return Reply(HTTPRefusal(.badGateway, reason))
    }
}

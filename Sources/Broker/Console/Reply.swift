internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives

/// The answer to one HTTP request.
struct Reply: Sendable {
    var status = HTTPStatus.ok
    var type: String
    var body: Bytes
    /// Directives of the Content-Security-Policy that allow something. Only the page has any.
    var allowances = ""

    /// With the security headers.
    var response: HTTPResponse {
        var response = HTTPResponse(status, contentType: type, body: body)
        response.fields = [
            """
            Content-Security-Policy: default-src 'none'; base-uri 'none'; form-action 'none'; \
            frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'; \
            \(allowances)
            """,
            "X-Content-Type-Options: nosniff", "Cross-Origin-Resource-Policy: same-origin",
            "Cross-Origin-Opener-Policy: same-origin",
        ]
        return response
    }
}

extension Reply {
    static var busy: Reply { Reply(HTTPRefusal(.unavailable, "The console is busy. Try again.")) }

    init(json: JSONValue) { self.init(type: "application/json", body: json.bytes()) }

    init(_ refusal: HTTPRefusal) {
        self.init(
            status: refusal.status, type: "text/plain; charset=utf-8", body: Bytes(refusal.sentence)
        )
    }
}

extension HTTPRefusal {
    static var notLoggedIn: HTTPRefusal { HTTPRefusal(.unauthorized, "Log in first.") }
    static var stopping: HTTPRefusal { HTTPRefusal(.unavailable, "The broker is stopping.") }

    static var nothingHere: HTTPRefusal {
        HTTPRefusal(.notFound, "There is nothing here: try GET /.")
    }
}

internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives

/// Keeps out the pages of other sites that run in a user's browser.
struct SourceRules: Sendable {
    /// Nobody can register a name under these.
    private static let privateSuffixes = [".local", ".internal", ".svc"]

    private let hosts: [String]
    private let origins: [String]
    private let checksHost: Bool
    private let isLoopback: Bool

    /// - Parameter needsLogin: a browser does not send a login to another site's name, so any Host will do then.
    init(_ settings: GatewaySettings, at endpoint: Endpoint, needsLogin: Bool) {
        isLoopback = endpoint.isLoopback
        hosts = settings.allowedHosts
        origins = settings.allowedOrigins.map { $0.lowercased() }.filter {
            $0 != "*" && $0 != "null"
        }
        checksHost = !hosts.contains("*") && !needsLogin
    }

    /// Returns the origin that may read the response, if a page has sent the request.
    func check(_ request: HTTPRequest) throws(RegistryError) -> String? {
        guard !checksHost || request.hasSafeHost(allowing: hosts) || accepts(request.hostName)
        else {
            throw RegistryError(
                40301, "The gateway does not accept this host name. Add it to allowed.hosts.")
        }
        guard let origin = request.fields["origin"] else { return nil }
        guard let allowed = origins.first(where: { $0.exact == origin.exact }) else {
            throw RegistryError(
                40301, "Pages of this origin are refused. Add it to access.control.allow.origin.")
        }
        return allowed
    }

    /// A listener for the network accepts private names, such as a service's in a compose file or in
    /// Kubernetes. One on loopback does not, because a neighbor can point such a name at 127.0.0.1.
    private func accepts(_ name: String) -> Bool {
        if name.isEmpty || name.hasSuffix(".localhost") { return true }
        if isLoopback { return false }
        return !name.utf8.contains(UInt8(ascii: "."))
            || Self.privateSuffixes.contains { name.hasSuffix($0) }
    }

    /// The answer to a browser that asks whether it may send a request.
    static var preflight: HTTPResponse {
        var response = HTTPResponse(.noContent, contentType: "")
        response.fields = [
            "Access-Control-Allow-Methods: GET, POST, PUT, PATCH, DELETE",
            "Access-Control-Allow-Headers: Authorization, Content-Type, Last-Event-ID, "
                + "Confluent-Accept-Unknown-Properties",
            "Access-Control-Max-Age: 600",
        ]
        return response
    }
}

/// An `http://` or `https://` URL.
package struct HTTPAddress: Hashable, Sendable {
    package let endpoint: Endpoint
    package let isEncrypted: Bool
    /// Host and port as the URL has them.
    let authority: String
    /// Path and query.
    let target: String

    /// - Throws: a sentence without the URL, which may hold a password.
    package init(_ url: String) throws(HTTPFailure) {
        let malformed = HTTPFailure(
            "expected http[s]://host[:port][/path], in ASCII, without spaces or a user's name")
        isEncrypted = url.lowercased().hasPrefix("https://")
        let scheme = isEncrypted ? "https://" : "http://"
        guard url.lowercased().hasPrefix(scheme),
            url.utf8.allSatisfy({ (0x21...0x7e).contains($0) })
        else { throw malformed }
        let rest = url.dropFirst(scheme.count).prefix { $0 != "#" }
        var host = rest.prefix { $0 != "/" && $0 != "?" }
        let path = rest[host.endIndex...]
        authority = String(host)
        target = path.first == "/" ? String(path) : "/\(path)"

        var port: UInt16? = isEncrypted ? 443 : 80
        if host.last != "]", let colon = host.lastIndex(of: ":") {
            port = UInt16(host[colon...].dropFirst())
            host = host[..<colon]
        }
        let isIPv6 = host.first == "[" && host.last == "]"
        if isIPv6 { host = host.dropFirst().dropLast() }
        let forbidden = isIPv6 ? "@[]" : "@[]:"
        guard let port, port > 0, !host.isEmpty, !host.contains(where: { forbidden.contains($0) })
        else { throw malformed }
        endpoint = Endpoint(host: String(host), port: port)
    }
}

/// Why a document was not fetched, as a sentence for the operator.
package struct HTTPFailure: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// The response's status, if that is the reason.
    let status: Int?

    init(_ description: String, status: Int? = nil) {
        self.description = description
        self.status = status
    }

    /// False if the server has refused the request itself, so that asking again is useless.
    package var mayPass: Bool { status.map { $0 >= 500 || $0 == 408 || $0 == 429 } ?? true }
}

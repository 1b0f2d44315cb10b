package import ApusNetworking
internal import ApusPrimitives

/// An `http://` or `https://` URL.
package struct HTTPAddress: Hashable, Sendable {
    package let endpoint: Endpoint
    package let isEncrypted: Bool
    /// Host and port as the URL has them.
    package let authority: String
    /// Path and query.
    package let target: String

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

    /// Percent-encodes all but letters, digits and `-._~` (RFC 3986), for a part of a path or a query.
    package static func escaped(_ text: String, keepingSlashes: Bool = false) -> String {
        PercentEncoding.encoded(text, keeping: keepingSlashes ? "-._~/" : "-._~")
    }

    /// Undoes percent-encoding. nil if an escape is incomplete, or the result is not UTF-8.
    package static func unescaped(_ text: some StringProtocol) -> String? {
        PercentEncoding.decoded(text.utf8).flatMap { String(validating: $0, as: UTF8.self) }
    }
}

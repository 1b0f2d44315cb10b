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
        let digits = Array("0123456789ABCDEF".utf8)
        var escaped: [UInt8] = []
        for byte in text.utf8 {
            switch byte {
            case 0x30...0x39, 0x41...0x5a, 0x61...0x7a, 0x2d, 0x2e, 0x5f, 0x7e: escaped.append(byte)
            case 0x2f where keepingSlashes: escaped.append(byte)
            default: escaped += [0x25, digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: escaped, as: UTF8.self)
    }

    /// Undoes percent-encoding. nil if an escape is incomplete, or the result is not UTF-8.
    package static func unescaped(_ text: some StringProtocol) -> String? {
        PercentEncoding.decoded(text.utf8).flatMap { String(validating: $0, as: UTF8.self) }
    }
}

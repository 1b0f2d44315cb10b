internal import ApusNetworking
internal import ApusPrimitives

/// The proxy that `HTTPS_PROXY` names, with the exceptions of `NO_PROXY`. Only `https` goes through it, in a tunnel
/// (CONNECT), so it sees neither requests nor responses.
package struct HTTPProxy: Sendable, Unprintable {
    let endpoint: Endpoint
    /// The value of Proxy-Authorization.
    private let authorization: String?
    /// In lower case.
    private let exceptions: [String]

    /// nil if no proxy is set. As in curl, the names in lower case come first.
    ///
    /// - Throws: a sentence without the URL.
    package init?(variables: [String: String]) throws(HTTPFailure) {
        func value(_ name: String) -> String? {
            [name.lowercased(), name].compactMap { variables[$0] }.first { !$0.isEmpty }
        }
        guard let url = value("HTTPS_PROXY") else { return nil }
        let malformed = HTTPFailure("HTTPS_PROXY: expected http://[user:password@]host[:port]")
        var rest = url.lowercased().hasPrefix("http://") ? url.dropFirst(7) : url[...]
        if rest.last == "/" { rest.removeLast() }
        if rest.contains("/") { throw malformed }
        if let at = rest.lastIndex(of: "@") {
            guard let login = HTTPAddress.unescaped(rest[..<at]) else { throw malformed }
            authorization =
                "Basic " + Base64.encode(Array((login.contains(":") ? login : login + ":").utf8))
            rest = rest[at...].dropFirst()
        } else {
            authorization = nil
        }
        guard let address = try? HTTPAddress("http://\(rest)") else { throw malformed }
        endpoint = address.endpoint
        let list = (value("NO_PROXY") ?? "").lowercased()
        exceptions = list.split { $0 == "," || $0.isWhitespace }.map { String($0) }
    }

    /// An exception is `*`, a host or a domain above it (with a port or without), or a range such as `10.0.0.0/8`.
    func carries(_ address: HTTPAddress) -> Bool {
        let host = address.endpoint.host.lowercased()
        let withPort = address.endpoint.description.lowercased()
        let isException = exceptions.contains { entry in
            if entry == "*" || entry == "[\(host)]" { return true }
            if entry.contains("/") { return Self.range(entry, contains: host) }
            let domain = String(entry.drop { $0 == "*" || $0 == "." })
            return [host, withPort].contains { $0 == domain || $0.hasSuffix("." + domain) }
        }
        return address.isEncrypted && !isException
    }

    /// The request for a tunnel.
    func request(to server: Endpoint) -> String {
        let login = authorization.map { "Proxy-Authorization: \($0)\r\n" } ?? ""
        return "CONNECT \(server) HTTP/1.1\r\nHost: \(server)\r\nUser-Agent: apus\r\n\(login)\r\n"
    }

    private static func range(_ range: String, contains host: String) -> Bool {
        func number(_ text: Substring) -> UInt64? {
            let parts = text.split(separator: ".").map { UInt8($0) }
            let bytes = parts.compactMap { $0 }
            guard parts.count == 4, bytes.count == 4 else { return nil }
            return bytes.reduce(0) { $0 << 8 | UInt64($1) }
        }
        let halves = range.split(separator: "/")
        guard halves.count == 2, let base = number(halves[0]), let bits = UInt64(halves[1]),
            bits <= 32, let address = number(host[...])
        else { return false }
        return (base ^ address) >> (32 - bits) == 0
    }
}

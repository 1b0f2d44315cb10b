package import ApusNetworking

/// The addresses a client begins with: `HOST:PORT[,HOST:PORT]…`. Any one that answers is enough; the
/// cluster then tells where its brokers are.
package struct BootstrapServers: Sendable, Equatable {
    package static let defaultPort: UInt16 = 9092

    /// At least one, in the order given.
    package let endpoints: [Endpoint]

    /// A broker on this machine.
    package static let local = BootstrapServers(
        only: Endpoint(host: "127.0.0.1", port: defaultPort))

    private init(only endpoint: Endpoint) { endpoints = [endpoint] }

    /// As `init?(_:)` reads them.
    package var description: String { endpoints.map(\.description).joined(separator: ",") }

    /// Whether every address of `other` is one of these.
    package func includes(_ other: BootstrapServers) -> Bool {
        other.endpoints.allSatisfy(endpoints.contains)
    }

    /// nil where the text is not a list of addresses. The port may be left out; IPv6 addresses stand
    /// in brackets. As in Kafka, blanks around an address and a `NAME://` before it are ignored, and
    /// so is a comma at the end.
    package init?(_ text: String) {
        var entries = text.split(separator: ",", omittingEmptySubsequences: false)
        if entries.count > 1, entries.last?.allSatisfy(\.isWhitespace) == true {
            entries.removeLast()
        }
        var endpoints: [Endpoint] = []
        for entry in entries {
            guard let endpoint = Self.endpoint(Self.address(in: entry)) else { return nil }
            endpoints.append(endpoint)
        }
        self.endpoints = endpoints
    }

    private static func address(in entry: Substring) -> Substring {
        var text = entry.drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        let rest = text.drop { $0.isLetter || $0.isNumber || "-%._".contains($0) }
        return rest.hasPrefix("://") ? rest.dropFirst(3) : text
    }

    private static func endpoint(_ text: Substring) -> Endpoint? {
        if text.hasPrefix("[") {
            guard let end = text.firstIndex(of: "]"), end > text.index(after: text.startIndex)
            else { return nil }
            return endpoint(
                host: text[text.index(after: text.startIndex)..<end],
                rest: text[text.index(after: end)...])
        }
        let end = text.firstIndex(of: ":") ?? text.endIndex
        return endpoint(host: text[..<end], rest: text[end...])
    }

    /// - Parameter rest: a colon and the port, or nothing.
    private static func endpoint(host: Substring, rest: Substring) -> Endpoint? {
        guard !host.isEmpty, !host.contains(where: { $0 == "/" || $0 == " " }) else { return nil }
        if rest.isEmpty { return Endpoint(host: String(host), port: defaultPort) }
        guard rest.hasPrefix(":"), let port = UInt16(rest.dropFirst()), port > 0 else { return nil }
        return Endpoint(host: String(host), port: port)
    }
}

package import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// A connector's name, and the names that it has in the log.
package struct ConnectorName: Sendable {
    private static let plainLimit = 120

    package let text: String

    package init(_ text: String) throws(ConnectError) {
        guard (1...255).contains(text.utf8.count), !text.unicodeScalars.contains(where: \.isObeyed)
        else {
            throw ConnectError(
                .settings, "a connector's name has 1 to 255 bytes, and no control characters")
        }
        // No URL could name it.
        guard text != ".", text != ".." else {
            throw ConnectError(.settings, "a connector cannot be named \(text)")
        }
        self.text = text
    }

    /// The group of a sink, as in Kafka Connect.
    package var sinkGroup: String { "connect-" + plain }

    /// The group of a source, with which the name of its position's topic begins.
    package func sourceGroup(_ host: ConnectHost) -> String { "\(host.catalog)-\(plain)" }

    /// The name, if a topic could have it. Otherwise what fits, and two checksums.
    private var plain: String {
        func isLegal(_ byte: UInt8) -> Bool {
            EventLogError(checking: "a\(Unicode.Scalar(byte))") == nil
        }
        if text.utf8.count <= Self.plainLimit, text.utf8.allSatisfy(isLegal) { return text }
        let start = text.utf8.prefix(100).map { isLegal($0) ? $0 : UInt8(ascii: "_") }
        let sums = [Bytes(text).murmur2, CRC32C.checksum(Bytes(text))].map { String($0, radix: 16) }
        return String(decoding: start, as: UTF8.self) + "-" + sums.joined()
    }
}

/// What a peer speaks that does not speak Kafka's protocol, by the first four bytes it sends.
///
/// Read as a frame's length they are beyond any usual limit, and a frame of 1,195,725,856 bytes
/// ("GET ") tells the operator nothing.
enum ForeignProtocol: CustomStringConvertible {
    case http
    case tls

    private static let httpMethods = [
        "GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "CONN", "TRAC", "PATC", "PRI ",
    ]

    /// - Parameter head: the four bytes as a big-endian number.
    init?(head: UInt32) {
        let bytes = (0..<4).map { UInt8(truncatingIfNeeded: head >> (24 - 8 * UInt32($0))) }
        if bytes[0] == 22, bytes[1] == 3 {
            // A record of TLS that carries a handshake; 3 is the major version of all of them.
            self = .tls
        } else if Self.httpMethods.contains(String(decoding: bytes, as: UTF8.self)) {
            self = .http
        } else {
            return nil
        }
    }

    var description: String {
        switch self {
        case .http:
            "it sent an HTTP request, and this port speaks Kafka's protocol"
                + " (for metrics see metrics.listener)"
        case .tls:
            "it began a TLS handshake, but this port does not use TLS: set "
                + "security.protocol=PLAINTEXT in the client"
        }
    }
}

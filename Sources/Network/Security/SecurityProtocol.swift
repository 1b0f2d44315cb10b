/// How clients of a listener are to speak. The raw values are Kafka's.
package enum SecurityProtocol: Int16, Sendable, CaseIterable {
    case plaintext = 0
    case ssl, saslPlaintext, saslSSL

    package var name: String {
        switch self {
        case .plaintext: "PLAINTEXT"
        case .ssl: "SSL"
        case .saslPlaintext: "SASL_PLAINTEXT"
        case .saslSSL: "SASL_SSL"
        }
    }

    package init?(name: String) {
        guard let known = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = known
    }

    package var isEncrypted: Bool { self == .ssl || self == .saslSSL }
    package var asksForLogin: Bool { self == .saslPlaintext || self == .saslSSL }
}

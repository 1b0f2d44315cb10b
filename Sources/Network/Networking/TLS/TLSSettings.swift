package import ApusPrimitives

/// How one side of a TLS connection presents itself, and what it expects of the other (`ssl.*`).
package struct TLSSettings: Equatable, Sendable, Unprintable {
    /// Certificates and private keys as their files have them: PEM, PKCS#12 or JKS.
    package struct Store: Equatable, Sendable, Unprintable {
        package var content: Bytes
        package var password: String?
        /// For private keys. `password` is tried after it.
        package var keyPassword: String?

        package init(content: Bytes, password: String? = nil, keyPassword: String? = nil) {
            self.content = content
            self.password = password
            self.keyPassword = keyPassword
        }
    }

    package enum ClientCertificate: Int32, Sendable { case none, requested, required }
    package enum Version: Int32, Sendable, Comparable {
        case tls12 = 0x0303
        case tls13 = 0x0304

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    package var isServer: Bool
    /// nil: it shows no certificate.
    package var identity: Store?
    /// PEM; nil where it lies in `identity`.
    package var privateKey: Bytes?
    /// Whom to believe; nil for those that the system does.
    package var trusted: Store?
    /// What a server asks of its clients.
    package var clientCertificate = ClientCertificate.none
    package var versions = Version.tls12...Version.tls13
    /// By OpenSSL's names, separated by colons; nil for its own choice.
    package var ciphers: String?
    package var suites: String?
    /// Whether a client wants the server's name in its certificate.
    package var checksHost = true

    package init(isServer: Bool) { self.isServer = isServer }

    var verifiesPeer: Bool { !isServer || clientCertificate != .none }
}

/// Holds keys or passwords, so printing or dumping it shows nothing.
package protocol Unprintable: CustomStringConvertible, CustomReflectable {}

extension Unprintable {
    package var description: String { "[hidden]" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}

/// Why there is no TLS, as a sentence for the operator.
package struct TLSUnavailable: Error, Sendable, CustomStringConvertible {
    package let description: String
    package init(_ description: String) { self.description = description }
}

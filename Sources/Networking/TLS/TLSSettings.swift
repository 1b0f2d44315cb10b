package import ApusPrimitives

/// How one side of a TLS connection presents itself, and what it expects of the other (`ssl.*`).
package struct TLSSettings: Sendable, Unprintable {
    /// Certificates and private keys as their files have them: PEM, or a PKCS#12 store.
    package struct Store: Sendable, Unprintable {
        package var content: Bytes
        package var password: String?

        package init(content: Bytes, password: String? = nil) {
            self.content = content
            self.password = password
        }

        /// A PKCS#12 store is a sequence of ASN.1, PEM is text.
        var isPKCS12: Bool { content.count > 0 && content[0] == 0x30 }

        /// Java's own form, which nothing but Java reads: it begins so.
        package var isJavaKeyStore: Bool {
            content.count >= 4 && content.load(at: 0, as: UInt32.self) == 0xfeed_feed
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

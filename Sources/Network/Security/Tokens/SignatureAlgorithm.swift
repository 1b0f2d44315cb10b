/// A way to sign tokens (RFC 7518).
///
/// `none` and HMAC are left out on purpose: with either, whoever knows the public key could sign.
struct SignatureAlgorithm {
    enum Curve: String {
        case p256 = "P-256"
        case p384 = "P-384"

        /// The length of a coordinate, and of each half of a signature.
        var byteCount: Int { self == .p256 ? 32 : 48 }
    }

    let name: String
    /// nil for RSA.
    var curve: Curve?

    private static let all: [Self] =
        ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"].map { Self(name: $0) }
        + [Self(name: "ES256", curve: .p256), Self(name: "ES384", curve: .p384)]

    static func named(_ name: String) -> Self? { all.first { $0.name == name } }
    static var names: String { all.map(\.name).joined(separator: ", ") }

    /// The hash function, by OpenSSL's name.
    var digest: String { "SHA\(name.suffix(3))" }
    var isPSS: Bool { name.hasPrefix("PS") }
}

internal import ApusJSONText
package import ApusPrimitives

/// The public keys that an issuer signs tokens with (JWKS, RFC 7517).
package struct SigningKeys: Sendable {
    private struct Key {
        let id: String?
        /// nil: any that fits the type of the key.
        let algorithm: String?
        let publicKey: PublicKey
    }

    /// The longest document that is read.
    package static let byteLimit = 1 << 20
    private static let keyLimit = 256
    /// How many keys are tried for one token. It bounds the work that a forged token causes.
    private static let attemptLimit = 4

    private let keys: [Key]

    /// No keys: every token is refused.
    package init() { keys = [] }

    /// Reads a JWKS document. Skips keys that are for encryption, too weak, or of another type.
    ///
    /// - Throws: if OpenSSL is missing, the document is malformed, or no key is left.
    package init(jwks document: Bytes) throws(LoginRefused) {
        guard document.count <= Self.byteLimit else {
            throw LoginRefused(
                "the JWKS has \(document.count) bytes, the limit is \(Self.byteLimit)")
        }
        let json: JSONValue
        do { json = try JSONValue(document, limits: .forgiving) } catch {
            throw LoginRefused(
                TypedText(document) == nil
                    ? "the JWKS has another encoding; save it as UTF-8" : "the JWKS is \(error)")
        }
        guard let entries = json["keys"]?.elements, entries.count <= Self.keyLimit else {
            throw LoginRefused("a JWKS must have a list \"keys\" of at most \(Self.keyLimit) keys")
        }
        try PublicKey.loadOpenSSL()
        keys = entries.compactMap { entry in
            guard entry["use"]?.text ?? "sig" == "sig",
                entry["key_ops"]?.elements?.contains(.string("verify")) ?? true,
                let key = PublicKey(jwk: entry)
            else { return nil }
            return Key(id: entry["kid"]?.text, algorithm: entry["alg"]?.text, publicKey: key)
        }
        if keys.isEmpty {
            throw LoginRefused(
                "the JWKS has no signing key: expected RSA of 2048 to 8192 bits, P-256 or P-384")
        }
    }

    package var count: Int { keys.count }

    func verify(
        _ signature: [UInt8], of message: [UInt8], _ algorithm: SignatureAlgorithm, keyID: String?
    ) throws(TokenRefused) {
        let candidates = keys.filter { key in
            if let keyID, key.id?.exact != keyID.exact { return false }
            if let only = key.algorithm, only != algorithm.name { return false }
            return key.publicKey.curve == algorithm.curve
        }
        if candidates.isEmpty {
            throw TokenRefused(
                "the JWKS has no key \(quoted(keyID ?? "")) for \(algorithm.name)",
                isKeyUnknown: true)
        }
        for key in candidates.prefix(Self.attemptLimit)
        where key.publicKey.verifies(signature, of: message, algorithm) { return }
        throw TokenRefused("the token's signature is wrong")
    }
}

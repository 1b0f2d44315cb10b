internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSecurity

/// What an Authorization field offers. Only a broker can say whether it is right.
struct Credential: Sendable {
    /// A salted hash of the whole field. Tables are keyed by this, so that looking up takes no secret.
    struct Key: Hashable, Sendable {
        private let digest: [UInt8]

        init(_ field: String, salt: Secret) {
            digest = SHA2.sha256.digest(salt.exposed + field.utf8)
        }
    }

    let key: Key
    /// The whole field, which SQL passes on to Kafka Connect's routes.
    let field: Secret
    let user: String
    /// One for each mechanism, in the order in which they are tried.
    let logins: [ClientCredentials]
    /// When a token says that it expires. Nil for a password.
    let expiry: Timestamp?

    /// - Parameters:
    ///   - mechanism: what a password becomes; several with commas between them.
    ///   - subjectClaim: where a token names its user.
    init(_ field: String, key: Key, mechanism: String, subjectClaim: String) throws(RegistryError) {
        self.key = key
        self.field = Secret(field)
        let words = field.utf8.split(separator: 0x20).map { String(Substring($0)) }
        switch words.count == 2 ? words[0].lowercased() : "" {
        case "basic":
            let parts = Base64.decode(words[1])?.split(
                separator: UInt8(ascii: ":"), maxSplits: 1, omittingEmptySubsequences: false)
            // PLAIN separates its parts by NUL.
            guard let parts, parts.count == 2, !parts.contains(where: { $0.contains(0) }),
                let name = String(validating: parts[0], as: UTF8.self),
                let logins = try? ConfigurationText.list(mechanism).map({
                    try ClientCredentials(
                        mechanism: $0, user: name, password: Secret(Array(parts[1])))
                })
            else { throw .notLoggedIn("Basic needs USER:PASSWORD in Base64.") }
            (user, self.logins, expiry) = (name, logins, nil)
        case "bearer":
            let parts = words[1].utf8.split(separator: UInt8(ascii: "."))
            let text = parts.count >= 2 ? Base64.decodeURL(parts[1]) : nil
            let claims = text.flatMap { try? JSONValue(Bytes($0), limits: .guarded) }
            guard let name = claims?[subjectClaim]?.text, let end = claims?["exp"]?.double else {
                throw .notLoggedIn(
                    "The token is not a JWT with the claims exp and \(subjectClaim).")
            }
            let token = Secret(words[1])
            (user, logins) = (name, [ClientCredentials(token: { token })])
            expiry = Timestamp(Int64(min(max(end, 0), 1e11) * 1000))
        default: throw .notLoggedIn("Authorization must be Basic or Bearer.")
        }
    }
}

extension RegistryError {
    static func notLoggedIn(_ reason: String) -> Self { Self(40101, reason) }
}

/// The client's first message of OAUTHBEARER (RFC 7628, 3.1), with extensions (KIP-342).
///
///     n,[a=name],^Aauth=Bearer token^A[key=value^A]...^A
struct BearerMessage {
    static let mechanism = "OAUTHBEARER"
    static let separator: UInt8 = 1
    private static let extensionLimit = 64

    let token: Secret
    let extensions: [String: Secret]
    /// The user that the client wants to act as, if it names one.
    private(set) var authorizationID: String?

    init(token: Secret, extensions: [String: Secret]) throws(LoginRefused) {
        guard !token.exposed.isEmpty, token.exposed.allSatisfy({ (0x21...0x7e).contains($0) })
        else { throw LoginRefused("a token must be printable ASCII without spaces or line breaks") }
        guard extensions.allSatisfy({ Self.isExtension($0.key, $0.value) }) else {
            throw LoginRefused(
                "an extension needs a name of letters other than 'auth', and a value in ASCII")
        }
        self.token = token
        self.extensions = extensions
    }

    init(reading message: [UInt8]) throws(LoginRefused) {
        let malformed = LoginRefused("the first message of \(Self.mechanism) is malformed")
        // The header, the token, the extensions, and two empty parts at the end.
        let parts = message.split(
            separator: Self.separator, maxSplits: Self.extensionLimit + 3,
            omittingEmptySubsequences: false)
        guard parts.count >= 4, parts.suffix(2).allSatisfy(\.isEmpty) else { throw malformed }
        var pairs: [String: Secret] = [:]
        for pair in parts.dropFirst().dropLast(2) {
            guard let equals = pair.firstIndex(of: UInt8(ascii: "=")) else { throw malformed }
            let key = String(decoding: pair[..<equals], as: UTF8.self)
            guard pairs[key] == nil else { throw malformed }
            pairs[key] = Secret(Array(pair[(equals + 1)...]))
        }
        let scheme = "bearer "
        guard let auth = pairs.removeValue(forKey: "auth")?.exposed,
            String(decoding: auth.prefix(scheme.count), as: UTF8.self).lowercased() == scheme
        else { throw malformed }
        let token = auth.dropFirst(scheme.count).drop { $0 == UInt8(ascii: " ") }
        try self.init(token: Secret(Array(token)), extensions: pairs)

        let header = String(decoding: parts[0], as: UTF8.self)
        if header == "n,," { return }
        guard header.hasPrefix("n,a="), header.hasSuffix(","),
            let name = SASLName.unescaped(header.dropFirst(4).dropLast())
        else { throw malformed }
        authorizationID = name
    }

    var encoded: Secret {
        var parts = [Array("n,,".utf8), Array("auth=Bearer ".utf8) + token.exposed]
        for (key, value) in extensions.sorted(by: { $0.key < $1.key }) {
            parts.append(Array("\(key)=".utf8) + value.exposed)
        }
        parts += [[], []]
        return Secret(Array(parts.joined(separator: [Self.separator])))
    }

    private static func isExtension(_ key: String, _ value: Secret) -> Bool {
        guard key != "auth", !key.isEmpty, key.allSatisfy({ $0.isASCII && $0.isLetter }) else {
            return false
        }
        return value.exposed.allSatisfy { (0x20...0x7e).contains($0) || "\t\r\n".utf8.contains($0) }
    }
}

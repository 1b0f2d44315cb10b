internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// Targets that read what decides who may connect: logins, tokens, keys and their settings.
///
/// Each demands that its examples are accepted. A target that refuses everything tests nothing.
enum SecurityTargets {
    static let all: [FuzzTarget] = [TamperedLogin.target, tokens, keys, jaas, stores, responses]

    /// - Parameter accepts: reads one input, and returns whether it was taken.
    static func target(
        _ name: String, about: String, examples: @escaping @Sendable () -> [Bytes],
        accepts: @escaping @Sendable (Bytes) throws(FuzzTarget.Broken) -> Bool
    ) -> FuzzTarget {
        FuzzTarget(
            name: "security/\(name)", about: about, examples: examples,
            run: { bytes throws(FuzzTarget.Broken) in
                if try accepts(bytes) { return }
                if examples().contains(bytes) {
                    throw FuzzTarget.Broken(description: "an example without damage is refused")
                }
            })
    }

    // MARK: Tokens

    static let signingKeys: SigningKeys =
        (try? SigningKeys(jwks: Bytes(SampleKeys.jwks))) ?? SigningKeys()
    private static let signed = [Bytes(SampleKeys.rsaToken), Bytes(SampleKeys.ecdsaToken)]

    private static func isValid(_ token: Bytes, _ keys: SigningKeys) -> Bool {
        (try? TokenRules().validate(Secret(token.array), keys: keys, now: Timestamp(0))) != nil
    }

    /// The header and the claims.
    private static func signedPart(_ token: Bytes) -> [UInt8] {
        let bytes = token.array
        return Array(bytes.prefix(bytes.lastIndex(of: UInt8(ascii: ".")) ?? 0))
    }

    private static let tokens: FuzzTarget = target(
        "tokens", about: "check signed tokens (JWT)", examples: { signed },
        accepts: { bytes throws(FuzzTarget.Broken) in
            guard isValid(bytes, signingKeys) else { return false }
            guard signed.contains(where: { signedPart($0) == signedPart(bytes) }) else {
                throw FuzzTarget.Broken(description: "a token that nobody signed is accepted")
            }
            return true
        })

    private static let keys: FuzzTarget = target(
        "keys", about: "read an issuer's keys (JWKS), and check tokens with them",
        examples: { [Bytes(SampleKeys.jwks)] },
        accepts: { bytes throws(FuzzTarget.Broken) in
            guard let found = try? SigningKeys(jwks: bytes) else { return false }
            return signed.allSatisfy { isValid($0, found) }
        })

    // MARK: Settings

    private static let jaas: FuzzTarget = target(
        "jaas", about: "read sasl.jaas.config",
        examples: {
            [
                Bytes(#"a.PlainLoginModule required username="a" password="b\"; c" user_a="d";"#),
                Bytes(#"a.BearerModule required oauth.access.token="a.b.c" extension_zone="1";"#),
            ]
        },
        accepts: { bytes throws(FuzzTarget.Broken) in
            let text = String(decoding: bytes.array, as: UTF8.self)
            return TamperedLogin.mechanisms.contains { mechanism in
                (try? ClientCredentials(mechanism: mechanism, jaasConfig: text)) != nil
            }
        })

    private static let stores: FuzzTarget = target(
        "stores", about: "load PEM and PKCS#12 as a key store and as a trust store",
        examples: {
            let store: [UInt8] = Base64.decode(SampleKeys.pkcs12) ?? []
            return [Bytes(SampleKeys.pem + "\n"), Bytes(store)]
        },
        accepts: { bytes throws(FuzzTarget.Broken) in
            let store = TLSSettings.Store(content: bytes, password: SampleKeys.password)
            var server = TLSSettings(isServer: true)
            server.identity = store
            server.trusted = TLSSettings.Store(content: Bytes(SampleKeys.pem + "\n"))
            var client = TLSSettings(isServer: false)
            client.trusted = store
            let isKeyStore = (try? TLSContext(server)) != nil
            let isTrustStore = (try? TLSContext(client)) != nil
            return isKeyStore && isTrustStore
        })

    // MARK: HTTP

    private static let bodyLimit = 32

    private static let responses: FuzzTarget = target(
        "http", about: "read HTTP responses, whole and byte by byte",
        examples: {
            let texts: [String] = [
                "HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\nhello world",
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\nhi\r\n0\r\n\r\n",
                "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\nServer: a\r\n\r\nuntil the end",
                "HTTP/1.1 404 Not Found\r\nDate: a\r\nDate: b\r\nContent-Length: 2\r\n\r\nno",
                "HTTP/1.1 206 Partial\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nA: b\r\n\r\n",
                "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n",
            ]
            return texts.map { Bytes($0) }
        },
        accepts: { bytes throws(FuzzTarget.Broken) in
            let whole = reply(to: [bytes])
            let pieces = (0..<bytes.count).map { bytes.slice($0..<$0 + 1) }
            guard whole == reply(to: pieces) else {
                throw FuzzTarget.Broken(description: "the reply depends on how the bytes arrive")
            }
            if let whole, whole.isSuccess, whole.body.count > bodyLimit {
                throw FuzzTarget.Broken(description: "a body beyond the limit is accepted")
            }
            return whole != nil
        })

    private static func reply(to pieces: [Bytes]) -> HTTPReply? {
        var parser = HTTPResponseParser(byteLimit: bodyLimit)
        do {
            for piece in pieces {
                if let complete = try parser.take(piece) { return complete }
            }
            return parser.takeClose(isOrderly: true)
        } catch {
            return nil
        }
    }
}

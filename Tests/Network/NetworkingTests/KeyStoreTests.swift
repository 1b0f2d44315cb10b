import ApusNetworking
import ApusPrimitives
import Testing

/// The stores are those of `Tests/Certificates/make-stores`.
@Suite("Key stores and trust stores as Kafka reads them") struct KeyStoreTests {
    private typealias Store = TLSSettings.Store
    private static let jksPassword = "störe-pass"

    private func store(_ name: String, _ password: String? = nil, key: String? = nil) throws
        -> Store
    {
        Store(content: try TLSPair.certificate(name), password: password, keyPassword: key)
    }

    private func text(_ name: String) throws -> String {
        try #require(try TLSPair.certificate(name).text)
    }

    private func server(_ identity: Store, key: String? = nil, suites: String? = nil) throws
        -> TLSSettings
    {
        var settings = TLSSettings(isServer: true)
        (settings.identity, settings.privateKey) = (identity, key.map { Bytes($0) })
        try settings.limit(toVersions: nil, suites: suites)
        return settings
    }

    private func client(trusting trusted: Store) -> TLSSettings {
        var settings = TLSSettings(isServer: false)
        settings.trusted = trusted
        return settings
    }

    private func expectExchange(_ server: TLSSettings, _ client: TLSSettings) throws {
        let pair = try TLSPair()
        try pair.server.reload(server)
        try pair.client.reload(client)
        #expect(try pair.exchange([1]) == [1])
    }

    private func refusal(_ settings: TLSSettings) throws -> String {
        try #require(throws: TLSUnavailable.self) { try TLSContext(settings) }.description
    }

    private var rsa: Store {
        get throws { try store("Stores/rsa.jks", Self.jksPassword, key: "key-pass") }
    }

    @Test("PEM may end with a NUL")
    func pemWithNUL() throws {
        let trusted = Store(content: Bytes(try text("Stores/root.pem") + "\0"))
        try expectExchange(server(rsa), client(trusting: trusted))
    }

    // MARK: JKS

    @Test("a JKS key with its own password is shown with its intermediate authority")
    func jks() throws {
        try expectExchange(server(rsa), client(trusting: store("Stores/root.pem")))
    }

    @Test(
        "every authority of a JKS trust store counts, with or without its password",
        arguments: [jksPassword, nil])
    func jksTrust(password: String?) throws {
        let client = client(trusting: try store("Stores/trust.jks", password))
        try expectExchange(server(rsa), client)
        try expectExchange(server(store("server.pem")), client)
    }

    @Test("a client shows a JKS key, and one store serves for keys and for trust")
    func jksClient() throws {
        var (server, client) = (try server(rsa), client(trusting: try rsa))
        (server.trusted, server.clientCertificate) = (try rsa, .required)
        client.identity = try rsa
        try expectExchange(server, client)
    }

    @Test("a JKS file that is cut short is refused at any length")
    func jksCut() throws {
        let whole = try rsa.content
        for length in stride(from: 4, to: whole.count, by: 97) {
            let cut = Store(content: whole.slice(0..<length))
            #expect(try refusal(client(trusting: cut)).contains("cut short"))
        }
    }

    // MARK: PKCS#12

    @Test("PKCS#12 opens with the ciphers of Java 8")
    func java8() throws {
        try expectExchange(
            server(store("Stores/rsa.java8.p12", "store-pass")),
            client(trusting: store("Stores/root.pem")))
        #expect(throws: Never.self) {
            try TLSContext(client(trusting: store("Stores/trust-java8.p12", "secret1")))
        }
    }

    @Test("a PKCS#12 key may have its own password, and the key's password may be the only one")
    func pkcs12KeyPassword() throws {
        let client = client(trusting: try store("ca.pem"))
        try expectExchange(
            server(store("Stores/ec-own-password.p12", "store-pass", key: "key-pass")), client)
        try expectExchange(server(store("server.p12", key: "store")), client)
    }

    @Test(
        "of two keys, the one that fits the client's suites is shown",
        arguments: [("RSA", "Stores/root.pem"), ("ECDSA", "ca.pem")])
    func twoKeys(algorithm: String, authority: String) throws {
        var client = client(trusting: try store(authority))
        try client.limit(toVersions: nil, suites: "TLS_ECDHE_\(algorithm)_WITH_AES_128_GCM_SHA256")
        try expectExchange(server(store("Stores/two-keys.p12", "store-pass")), client)
    }

    // MARK: PEM

    @Test(
        "PEM may have any white space between its lines, or none",
        arguments: [" ", "", "\n    ", "\r\n", "\r", " \n\n\t"])
    func layout(lineEnd: String) throws {
        func laidOut(_ names: String...) throws -> Store {
            let lines = try names.flatMap { try text($0).split(whereSeparator: \.isNewline) }
            return Store(content: Bytes(lines.joined(separator: lineEnd)))
        }
        try expectExchange(
            server(laidOut("server.pem")),
            client(trusting: laidOut("Stores/authority.pem", "ca.pem")))
    }

    @Test("PEM may be saved with a byte-order mark")
    func encodings() throws {
        try expectExchange(
            server(Store(content: Bytes("\u{feff}" + text("server.pem")))),
            client(trusting: Store(content: Bytes("\u{feff}" + text("ca.pem")))))
    }

    @Test("an indented second authority counts, and one that is commented out does not")
    func secondAuthority() throws {
        func trusting(_ prefix: String) throws -> TLSSettings {
            let second = try text("ca.pem").split(separator: "\n").map { prefix + $0 + "\n" }
            let both = try text("Stores/trust-second-indented.pem") + "\n" + second.joined()
            return client(trusting: Store(content: Bytes(both)))
        }
        try expectExchange(server(store("server.pem")), trusting("  "))
        let pair = try TLSPair()
        try pair.client.reload(trusting("# "))
        try pair.expectRefusal("authority is unknown")
    }

    @Test(
        "a damaged authority is an error, and is not skipped",
        arguments: [
            ("AAAA\n-----END CERTIFICATE-----", "certificate 3 is damaged"),
            ("AAAA", "block 3 has no END"),
        ])
    func damagedAuthority(rest: String, words: String) throws {
        // The number shows that the indented second one was read.
        let all = try text("Stores/trust-second-indented.pem") + "\n-----BEGIN CERTIFICATE-----\n"
        #expect(try refusal(client(trusting: Store(content: Bytes(all + rest)))).contains(words))
    }

    @Test(
        "an encrypted PEM key opens, also on one line", arguments: ["aes", "des", "traditional"],
        ["\n", " "])
    func encryptedKey(kind: String, lineEnd: String) throws {
        let key = try text("Stores/ec-\(kind).key").split(separator: "\n").joined(
            separator: lineEnd)
        try expectExchange(
            server(store("server.pem", "unused", key: "key-pass"), key: key),
            client(trusting: store("ca.pem")))
        let wrong = try server(store("server.pem", key: "hush"), key: key)
        #expect(try refusal(wrong).contains("ssl.key.password"))
    }

    // MARK: Refusals and suites

    @Test("a key store that cannot be used is refused with the cause")
    func refusals() throws {
        let cases = [
            (try store("Stores/rsa.jks", "hush", key: "key-pass"), "store's password is wrong"),
            (try store("Stores/rsa.jks", Self.jksPassword), "ssl.key.password"),
            (try store("Stores/trust.jks", Self.jksPassword), "no private key"),
            (try store("Stores/trust.jceks", "store-pass"), "keytool -importkeystore"),
            (try store("Stores/rsa.java8.p12", "hush"), "ssl.keystore.password"),
            (try store("Stores/rsa.java8.p12"), "ssl.keystore.password"),
            (try store("Stores/ec-own-password.p12", "store-pass"), "ssl.key.password"),
            (try store("Stores/dsa.jks", Self.jksPassword, key: "key-pass"), "no client could"),
            (try store("ca.pem"), "no private key"), (try store("jwks.json"), "no PEM certificate"),
        ]
        for (store, words) in cases {
            let reason = try refusal(server(store))
            #expect(reason.contains(words) && !reason.contains("hush"), "\(reason)")
        }
    }

    /// Some systems ship OpenSSL without them. `kDHE` is OpenSSL's own name for all such suites.
    private static var systemHasDHE: Bool {
        var settings = TLSSettings(isServer: false)
        return (try? settings.limit(toVersions: nil, suites: "kDHE")) != nil
            && (try? TLSContext(settings)) != nil
    }

    @Test(
        "a DHE suite works with an RSA key",
        .enabled(if: systemHasDHE, "this system's OpenSSL has no DHE suites"))
    func dhe() throws {
        let suite = "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"
        var client = client(trusting: try store("Stores/root.pem"))
        try client.limit(toVersions: nil, suites: suite)
        try expectExchange(
            server(store("Stores/rsa.java8.p12", "store-pass"), suites: suite), client)
    }

    @Test("a suite for RSA keys works with one, and is refused at once with another key")
    func suiteAndKey() throws {
        let suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
        try expectExchange(
            server(rsa, suites: suite), client(trusting: store("Stores/root.pem")))
        let unfit = try server(store("server.pem"), suites: suite)
        #expect(try refusal(unfit).contains("ssl.cipher.suites"))
    }

    @Test("a list with versions before TLS 1.2 means TLS 1.2")
    func oldVersions() throws {
        var settings = try server(store("server.pem"))
        try settings.limit(toVersions: "TLSv1.2,TLSv1.1,TLSv1", suites: nil)
        #expect(settings.versions == .tls12 ... .tls12)
        try expectExchange(settings, client(trusting: store("ca.pem")))
    }
}

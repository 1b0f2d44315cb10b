import ApusNetworking
import ApusPrimitives
import Glibc
import Synchronization
import Testing

@Suite("Connections over TLS") struct TLSTests {
    @Test("frames of all lengths go both ways, and pieces of files")
    func exchange() throws {
        let pair = try TLSPair()
        for count in [0, 1, 1000, 16_384, 100_000, 3 << 20] {
            let content = pattern(count)
            #expect(try pair.exchange(content) == content, "\(count) bytes")
        }
    }

    @Test(
        "cipher suites may have Java's names",
        arguments: [
            ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
            ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
            ("TLS_RSA_WITH_AES_128_CBC_SHA", "AES128-SHA"), ("AES128-SHA", "AES128-SHA"),
        ])
    func cipherNames(given: String, expected: String) throws {
        var settings = TLSSettings(isServer: true)
        try settings.limit(toVersions: nil, suites: "TLS_AES_128_GCM_SHA256,\(given)")
        #expect(settings.ciphers == expected && settings.suites == "TLS_AES_128_GCM_SHA256")
    }

    @Test("a PKCS#12 store serves as well as PEM")
    func pkcs12() throws {
        let pair = try TLSPair(server: "server.p12", password: "store")
        #expect(try pair.exchange([1, 2]) == [1, 2])
        #expect(throws: TLSUnavailable.self) {
            _ = try TLSPair(server: "server.p12", password: "wrong")
        }
    }

    @Test(
        "a client checks the server's name or address, unless told not to",
        arguments: ["127.0.0.1", "localhost", ""])
    func hostCheck(host: String) throws {
        #expect(try TLSPair().exchange([1], host: host) == [1])
        let pair = try TLSPair(server: "elsewhere.pem")
        try pair.expectRefusal("for another host", host: host)
        var lenient = try TLSPair.settings(isServer: false, nil)
        lenient.checksHost = false
        try pair.client.reload(lenient)
        #expect(try pair.exchange([1], host: host) == [1])
    }

    @Test("a client says why it refuses a server's certificate")
    func refusedServer() throws {
        try TLSPair(server: "orphan.pem").expectRefusal("authority is unknown")
        try TLSPair(server: "orphan.pem", clientTrusts: "expired.pem").expectRefusal("expired")
    }

    @Test("a client hears why the server refuses its certificate")
    func refusedClient() throws {
        try TLSPair(clientCertificate: .required).expectRefusal("wants a certificate")
        try TLSPair(clientCertificate: .required, client: "stranger.pem").expectRefusal(
            "does not know the authority")
        try TLSPair(clientCertificate: .required, client: "orphan.pem", serverTrusts: "expired.pem")
            .expectRefusal("our certificate has expired")
    }

    @Test("a certificate in the trust store is trusted without its root, and its siblings are not")
    func pinned() throws {
        #expect(try TLSPair(clientTrusts: "server.pem").exchange([1]) == [1])
        try TLSPair(clientTrusts: "elsewhere.pem").expectRefusal("authority is unknown")
    }

    @Test("a reload changes new connections, and leaves open ones alone")
    func reload() throws {
        let pair = try TLSPair()
        let old = try pair.connect()
        #expect(try old([1]) == [1])
        try pair.server.reload(TLSPair.settings(isServer: true, "elsewhere.pem"))
        #expect(try old([2]) == [2])
        try pair.expectRefusal("for another host")
    }

    @Test(
        "an expired certificate or a wrong key is refused, and the old one stays",
        arguments: [("expired.pem", "expired on 20"), ("server.pem", "does not belong")])
    func badIdentity(certificate: String, words: String) throws {
        var settings = try TLSPair.settings(isServer: true, certificate)
        settings.privateKey = try TLSPair.certificate("expired.pem")
        #expect(throws: TLSUnavailable.self) { try TLSContext(settings) }
        let pair = try TLSPair()
        let error = try #require(throws: TLSUnavailable.self) { try pair.server.reload(settings) }
        #expect(error.description.contains(words))
        #expect(try pair.exchange([1]) == [1])
    }

    @Test(
        "a weak certificate is refused with the remedy",
        arguments: [("sha1.pem", "SHA256withRSA)"), ("short.pem", "2048 bits")])
    func weakIdentity(certificate: String, words: String) throws {
        let settings = try TLSPair.settings(isServer: true, certificate)
        let error = try #require(throws: TLSUnavailable.self) { try TLSContext(settings) }
        #expect(error.description.contains(words))
    }

    @Test("settings print no password")
    func hidden() {
        let store = TLSSettings.Store(content: .empty, password: "hunter2")
        var settings = TLSSettings(isServer: true)
        settings.identity = store
        var text = "\(settings) \(store) \([store])"
        dump((settings, store), to: &text)
        #expect(!text.contains("hunter2"))
    }

    /// The expected text is what Java 17 prints for this certificate.
    @Test("a subject is spelt as Java spells it")
    func javaSubject() throws {
        let pair = try TLSPair(
            clientCertificate: .required, client: "stranger.pem", serverTrusts: "stranger.pem")
        #expect(try pair.exchange([7]) == [7])
        let expected =
            "1.2.840.113549.1.9.1=#16076240782e6f7267,CN=bob+UID=b,"
            + ##"2.5.4.5=#130137,OU=\ a\=b\ ,O=Müller\, \"Söhne\",STREET=Main \#1,DC=org"##
        #expect(pair.seenName == expected)
    }

    @Test("a client's certificate says who it is")
    func clientName() throws {
        let pair = try TLSPair(clientCertificate: .required, client: "client.pem")
        #expect(try pair.exchange([7]) == [7])
        #expect(pair.seenName == "CN=alice,OU=Tests,O=Apus")
    }

    @Test("who speaks plain text to it costs a line, and nobody else notices")
    func plainText() throws {
        let pair = try TLSPair()
        let stranger = try RawClient(port: pair.port)
        try stranger.write(framed([1, 2, 3]))
        #expect(stranger.sawEnd())
        #expect(pair.log.lines.contains { $0.contains("TLS failed") })
        #expect(pair.log.lines.contains { $0.contains("check that the peer uses TLS") })
        #expect(try pair.exchange([5]) == [5])
    }
}

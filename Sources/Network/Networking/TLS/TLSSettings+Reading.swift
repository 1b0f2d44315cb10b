package import ApusPrimitives

extension TLSSettings.Store {
    /// Reads a file. Blocks.
    package init(at path: String, password: String? = nil, _ files: any FileSystem)
        throws(TLSUnavailable)
    {
        let content: Bytes
        do {
            // Opening a pipe would wait for ever.
            if let kind = try files.attributes(path)?.kind, kind != .file {
                throw TLSUnavailable("\(path) is not a file")
            }
            content = try files.readAll(path, limit: 16 << 20)
            if content.isEmpty { throw TLSUnavailable("\(path) is empty") }
        } catch { throw TLSUnavailable("\(error); name a PEM or PKCS#12 file, or a JKS store") }
        self.init(content: content, password: password)
    }
}

extension TLSSettings {
    /// Takes Kafka's `ssl.*` settings, and reads the files that they name. Blocks.
    ///
    /// - Parameter setting: the value for a name such as `ssl.keystore.location`, if it is set.
    package init(isServer: Bool, files: any FileSystem, _ setting: (String) -> String?)
        throws(TLSUnavailable)
    {
        func text(_ name: String) -> String? { setting(name).flatMap { $0.isEmpty ? nil : $0 } }
        func store(_ location: String, or inline: String) throws(TLSUnavailable) -> Store? {
            if let pem = text(inline) { return Store(content: Bytes(pem)) }
            guard let path = text(location) else { return nil }
            return try Store(at: path, files)
        }
        self.init(isServer: isServer)
        identity = try store("ssl.keystore.location", or: "ssl.keystore.certificate.chain")
        identity?.password = text("ssl.keystore.password")
        identity?.keyPassword = text("ssl.key.password")
        privateKey = try store("ssl.key.location", or: "ssl.keystore.key")?.content
        trusted = try store("ssl.truststore.location", or: "ssl.truststore.certificates")
        trusted?.password = text("ssl.truststore.password")
        // Kafka turns the check off by an empty value, librdkafka by "none".
        checksHost = !["", "none"].contains(
            setting("ssl.endpoint.identification.algorithm")?.lowercased())
        try limit(toVersions: text("ssl.enabled.protocols"), suites: text("ssl.cipher.suites"))
    }

    /// Takes over `ssl.enabled.protocols` and `ssl.cipher.suites`. Where suites are named, a version without one is not spoken.
    package mutating func limit(toVersions named: String?, suites all: String?)
        throws(TLSUnavailable)
    {
        func list(_ text: String) -> [Substring] { text.split { ",: ".contains($0) } }
        let (named, all) = (list(named ?? "TLSv1.2,TLSv1.3"), list(all ?? ""))
        let byIsNew = Dictionary(grouping: all) {
            $0.hasPrefix("TLS_AES") || $0.hasPrefix("TLS_CHACHA")
        }
        ciphers = byIsNew[false]?.map(Self.openSSLName).joined(separator: ":")
        suites = byIsNew[true]?.joined(separator: ":")
        let hasOld = named.contains("TLSv1.2") && (all.isEmpty || ciphers != nil)
        let hasNew = named.contains("TLSv1.3") && (all.isEmpty || suites != nil)
        guard hasOld || hasNew else {
            throw TLSUnavailable(
                "ssl.enabled.protocols and ssl.cipher.suites allow no TLS version: TLSv1.2 or TLSv1.3 expected"
            )
        }
        versions = (hasOld ? .tls12 : .tls13)...(hasNew ? .tls13 : .tls12)
    }

    /// Kafka's settings name suites of TLS 1.2 as the standard does, which OpenSSL 3.0 cannot read.
    /// This translates those with AES and ChaCha20.
    private static func openSSLName(_ suite: Substring) -> String {
        guard suite.hasPrefix("TLS_") else { return String(suite) }
        var words = suite.split(separator: "_").dropFirst().filter { $0 != "WITH" && $0 != "CBC" }
        if words.first == "RSA" { words.removeFirst() }
        if words.contains("CHACHA20") { words.removeLast() }
        return String(words.map { $0 == "AES" ? "AES" : "\($0)-" }.joined().dropLast())
    }
}

internal import ApusPrimitives
internal import CApusTLS

/// The keys and certificates of a store, as OpenSSL holds them. OpenSSL must be loaded.
///
/// The content decides the format. The stated type is not needed: Java, too, opens a PKCS#12 file
/// that is declared as JKS, and the reverse. An item that cannot be read is an error.
///
/// `@safe`: it owns `handle`, and OpenSSL copies what it is given during each call.
@safe final class OpenedStore {
    private enum Role: String { case keystore, truststore }

    private static let jceksMagic: UInt32 = 0xcece_cece
    private static let conversion =
        "convert it: keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 "
        + "-deststoretype PKCS12"

    let handle: OpaquePointer
    private let role: Role

    /// - Parameter privateKey: PEM that takes the place of the keys in a PEM store.
    convenience init(keyStore store: TLSSettings.Store, privateKey: Bytes?) throws(TLSUnavailable) {
        try self.init(.keystore, store, privateKey)
    }

    convenience init(trustStore store: TLSSettings.Store) throws(TLSUnavailable) {
        try self.init(.truststore, store, nil)
    }

    private init(_ role: Role, _ store: TLSSettings.Store, _ key: Bytes?) throws(TLSUnavailable) {
        guard let handle = unsafe apus_store_make() else { throw TLSUnavailable("out of memory") }
        unsafe self.handle = unsafe handle
        self.role = role
        do throws(TLSUnavailable) {
            switch store.content.count < 4 ? 0 : store.content.load(at: 0, as: UInt32.self) {
            case JavaKeyStore.magic: try addJKS(store)
            case Self.jceksMagic: throw TLSUnavailable("JCEKS is not supported; \(Self.conversion)")
            // An ASN.1 sequence whose length takes several bytes, which no text begins with.
            case 0x3080_0000..<0x3085_0000: try addPKCS12(store)
            default: try addPEM(store, privateKey: key)
            }
        } catch {
            throw TLSUnavailable("\(role == .keystore ? "key" : "trust") store: \(error)")
        }
    }

    deinit { unsafe apus_store_free(handle) }

    // MARK: Formats

    private func addPEM(_ store: TLSSettings.Store, privateKey: Bytes?) throws(TLSUnavailable) {
        let blocks = try Self.blocks(of: store.content)
        let certificates = blocks.filter(\.isCertificate)
        if certificates.isEmpty {
            throw TLSUnavailable(
                "it is not JKS or PKCS#12, and has no PEM certificate (-----BEGIN CERTIFICATE-----) in UTF-8"
            )
        }
        try add(certificates: certificates.map { Bytes($0.text) }, arePEM: true)
        guard role == .keystore else { return }
        for key in (try privateKey.map(Self.blocks) ?? blocks).filter(\.isPrivateKey) {
            let passwords = key.isEncrypted ? store.keyPasswords : [""]
            if passwords.contains(where: { add(key: Bytes(key.text), isPEM: true, password: $0) }) {
                continue
            }
            throw key.isEncrypted ? Self.wrongKeyPassword : Self.damagedKey
        }
    }

    private static func blocks(of content: Bytes) throws(TLSUnavailable) -> [PEMBlock] {
        // Some tools end PEM with a NUL, which `TypedText` does not take for text.
        try PEMBlock.all(
            in: TypedText(content)?.string ?? String(decoding: content.array, as: UTF8.self))
    }

    private func addJKS(_ store: TLSSettings.Store) throws(TLSUnavailable) {
        let entries = try JavaKeyStore(store.content, password: store.password).entries
        guard role == .keystore else {
            // Of an entry with a key, Java trusts the certificate and not its issuers.
            return try add(certificates: entries.compactMap(\.chain.first), arePEM: false)
        }
        // A key's own chain comes before trusted copies, which may be older.
        let owned = entries.filter { $0.encryptedKey != nil }
        let trusted = entries.filter { $0.encryptedKey == nil }
        try add(certificates: (owned + trusted).flatMap(\.chain), arePEM: false)
        for encrypted in entries.compactMap(\.encryptedKey) {
            var key: Bytes?
            for password in store.keyPasswords where key == nil {
                key = try JavaKeyStore.decrypt(encrypted, password: password)
            }
            guard let key else { throw Self.wrongKeyPassword }
            guard add(key: key, isPEM: false, password: "") else { throw Self.damagedKey }
        }
    }

    private func addPKCS12(_ store: TLSSettings.Store) throws(TLSUnavailable) {
        let result = unsafe store.content.withCBytes { file in
            unsafe (store.password ?? store.keyPassword).withCStringOrNull { password in
                unsafe store.keyPassword.withCStringOrNull {
                    unsafe apus_store_add_pkcs12(
                        handle, file, password, role == .keystore ? 1 : 0, $0)
                }
            }
        }
        switch Int(result) {
        case APUS_STORE_READ: return
        case APUS_STORE_WRONG_PASSWORD:
            throw TLSUnavailable("the PKCS#12 file does not open: check ssl.\(role).password")
        case APUS_STORE_WRONG_KEY_PASSWORD: throw Self.wrongKeyPassword
        case APUS_STORE_UNKNOWN_CIPHER:
            throw TLSUnavailable(
                "the PKCS#12 file uses a cipher that this OpenSSL lacks, such as RC2; install "
                    + "OpenSSL's legacy provider, or with Java 17 or later \(Self.conversion)")
        default: throw TLSUnavailable("it is not PEM or JKS, and not a sound PKCS#12 file")
        }
    }

    // MARK: Items

    private static let damagedKey = TLSUnavailable("the private key is damaged")
    private static let wrongKeyPassword = TLSUnavailable(
        "the private key cannot be decrypted: check ssl.key.password")

    private func add(certificates: [Bytes], arePEM: Bool) throws(TLSUnavailable) {
        for (index, certificate) in certificates.enumerated() {
            let result = unsafe certificate.withCBytes {
                unsafe apus_store_add_certificate(handle, $0, arePEM ? 1 : 0)
            }
            if result != 1 { throw TLSUnavailable("certificate \(index + 1) is damaged") }
        }
    }

    private func add(key: Bytes, isPEM: Bool, password: String) -> Bool {
        unsafe key.withCBytes {
            unsafe apus_store_add_key(handle, $0, isPEM ? 1 : 0, password) == 1
        }
    }
}

extension TLSSettings.Store {
    /// In the order in which they are tried.
    fileprivate var keyPasswords: [String] { [keyPassword, password].compactMap { $0 } + [""] }
}

extension Bytes {
    /// The memory is valid during `body` only.
    fileprivate func withCBytes<Result>(_ body: (apus_tls_bytes) -> Result) -> Result {
        unsafe withUnsafeBytes {
            unsafe body(apus_tls_bytes(data: $0.baseAddress, length: $0.count))
        }
    }
}

extension String? {
    /// The pointer is valid during `body` only.
    func withCStringOrNull<Result>(_ body: (UnsafePointer<CChar>?) -> Result) -> Result {
        guard let self else { return body(nil) }
        return unsafe self.withCString(body)
    }
}

internal import ApusPrimitives
internal import CApusTLS

/// A JKS file, Kafka's default kind of store, which OpenSSL cannot read. OpenSSL must be loaded.
///
/// The file is a magic number, a version, a count, the entries, and a digest. Certificates are
/// plain DER. The store's password only protects the digest, and each key has its own password.
struct JavaKeyStore {
    struct Entry {
        /// nil for a trusted certificate.
        let encryptedKey: Bytes?
        /// The entry's own certificate, then its issuers.
        let chain: [Bytes]
    }

    static let magic: UInt32 = 0xfeed_feed
    private static let digestBytes = 20
    private static let (keyTag, certificateTag): (UInt32, UInt32) = (1, 2)
    private static let damaged = TLSUnavailable("the JKS file is damaged or cut short")

    private(set) var entries: [Entry] = []

    /// - Parameter password: as in Java, without one the file's integrity is not checked.
    init(_ file: Bytes, password: String?) throws(TLSUnavailable) {
        var reader = ByteReader(file)
        let digest: Bytes
        do {
            try reader.skip(4)
            let version = try reader.readUInt32()
            guard version == 1 || version == 2 else { throw Self.damaged }
            for _ in 0..<(try reader.readUInt32()) {
                entries.append(try Self.readEntry(&reader, namesTypes: version == 2))
            }
            digest = try reader.readBytes(count: Self.digestBytes)
        } catch { throw Self.damaged }
        guard let password else { return }
        // The format puts this phrase between the password and the content.
        let signed = Self.encode(password) + Array("Mighty Aphrodite".utf8)
        let content = file.array.prefix(reader.position - Self.digestBytes)
        guard try Self.sha1(signed + content) == digest.array else {
            throw TLSUnavailable("the JKS file is damaged, or the store's password is wrong")
        }
    }

    private static func readEntry(_ reader: inout ByteReader, namesTypes: Bool) throws -> Entry {
        func skipName() throws { try reader.skip(Int(try reader.readUInt16())) }
        func readItem() throws -> Bytes {
            try reader.readBytes(count: Int(try reader.readUInt32()))
        }
        let tag = try reader.readUInt32()
        guard tag == keyTag || tag == certificateTag else { throw damaged }
        // The alias and the time of creation.
        try skipName()
        try reader.skip(8)
        let key = tag == keyTag ? try readItem() : nil
        var chain: [Bytes] = []
        for _ in 0..<(key == nil ? 1 : try reader.readUInt32()) {
            if namesTypes { try skipName() }
            chain.append(try readItem())
        }
        return Entry(encryptedKey: key, chain: chain)
    }

    /// Returns the key in PKCS#8, or nil if the password is wrong.
    ///
    /// The encrypted data is a salt, the key XORed with a chain of digests, and a check digest.
    static func decrypt(_ key: Bytes, password: String) throws(TLSUnavailable) -> Bytes? {
        guard let info = try? DERElement.all(in: key.array[...]).first,
            let data = try? DERElement.all(in: info.content).last?.content,
            data.count > 2 * digestBytes
        else { throw damaged }
        let secret = encode(password)
        var mask = Array(data.prefix(digestBytes))
        var plain = Array(data.dropFirst(digestBytes).dropLast(digestBytes))
        for index in plain.indices {
            if index % digestBytes == 0 { mask = try sha1(secret + mask) }
            plain[index] ^= mask[index % digestBytes]
        }
        return try sha1(secret + plain).elementsEqual(data.suffix(digestBytes)) ? Bytes(plain) : nil
    }

    /// UTF-16, big-endian.
    private static func encode(_ password: String) -> [UInt8] {
        password.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xff)] }
    }

    private static func sha1(_ message: [UInt8]) throws(TLSUnavailable) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: digestBytes)
        // Both arrays live as long as the call, and `digest` has room for the result.
        guard unsafe apus_sha1(message, message.count, &digest) == 1 else {
            throw TLSUnavailable("JKS needs SHA-1, which this OpenSSL does not offer")
        }
        return digest
    }
}

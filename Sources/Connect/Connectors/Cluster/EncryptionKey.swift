internal import ApusConnectData
internal import ApusPrimitives
internal import ApusSecurity
internal import CApusCipher

/// A key with which a gateway encrypts the secrets of connectors, by AES-256-GCM. It does not print.
package struct EncryptionKey: Sendable {
    /// The gateway's setting.
    package static let setting = "connect.encryption.key"
    private static let overhead = Int(APUS_CIPHER_OVERHEAD)

    /// Names the key in records and messages, and tells nothing of it.
    package let id: String
    private let bytes: Secret

    /// nil unless the text is 32 bytes in Base64.
    package init?(_ text: String) {
        guard let decoded = Base64.decode(text), decoded.count == 32 else { return nil }
        bytes = Secret(decoded)
        let digest = SHA2.sha256.digest(Array("apus key id".utf8) + decoded)
        id = digest.prefix(4).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }
            .joined()
    }

    /// - Parameter label: what `open` must be given too, so that the result is good in one place only.
    func seal(_ text: [UInt8], label: String) throws(ConnectError) -> [UInt8] {
        try Self.loadOpenSSL()
        let labelBytes = Array(label.utf8)
        var sealed = [UInt8](repeating: 0, count: text.count + Self.overhead)
        // Safe: the key has 32 bytes, each count is that of its array, and `sealed` has room for the overhead.
        let isDone = unsafe apus_cipher_seal(
            bytes.exposed, labelBytes, Int32(labelBytes.count), text, Int32(text.count), &sealed)
        guard isDone else {
            throw ConnectError(.failure, "OpenSSL cannot encrypt secrets with AES-256-GCM")
        }
        return sealed
    }

    /// nil unless this key has sealed exactly these bytes, with this label.
    func open(_ sealed: [UInt8], label: String) throws(ConnectError) -> [UInt8]? {
        try Self.loadOpenSSL()
        let labelBytes = Array(label.utf8)
        guard sealed.count >= Self.overhead, let count = Int32(exactly: sealed.count),
            let labelCount = Int32(exactly: labelBytes.count)
        else { return nil }
        var text = [UInt8](repeating: 0, count: sealed.count - Self.overhead)
        // Safe: the key has 32 bytes, each count is that of its array, and `text` has room for the rest.
        let isDone = unsafe apus_cipher_open(
            bytes.exposed, labelBytes, labelCount, sealed, count, &text)
        return isDone ? text : nil
    }

    private static func loadOpenSSL() throws(ConnectError) {
        // Safe: the text is a static buffer that ends with a NUL, and is written only once.
        guard let problem = unsafe apus_cipher_load() else { return }
        let reason = unsafe String(cString: problem)
        throw ConnectError(.failure, "\(setting) needs OpenSSL: \(reason)")
    }
}

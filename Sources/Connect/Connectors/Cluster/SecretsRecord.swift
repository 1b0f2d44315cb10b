internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// A record of `SecretsTopic` with the secrets of one connector. Performs no I/O.
///
/// Its value is a JSON object, or that object encrypted, as `aes-256-gcm:KEY-ID:BASE64`. The record's key is
/// authenticated with it, so the value cannot stand in for that of another connector.
struct SecretsRecord: Sendable {
    private static let cipher = "aes-256-gcm"
    /// Spaces fill the text up to a multiple of this, so that its length does not show a password's.
    private static let paddedBytes = 128

    let key: String
    let value: Bytes

    /// The parts of a value that is encrypted.
    private var sealed: (keyID: String, base64: Substring)? {
        let parts = value.text?.split(separator: ":", maxSplits: 2) ?? []
        guard parts.count == 3, parts[0] == Self.cipher else { return nil }
        return (String(parts[1].prefix(16)), parts[2])
    }

    /// nil if it is not encrypted.
    var encryptionKeyID: String? { sealed?.keyID }

    /// The error says why they cannot be read, and what to do.
    func secrets(with keys: [EncryptionKey]) throws(ConnectError) -> JSONMembers {
        var text: Bytes? = value
        if let sealed {
            let fitting = keys.filter { $0.id.exact == sealed.keyID.exact }
            if fitting.isEmpty { throw Self.lacking(sealed.keyID, among: keys) }
            let bytes = Base64.decode(sealed.base64) ?? []
            text = nil
            for each in fitting where text == nil {
                text = try each.open(bytes, label: key).map { Bytes($0) }
            }
        }
        guard let text, let members = (try? JSONValue(text))?.members else {
            throw ConnectError(.outage, "its secrets are damaged; send its configuration again")
        }
        return members
    }

    private static func lacking(_ id: String, among keys: [EncryptionKey]) -> ConnectError {
        let own = keys.isEmpty ? "none" : "only " + keys.map(\.id).joined(separator: ", ")
        return ConnectError(
            .outage,
            "its secrets are encrypted with the key \(id), and this gateway has \(own); add that key to "
                + "\(EncryptionKey.setting) and restart the gateway. If the key is lost, give all gateways the "
                + "same new one, and send the configuration again")
    }
}

extension SecretsRecord {
    /// - Parameter encryption: nil to leave the secrets in the clear.
    init(_ secrets: JSONValue, as key: String, encryption: EncryptionKey?) throws(ConnectError) {
        guard let encryption else {
            self.init(key: key, value: secrets.bytes())
            return
        }
        var text = secrets.bytes().array
        text += [UInt8](repeating: 0x20, count: Self.paddedBytes - text.count % Self.paddedBytes)
        let sealed = Base64.encode(try encryption.seal(text, label: key))
        self.init(key: key, value: Bytes("\(Self.cipher):\(encryption.id):\(sealed)"))
    }
}

internal import ApusJSONText
internal import ApusPrimitives
internal import CApusTLS

/// An RSA or elliptic-curve key, held by OpenSSL.
///
/// `@unchecked Sendable`: the key never changes, and OpenSSL lets threads share such a key. The
/// handle lives as long as this object, and OpenSSL keeps none of the arrays passed to it.
@safe final class PublicKey: @unchecked Sendable {
    /// nil for RSA.
    let curve: SignatureAlgorithm.Curve?
    private let handle: UnsafeMutableRawPointer

    static func loadOpenSSL() throws(LoginRefused) {
        guard let problem = unsafe apus_tls_load() else { return }
        throw LoginRefused(
            "OAUTHBEARER needs OpenSSL 3: " + (unsafe String(cString: problem)))
    }

    /// Returns nil for a key that is malformed, too weak, or of another type.
    init?(jwk: JSONValue) {
        func bytes(_ name: String) -> [UInt8] {
            jwk[name]?.text.flatMap { Base64.decodeURL($0.utf8) } ?? []
        }
        let curve = jwk["crv"]?.text.flatMap(SignatureAlgorithm.Curve.init)
        let encoded: [UInt8]? =
            switch (jwk["kty"]?.text, curve) {
            case ("RSA", nil): DER.rsaKey(modulus: bytes("n"), exponent: bytes("e"))
            case ("EC", let curve?): DER.ellipticKey(curve, x: bytes("x"), y: bytes("y"))
            default: nil
            }
        guard let encoded, let handle = unsafe apus_key_read(encoded, encoded.count) else {
            return nil
        }
        self.curve = curve
        unsafe self.handle = handle
    }

    deinit { unsafe apus_key_free(handle) }

    func verifies(_ signature: [UInt8], of message: [UInt8], _ algorithm: SignatureAlgorithm)
        -> Bool
    {
        var signature = signature
        if let half = curve?.byteCount {
            // A token has the two numbers side by side. OpenSSL wants them in a sequence.
            guard signature.count == 2 * half else { return false }
            signature = DER.integers(signature[..<half], signature[half...])
        }
        return unsafe apus_key_verify(
            handle, algorithm.digest, algorithm.isPSS ? 1 : 0, message, message.count, signature,
            signature.count) == 1
    }
}

/// Writes keys (SubjectPublicKeyInfo, RFC 5280) and signatures as OpenSSL reads them.
private enum DER {
    private enum Tag: UInt8 {
        case integer = 2
        case bitString = 3
        case null = 5
        case identifier = 6
        case sequence = 0x30
    }

    private static let rsaEncryption: [UInt8] = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1]
    private static let ecPublicKey: [UInt8] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1]
    private static let prime256v1: [UInt8] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7]
    private static let secp384r1: [UInt8] = [0x2b, 0x81, 0x04, 0, 0x22]

    static func rsaKey(modulus: [UInt8], exponent: [UInt8]) -> [UInt8]? {
        let (modulus, exponent) = (modulus.drop { $0 == 0 }, exponent.drop { $0 == 0 })
        guard (256...1024).contains(modulus.count), (1...8).contains(exponent.count),
            exponent != [1]
        else { return nil }
        return key(rsaEncryption, element(.null, []), integers(modulus, exponent))
    }

    static func ellipticKey(_ curve: SignatureAlgorithm.Curve, x: [UInt8], y: [UInt8]) -> [UInt8]? {
        guard x.count == curve.byteCount, y.count == curve.byteCount else { return nil }
        let uncompressed: [UInt8] = [4]
        let name = element(.identifier, curve == .p256 ? prime256v1 : secp384r1)
        return key(ecPublicKey, name, uncompressed + x + y)
    }

    /// A sequence of unsigned numbers.
    static func integers(_ numbers: ArraySlice<UInt8>...) -> [UInt8] {
        let elements = numbers.flatMap { number in
            let digits = Array(number.drop { $0 == 0 })
            let isPositive = digits.first.map { $0 < 0x80 } ?? false
            return element(.integer, isPositive ? digits : [0] + digits)
        }
        return element(.sequence, elements)
    }

    private static func key(_ type: [UInt8], _ parameters: [UInt8], _ bits: [UInt8]) -> [UInt8] {
        let algorithm = element(.sequence, element(.identifier, type) + parameters)
        return element(.sequence, algorithm + element(.bitString, [0] + bits))
    }

    /// The callers bound `content` far below 64 KiB.
    private static func element(_ tag: Tag, _ content: [UInt8]) -> [UInt8] {
        let (high, low) = (UInt8(content.count >> 8), UInt8(content.count & 0xff))
        let length: [UInt8] = high > 0 ? [0x82, high, low] : low >= 0x80 ? [0x81, low] : [low]
        return [tag.rawValue] + length + content
    }
}

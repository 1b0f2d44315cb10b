package import ApusPrimitives
internal import CApusTLS

/// A digest by which a server checks a long message. OpenSSL computes it, if it is installed.
package enum BodyDigest: Sendable, Equatable {
    case md5([UInt8])
    /// OpenSSL is set up to forbid MD5, as it is for FIPS.
    case sha256([UInt8])

    /// Takes about two milliseconds for a MiB, so keep long messages off the event loops.
    package init(of parts: [Bytes]) {
        if let digest = Self.byOpenSSL("MD5", parts) {
            self = .md5(digest)
        } else if let digest = Self.byOpenSSL("SHA256", parts) {
            self = .sha256(digest)
        } else {
            self = .md5(MD5.digest(of: parts))
        }
    }

    static func byOpenSSL(_ name: String, _ parts: [Bytes]) -> [UInt8]? {
        // Safe: the state lives until `apus_digest_end`, which writes at most 64 bytes.
        guard unsafe apus_tls_load() == nil, let state = unsafe apus_digest_begin(name) else {
            return nil
        }
        let isComplete = parts.allSatisfy { part in
            unsafe part.withUnsafeBytes {
                unsafe apus_digest_add(state, $0.baseAddress, $0.count) == 1
            }
        }
        var digest = [UInt8](repeating: 0, count: 64)
        let count = unsafe apus_digest_end(state, &digest)
        return isComplete && count > 0 ? Array(digest.prefix(count)) : nil
    }
}

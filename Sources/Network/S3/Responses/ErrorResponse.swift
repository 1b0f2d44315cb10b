internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// What a reply other than 2xx says, from S3 or from STS.
struct ErrorResponse {
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
    /// They may pass although their status is 400 or 409. The digests fail if a body is damaged on its way. STS
    /// refuses a good token while it cannot get its issuer's keys, and an old one until its file is renewed.
    private static let passingCodes: Set = [
        "RequestTimeout", "RequestTimeoutException", "PriorRequestNotComplete", "OperationAborted",
        "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch", "SlowDown", "Throttling",
        "ThrottlingException", "RequestLimitExceeded", "IDPCommunicationError",
        "InvalidIdentityToken", "ExpiredTokenException",
    ]
    private static let staleKeyCodes: Set = [
        "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId",
        "InvalidAccessKeyId",
    ]

    let status: Int
    /// Empty if the body is not an error of S3.
    let code: String
    /// Where the server says that the bucket is.
    let region: String?
    /// The server's clock.
    let date: Timestamp?
    private let message: String

    /// - Parameter secrets: a message that quotes one of them is dropped.
    init(_ reply: HTTPReply, hiding secrets: [Secret]) {
        let root = XMLElement(reply.body)
        let error = root?.name == "Error" ? root : root?["Error"]
        func text(_ name: String) -> String {
            let text = error?[name]?.text ?? ""
            let bytes = Array(text.utf8.prefix(200))
            return secrets.contains { Self.quotes(bytes, $0) }
                ? "" : String(decoding: bytes, as: UTF8.self).printable
        }
        status = reply.status
        code = text("Code")
        message = text("Message")
        region = [reply.fields["x-amz-bucket-region"] ?? "", text("Region")]
            .first(where: S3Address.isRegion)
        date = reply.fields["date"].flatMap(Self.time)
    }

    /// S3 itself refuses a key with 403. A 401 comes from a proxy, or from a service of credentials whose session has ended.
    var mayPass: Bool {
        [401, 408, 429].contains(status) || status >= 500 && status != 501
            || Self.passingCodes.contains(code)
    }

    /// Whether newer credentials may be accepted.
    var blamesStaleKey: Bool { Self.staleKeyCodes.contains(code) }

    /// Whether the request may have been meant for another region.
    var blamesRegion: Bool { [301, 302, 307, 400].contains(status) }

    /// Such as "503 SlowDown: Reduce your request rate".
    var summary: String {
        let name = code.isEmpty ? "status \(status)" : "\(status) \(code)"
        if message.isEmpty { return name }
        return "\(name): \(message.hasSuffix(".") ? String(message.dropLast()) : message)"
    }

    /// Looks for the secret's start, because the text may be cut.
    private static func quotes(_ text: [UInt8], _ secret: Secret) -> Bool {
        let start = secret.exposed.prefix(8)
        return !start.isEmpty && text.indices.contains { text[$0...].starts(with: start) }
    }

    /// Reads "Sun, 06 Nov 1994 08:49:37 GMT".
    private static func time(_ text: String) -> Timestamp? {
        let words = text.split(separator: " ")
        guard words.count == 6, let month = months.firstIndex(of: String(words[2])) else {
            return nil
        }
        return UTCTime.parse(
            "\(words[3])-\(month < 9 ? "0" : "")\(month + 1)-\(words[1])T\(words[4])")
    }
}

internal import ApusPrimitives
internal import ApusSecurity

/// What requests are signed with.
struct AccessKey: Sendable {
    let id: String
    let secret: Secret
    /// Temporary credentials have one.
    let token: Secret?
    /// nil if it does not expire, or does not say when.
    let expiry: Timestamp?

    var secrets: [Secret] { [secret] + (token.map { [$0] } ?? []) }

    /// nil without an id or a secret. Blanks around them are dropped, as a file or a shell may leave some.
    ///
    /// - Parameter expiry: such as `2024-05-01T10:30:00Z`.
    init?(id: String?, secret: String?, token: String?, expiry: String? = nil) {
        guard let id = id?.trimmedOrNil, let secret = secret?.trimmedOrNil else { return nil }
        self.id = id
        self.secret = Secret(secret)
        self.token = token?.trimmedOrNil.map { Secret($0) }
        self.expiry = expiry?.asTimestamp
    }

    /// Reads a profile of a shared credentials file, such as `~/.aws/credentials`.
    init?(profile: String, in file: String) {
        var values: [String: String] = [:]
        var isInProfile = false
        for line in file.split(separator: "\n").compactMap(\.trimmedOrNil) {
            if line.hasPrefix("[") {
                isInProfile = line.dropFirst().prefix { $0 != "]" }.trimmedOrNil == profile
            } else if isInProfile, let sign = line.firstIndex(where: { $0 == "=" || $0 == ":" }),
                let name = line[..<sign].trimmedOrNil
            {
                values[name.lowercased()] = String(line[sign...].dropFirst())
            }
        }
        self.init(
            id: values["aws_access_key_id"], secret: values["aws_secret_access_key"],
            token: values["aws_session_token"] ?? values["aws_security_token"])
    }
}

extension StringProtocol {
    /// Without blanks at either end. nil if nothing else is there.
    var trimmedOrNil: String? {
        guard let first = firstIndex(where: { !$0.isWhitespace }),
            let last = lastIndex(where: { !$0.isWhitespace })
        else { return nil }
        return String(self[first...last])
    }

    /// Reads a time such as `2024-05-01T10:30:00.250Z`. Servers differ in the digits after the seconds, so they are dropped.
    var asTimestamp: Timestamp? { trimmedOrNil.flatMap { UTCTime.parse(String($0.prefix(19))) } }
}

/// PLAIN (RFC 4616): a name and a password in one message. For connections that are encrypted.
public struct PlainLogin: Sendable {
    public let user: String
    public let password: Secret

    public init(user: String, password: Secret) {
        self.user = user
        self.password = password
    }

    /// Reads `[act for] NUL name NUL password`.
    public init(reading message: [UInt8]) throws(LoginRefused) {
        let parts = message.split(separator: 0, omittingEmptySubsequences: false)
        guard parts.count == 3, let name = String(validating: parts[1], as: UTF8.self),
            !name.isEmpty,
            !parts[2].isEmpty
        else { throw LoginRefused("a message of PLAIN has a name and a password") }
        guard parts[0].isEmpty || parts[0] == parts[1] else {
            throw LoginRefused("'\(name)' tried to act as another user, which is not supported")
        }
        self.init(user: name, password: Secret(Array(parts[2])))
    }

    public var message: [UInt8] { [0] + Array(user.utf8) + [0] + password.exposed }
}

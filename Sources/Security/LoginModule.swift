internal import ApusPrimitives

/// What `sasl.jaas.config` says: a class of Java's, of which the name tells the mechanism, and its options.
///
///     org.apache.kafka.common.security.plain.PlainLoginModule required
///         username="admin" password="secret" user_admin="secret" user_alice="hers";
public struct LoginModule: Sendable {
    public let className: String
    private let options: [String: Secret]

    /// The name and password that this node logs in with.
    public var ownLogin: PlainLogin? {
        guard let name = options["username"], let password = options["password"] else { return nil }
        return PlainLogin(user: String(decoding: name.exposed, as: UTF8.self), password: password)
    }

    /// The token that this side logs in with, for OAUTHBEARER.
    var token: Secret? { options["oauth.access.token"] }

    /// The options `extension_<name>`, by name.
    var extensions: [String: Secret] {
        let prefix = "extension_"
        return options.reduce(into: [:]) { found, option in
            guard option.key.hasPrefix(prefix) else { return }
            found[String(option.key.dropFirst(prefix.count))] = option.value
        }
    }

    /// The password of a client, for PLAIN.
    public func password(of user: String) -> Secret? {
        let name = "user_" + user
        guard let index = options.index(forKey: name), options[index].key.isSpelt(as: name) else {
            return nil
        }
        return options[index].value
    }

    /// - Throws: a sentence that holds no secret.
    public init(_ text: String) throws(LoginRefused) {
        var words = try Self.words(text)[...]
        guard let name = words.popFirst(), let flag = words.popFirst() else {
            throw LoginRefused("a login module's class and 'required' are expected")
        }
        guard ["required", "requisite", "sufficient", "optional"].contains(flag.lowercased()) else {
            throw LoginRefused("'required' is expected after the login module's class")
        }
        var options: [String: Secret] = [:]
        for word in words {
            guard let equals = word.firstIndex(of: "="), equals > word.startIndex else {
                throw LoginRefused("options have the form name=\"value\"")
            }
            options[String(word[..<equals])] = Secret(String(word[word.index(after: equals)...]))
        }
        className = name
        self.options = options
    }

    /// Words between spaces up to the semicolon, without the quotes that may stand around a part of them.
    private static func words(_ text: String) throws(LoginRefused) -> [String] {
        var words: [String] = []
        var word = ""
        var (isQuoted, isEscaped, hasEnded) = (false, false, false)
        func isSpace(_ character: Character) -> Bool { character.isWhitespace }
        for character in text {
            if hasEnded {
                if isSpace(character) { continue }
                throw LoginRefused("one login module is expected, and nothing after its semicolon")
            } else if isEscaped {
                word.append(character)
                isEscaped = false
            } else if isQuoted {
                if character == "\\" {
                    isEscaped = true
                } else if character == "\"" {
                    isQuoted = false
                } else {
                    word.append(character)
                }
            } else if character == "\"" {
                isQuoted = true
            } else if character == ";" || isSpace(character) {
                if !word.isEmpty { words.append(word) }
                word = ""
                hasEnded = character == ";"
            } else {
                word.append(character)
            }
        }
        guard hasEnded, !isQuoted else { throw LoginRefused("a semicolon ends a login module") }
        return words
    }
}

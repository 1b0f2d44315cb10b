internal import ApusPrimitives

/// What `sasl.jaas.config` says: a class of Java's, of which the name tells the mechanism, and its options.
///
///     org.apache.kafka.common.security.plain.PlainLoginModule required
///         username="admin" password="secret" user_admin="secret" user_alice="hers";
public struct LoginModule: Sendable {
    public let className: String
    private let options: [ExactString: Secret]

    /// The name and password that this node logs in with.
    public var ownLogin: PlainLogin? {
        guard let name = options["username"], let password = options["password"] else { return nil }
        return PlainLogin(user: String(decoding: name.exposed, as: UTF8.self), password: password)
    }

    /// The token that this side logs in with, for OAUTHBEARER.
    var token: Secret? { options["oauth.access.token"] }

    /// An option's value, which may be a password.
    package func option(_ name: String) -> String? {
        options[name].map { String(decoding: $0.exposed, as: UTF8.self) }
    }

    /// The options `extension_<name>`, by name.
    var extensions: [String: Secret] {
        let prefix = "extension_"
        return options.reduce(into: [:]) { found, option in
            guard option.key.hasPrefix(prefix) else { return }
            found[String(option.key.text.dropFirst(prefix.count))] = option.value
        }
    }

    /// The password of a client, for PLAIN.
    public func password(of user: String) -> Secret? { options["user_" + user] }

    /// - Throws: a sentence that holds no secret.
    public init(_ text: String) throws(LoginRefused) {
        var parts = try Self.parts(text)[...]
        guard case .word(let name)? = parts.popFirst(), case .word(let flag)? = parts.popFirst()
        else { throw LoginRefused("a login module's class and 'required' are expected") }
        guard ["required", "requisite", "sufficient", "optional"].contains(flag.lowercased()) else {
            throw LoginRefused("'required' is expected after the login module's class")
        }
        var options: [ExactString: Secret] = [:]
        while let part = parts.popFirst() {
            guard case .word(let key) = part, case .equals? = parts.popFirst(),
                case .word(let value)? = parts.popFirst()
            else { throw LoginRefused("options have the form name=\"value\"") }
            options[key] = Secret(value)
        }
        className = name
        self.options = options
    }

    private enum Part {
        case word(String)
        case equals
    }

    /// What stands before the semicolon, without spaces, quotes and comments.
    private static func parts(_ text: String) throws(LoginRefused) -> [Part] {
        var (parts, rest, hasEnded) = ([Part](), text[...], false)
        while let character = rest.popFirst() {
            if character.isWhitespace { continue }
            if character == "/", rest.first == "/" {
                rest = rest.drop { !$0.isNewline }
            } else if character == "/", rest.first == "*" {
                repeat { rest.removeFirst() } while !rest.isEmpty && !rest.hasPrefix("*/")
                rest = rest.dropFirst(2)
            } else if hasEnded {
                throw LoginRefused("one login module is expected, and nothing after its semicolon")
            } else if character == ";" {
                hasEnded = true
            } else if character == "=" {
                parts.append(.equals)
            } else if character == "\"" || character == "'" {
                parts.append(.word(try take(from: &rest, upTo: character)))
            } else {
                let tail = rest.prefix { !$0.isWhitespace && !"=;\"'".contains($0) }
                parts.append(.word("\(character)\(tail)"))
                rest = rest[tail.endIndex...]
            }
        }
        guard hasEnded else { throw LoginRefused("a semicolon ends a login module") }
        return parts
    }

    /// The rest of a text whose first quote was read.
    private static func take(
        from rest: inout Substring, upTo quote: Character
    ) throws(LoginRefused) -> String {
        // By scalars, because a combining mark would join a quote or a backslash before it.
        var (text, scalars) = ("", rest.unicodeScalars)
        while let scalar = scalars.popFirst() {
            if Character(scalar) == quote {
                rest = Substring(scalars)
                return text
            }
            text.unicodeScalars.append(scalar == "\\" ? unescape(&scalars) : scalar)
        }
        throw LoginRefused("a closing quote is missing")
    }

    /// The character that a backslash before `rest` stands for, as in Java's `StreamTokenizer`.
    private static func unescape(_ rest: inout Substring.UnicodeScalarView) -> Unicode.Scalar {
        guard let first = rest.first else { return "\\" }
        let digits = rest.prefix(first <= "3" ? 3 : 2).prefix { ("0"..."7").contains($0) }
        if let code = UInt8(String(digits), radix: 8) {
            rest = rest.dropFirst(digits.count)
            return Unicode.Scalar(code)
        }
        rest = rest.dropFirst()
        let controls: [Unicode.Scalar: Unicode.Scalar] = [
            "a": "\u{7}", "b": "\u{8}", "t": "\t", "n": "\n", "v": "\u{b}", "f": "\u{c}", "r": "\r",
        ]
        return controls[first] ?? first
    }
}

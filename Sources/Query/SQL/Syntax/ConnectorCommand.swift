internal import ApusPrimitives

/// A statement about connectors. Kafka Connect's routes carry it out, and the catalog keeps nothing of it.
package enum ConnectorCommand: Sendable {
    /// Its raw value is a connector's `type` in Kafka Connect.
    package enum Direction: String, Sendable { case source, sink }

    /// What `WITH (…)` says. Any value may be a secret, so it does not print.
    package struct Settings: Sendable, CustomReflectable {
        package var pairs: [(name: String, value: String)] = []

        package var customMirror: Mirror { Mirror(self, children: []) }
    }

    case create(String, Direction, Settings, mayExist: Bool)
    case drop(String, mayBeMissing: Bool)
    case describe(String)
    case list(Direction?)
    case plugins

    var writes: Bool {
        switch self {
        case .create, .drop: true
        case .describe, .list, .plugins: false
        }
    }

    /// The text of a CREATE without its values and its comments; nil for another statement.
    var maskedText: String? {
        guard case .create(let name, let direction, let settings, let mayExist) = self else {
            return nil
        }
        let pairs = settings.pairs.map { "\($0.name.enclosed(in: "'"))='******'" }
        return "CREATE \(direction.rawValue.uppercased()) CONNECTOR "
            + (mayExist ? "IF NOT EXISTS " : "")
            + "\(name.inBackticks) WITH (\(pairs.joined(separator: ", ")))"
    }
}

extension SQLStatement {
    /// Whether a script seems to create a connector, so that no part of it may be quoted. It need not parse.
    package static func mayHoldSecrets(_ script: String) -> Bool {
        ["connector.class", "create connector", "source connector", "sink connector"].contains(
            where: phrases(of: script))
    }

    /// Returns a function that tells whether the text has a phrase, in any case and with any spaces between its words.
    private static func phrases(of text: String) -> (String) -> Bool {
        let words = text.utf8.map(Name.folded).split { $0 <= 0x20 }
        let plain = Array(words.joined(separator: [0x20]))
        return { plain.firstRange(of: $0.utf8) != nil }
    }

    /// The error without the token that it quotes, if a quote that was left open may have made that token of a password.
    static func withoutSecrets(_ error: SQLError, among tokens: [Token]) -> SQLError {
        let open = tokens.first { token in
            [.string, .quotedName].contains(token.kind)
                && (token.place.line, token.place.column) <= (error.line, error.column)
                && ["create source connector", "create sink connector"].contains(
                    where: phrases(of: token.text))
        }
        guard let open else { return error }
        return SQLError(
            "this is not expected here; check that the quote on line \(open.place.line) is closed",
            at: TextPlace(line: error.line, column: error.column))
    }

    /// What an error may repeat of a script that does not parse. Where its quotes end is then unknown.
    package static func quotablePart(of script: String) -> String {
        guard mayHoldSecrets(script) else { return script }
        let start = script.utf8.prefix { !"('\"=-/".utf8.contains($0) }
        return String(decoding: start, as: UTF8.self) + "…"
    }
}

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
        let words = script.utf8.map(Name.folded).split { !(0x61...0x7a).contains($0) && $0 != 0x5f }
        return zip(words, words.dropFirst()).contains { first, second in
            first.elementsEqual("connector".utf8) && second.elementsEqual("class".utf8)
                || second.elementsEqual("connector".utf8)
                    && ["create", "source", "sink"].contains { first.elementsEqual($0.utf8) }
        }
    }

    /// What an error may repeat of a script that does not parse. Where its quotes end is then unknown.
    package static func quotablePart(of script: String) -> String {
        guard mayHoldSecrets(script) else { return script }
        let start = script.utf8.prefix { !"('\"=-/".utf8.contains($0) }
        return String(decoding: start, as: UTF8.self) + "…"
    }
}

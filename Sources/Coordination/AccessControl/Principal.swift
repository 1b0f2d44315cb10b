internal import ApusPrimitives

/// Whom a client is known as, in Kafka's form `Type:name`.
package struct Principal: Hashable, Sendable, CustomStringConvertible {
    package let type: String
    package let name: String

    package init(type: String, name: String) {
        self.type = type
        self.name = name
    }

    package init(user: String) { self.init(type: "User", name: user) }

    /// Reads `Type:name`; nil for another form.
    package init?(_ text: some StringProtocol) {
        guard let colon = text.firstIndex(of: ":"), colon > text.startIndex else { return nil }
        type = String(text[..<colon])
        name = String(text[text.index(after: colon)...])
        if name.isEmpty { return nil }
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.name.isSpelt(as: right.name) && left.type.isSpelt(as: right.type)
    }

    /// Who has not said who he is.
    package static let anonymous = Principal(user: "ANONYMOUS")

    package var description: String { "\(type):\(name)" }
}

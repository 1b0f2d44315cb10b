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
        let bytes = text.utf8
        guard let colon = bytes.firstIndex(of: UInt8(ascii: ":")), colon > bytes.startIndex else {
            return nil
        }
        type = String(decoding: bytes[..<colon], as: UTF8.self)
        name = String(decoding: bytes[colon...].dropFirst(), as: UTF8.self)
        if name.isEmpty { return nil }
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.name.exact == right.name.exact && left.type.exact == right.type.exact
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(name.exact) }

    /// Who has not said who he is.
    package static let anonymous = Principal(user: "ANONYMOUS")

    package var description: String { "\(type):\(name)" }
}

/// Why somebody is not logged in: a sentence for the operator. The peer hears less.
public struct LoginRefused: Error, Sendable, CustomStringConvertible {
    public let description: String
    public init(_ description: String) { self.description = description }
}

/// Text from a peer, made fit for a log: shortened, in quotes, with line breaks escaped.
func quoted(_ text: String) -> String {
    String(decoding: text.utf8.prefix(200), as: UTF8.self).debugDescription
}

internal import ApusEvents
internal import ApusPrimitives

/// The name of a lease or of a command. Names are equal if their bytes are, in every version of Unicode.
struct Name: Sendable, Hashable, Codable, CustomStringConvertible {
    private let exact: ExactString

    init(checking text: String, of owner: String) throws {
        guard (1...200).contains(text.utf8.count) else {
            throw EventLogError(.invalidArgument, "the name of \(owner) must have 1 to 200 bytes")
        }
        exact = text.exact
    }

    init(from decoder: any Decoder) throws { exact = try String(from: decoder).exact }
    func encode(to encoder: any Encoder) throws { try exact.text.encode(to: encoder) }

    var description: String { exact.text.printable }
    var size: Int { exact.text.utf8.count }
}

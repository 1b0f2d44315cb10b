package import ApusPrimitives

/// What a query reads of one topic. A reader may deliver more, because the query's filter is applied all the same.
package struct SQLScan: Sendable {
    package var topic: String
    package var partitions = Int64.min...Int64.max
    /// The first offset that is wanted in each partition, and the last.
    package var firstOffset: Int64 = 0
    package var lastOffset = Int64.max
    /// No record with an earlier timestamp is wanted.
    package var firstTime: Int64?
    /// Whether it goes on beyond the ends that the topic has at the start.
    package var follows = false
    /// Whether it wants only what is appended from now on.
    package var startsAtEnd = false
    /// Whether the keys and the values are looked at, and so have to be decoded.
    package var needsKeys = false
    package var needsValues = false
    /// The members of the values that are looked at. nil if a value is wanted as a whole.
    package var members: WantedMembers?
    /// Whether the records are wanted as they are stored, with their headers.
    package var isDeclared = false
    /// The declared table, if the read ends. Only each key's newest row matters then.
    package var table: SourceCoder?
    /// No record of the table with another key is wanted. nil if the keys' bytes are not certain.
    package var keys: [Bytes]?

    package init(topic: String, follows: Bool = false, isDeclared: Bool = false) {
        self.topic = topic
        self.follows = follows
        self.isDeclared = isDeclared
    }

    package var isTable: Bool { table != nil }
}

/// The members that a query names in the values of one topic. It is a class so that a reader can tell by its
/// identity whether what it has prepared still holds.
package final class WantedMembers: Sendable {
    /// So many values at the start of a read lend their members' names to suggestions, and have to be whole.
    package static let sampledValues = 100

    private let names: [Name]

    /// nil if one of the fields needs the whole value.
    init?(_ fields: [Field]) {
        var names: [Name] = []
        for field in fields {
            switch field.kind {
            case .member(let name): names.append(name)
            case .key, .time, .partition, .offset: break
            default: return nil
            }
        }
        self.names = names
    }

    /// It has each spelling that a name may mean, so that the query still sees if that is ambiguous.
    package func contains(_ member: String) -> Bool { names.contains { $0.resembles(member) } }
}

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
    /// Whether the records are wanted as they are stored, with their headers.
    package var isDeclared = false
    /// The declared table, if the read ends. Only each key's newest row matters then.
    package var table: SourceCoder?
    /// No record of the table with another key is wanted. nil if the keys' bytes are not certain.
    package var keys: [Bytes]?

    package var isTable: Bool { table != nil }
}

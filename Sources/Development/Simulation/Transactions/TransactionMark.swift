internal import ApusPrimitives

/// What a record says of itself: in which transaction it was written, and what it stands for.
struct TransactionMark: Hashable, Sendable, CustomStringConvertible {
    /// A transaction as its client counts it.
    struct Name: Hashable, Sendable, Comparable, CustomStringConvertible {
        /// Each process of a client has its own number.
        let client: Int32
        let number: Int32

        static func < (left: Name, right: Name) -> Bool {
            (left.client, left.number) < (right.client, right.number)
        }

        var description: String { "\(client)#\(number)" }
    }

    /// A record that was read, and led to this one.
    struct Source: Hashable, Sendable {
        let partition: Int32
        let offset: Int64
    }

    let transaction: Name
    /// Of the transaction's records.
    let index: Int32
    let source: Source?

    var description: String { "\(transaction).\(index)" }

    init(_ transaction: Name, index: Int, source: Source? = nil) {
        self.transaction = transaction
        self.index = Int32(index)
        self.source = source
    }

    /// As a record's value.
    var encoded: Bytes {
        var writer = ByteWriter(capacity: Self.size)
        writer.write(transaction.client)
        writer.write(transaction.number)
        writer.write(index)
        writer.write(source?.partition ?? -1)
        writer.write(source?.offset ?? -1)
        return writer.finish()
    }

    private static let size = 24

    init?(_ value: Bytes?) {
        guard let value, value.count == Self.size else { return nil }
        transaction = Name(
            client: value.load(at: 0, as: Int32.self), number: value.load(at: 4, as: Int32.self))
        index = value.load(at: 8, as: Int32.self)
        let partition = value.load(at: 12, as: Int32.self)
        let offset = value.load(at: 16, as: Int64.self)
        source = partition < 0 ? nil : Source(partition: partition, offset: offset)
    }
}

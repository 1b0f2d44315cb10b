package import ApusPrimitives

extension ProducerSnapshot {
    /// A snapshot without producers.
    package static var empty: Bytes { encode([]) }

    /// The snapshot's open transactions, oldest first; none if it cannot be read.
    package static func openTransactions(in bytes: Bytes) -> [(producer: ProducerID, start: Offset)]
    {
        ((try? decode(bytes)) ?? [])
            .compactMap { id, entry in entry.transactionStart.map { (producer: id, start: $0) } }
            .sorted { $0.start < $1.start }
    }
}

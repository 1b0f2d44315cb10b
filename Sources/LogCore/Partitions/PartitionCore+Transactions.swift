internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Writing batches beside transactions and within them, and how far readers see.
extension PartitionCore {
    /// Writes a batch after the last record, once no transaction is being committed here. Returns the
    /// offsets of its records.
    ///
    /// - Parameter expected: the offset that the first of them must get.
    /// - Precondition: the caller has asked the reserve.
    func writeBetweenTransactions(
        _ batch: Bytes, expected: Int64?
    ) throws(LogStoreError) -> Range<Int64> {
        do throws(LogError) {
            return try storeLog.write(batch, expected: expected, isYielding: true)
        } catch .transactionUnderWay {
            return try transactions.between { () throws(LogStoreError) in
                try write(batch, expected: expected)
            }
        } catch {
            throw translate(error)
        }
    }

    /// Writes a batch after the last record, for who has seen to it that this is the moment for it.
    func write(
        _ batch: Bytes, expected: Int64? = nil
    ) throws(LogStoreError) -> Range<Int64> {
        try calling { () throws(LogError) in
            try storeLog.write(batch, expected: expected, isYielding: false)
        }
    }

    /// Writes a batch after the last record if the key of `version` is unchanged.
    ///
    /// It checks the key and then writes unless the log has grown. If other writers keep getting in
    /// between, it makes them wait, as a transaction does.
    func write(
        _ batch: Bytes, ifUnchanged version: KeyVersion, isIndexed: Bool
    ) throws(LogStoreError) -> Range<Int64> {
        try transactions.reserve.requireWhole()
        let offsets = try conditionalAppend.withLock { (_) throws(LogStoreError) -> Range<Int64>? in
            for _ in 0..<3 {
                let end = try stableEnd
                try requireUnchanged([version], isIndexed: isIndexed)
                do throws(LogError) {
                    return try storeLog.write(batch, expected: end, isYielding: true)
                } catch {
                    if case .transactionUnderWay = error { return nil }
                    guard case .unexpectedEndOffset = error else { throw translate(error) }
                }
            }
            return nil
        }
        if let offsets { return offsets }
        return try transactions.between { () throws(LogStoreError) in
            log.holdEnd(true)
            defer { log.holdEnd(false) }
            try requireUnchangedAtHeldEnd([version], isIndexed: isIndexed)
            return try write(batch)
        }
    }

    /// As `requireUnchanged`, and no record is hidden from the check.
    ///
    /// - Precondition: the log's end is held, and no marker is owed.
    func requireUnchangedAtHeldEnd(_ versions: [KeyVersion], isIndexed: Bool) throws(LogStoreError)
    {
        let stable = try stableEnd
        guard try stable == endOffset else {
            throw .io(
                path: log.directoryPath,
                reason: "cannot check a key in \(log.topicPartition): a transaction has been left "
                    + "open at offset \(stable)")
        }
        try requireUnchanged(versions, isIndexed: isIndexed)
    }

    /// Those of several partitions of a store, at one moment: the records of a transaction lie below all
    /// of them or below none.
    static func stableEnds(_ partitions: [PartitionCore]) throws(LogStoreError) -> [Int64] {
        guard let first = partitions.first else { return [] }
        return try first.transactions.betweenEnds { () throws(LogStoreError) in
            var ends: [Int64] = []
            for partition in partitions { ends.append(try partition.stableEnd) }
            return ends
        }
    }
}

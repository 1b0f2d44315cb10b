internal import ApusPrimitives

/// The transaction index lists the transactions that a marker in this segment has aborted.
///
/// Its file exists only if there is such a transaction. Entries wait in memory like those of the other
/// indexes. But a flush fails unless they are written, because recovery does not rebuild them below the
/// recovery point.
extension Segment {
    /// Adds a transaction whose marker is this segment's last batch.
    mutating func append(
        _ aborted: AbortedTransaction, _ files: any FileSystem
    ) throws(FileError) {
        // The rebuilding will find the marker.
        if lacksAborted { return }
        if transactionIndex == nil { transactionIndex = IndexFile(newAt: path(.txnindex)) }
        transactionIndex?.append(aborted)
        if transactionIndex?.isPendingFull == true { try writeAborted(files) }
    }

    /// Writes the pending entries.
    mutating func writeAborted(_ files: any FileSystem) throws(FileError) {
        guard let waiting = transactionIndex?.pendingCount, waiting > 0 else { return }
        try transactionIndex?.writePending(files)
    }

    /// Refuses to read aborted transactions until the index has been rebuilt.
    mutating func markAbortedMissing() {
        transactionIndex = IndexFile(newAt: path(.txnindex))
        lacksAborted = true
    }

    /// Adds the aborted transactions that overlap `first..<end` to `found`. Returns true if no later
    /// segment can hold another one.
    mutating func collectAborted(
        from first: Offset, upTo end: Offset, into found: inout [AbortedTransaction],
        _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        if transactionIndex == nil { return false }
        noteTouched()
        var isComplete = false
        try context.reading { () throws(FileError) in
            let start = try transactionIndex?.split(context.files) { $0.lastOffset < first }
            // A write to a file that has been truncated by hand leaves zeros before its entries.
            var hasZeros = start?.below?.lastOffset == .zero
            try transactionIndex?.walk(context.files, from: start?.count ?? 0) { entry in
                if entry.lastOffset == .zero { hasZeros = true }
                if entry.firstOffset < end { found.append(entry) }
                isComplete = entry.lastStableOffset >= end
                return !isComplete
            }
            if hasZeros { lacksAborted = true }
            if lacksAborted {
                throw FileError(
                    operation: "read the aborted transactions", path: path(.txnindex),
                    code: FileError.shortRead)
            }
        }
        return isComplete
    }

    /// An offset above all batches that start before `position`; nil if the index has none.
    mutating func offsetBound(
        ofPosition position: Int, _ context: DirectoryContext
    ) throws(LogError) -> Offset? {
        let entry = try context.reading { () throws(FileError) in
            try offsetIndex.split(
                context.files, share: { Double(position) / Double(max($0.position, 1)) },
                where: { $0.position < position }
            ).above
        }
        return entry.map { baseOffset.advanced(by: Int64($0.relativeOffset)) }
    }

    /// Whether the file holds only whole entries that are in order and belong to this segment.
    mutating func isTransactionIndexSound(
        _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let base = baseOffset
        defer { transactionIndex?.closeFile() }
        return try context.reading { () throws(FileError) in
            try transactionIndex?.isSound(context.files) { $0.isPlausible(inSegmentAt: base) }
        } ?? true
    }

    /// An empty index beside the segment's own, to be filled and then given to `adopt`.
    func freshTransactionIndex() -> IndexFile<AbortedTransaction> {
        IndexFile(newAt: path(.txnindex) + ".tmp")
    }

    /// Replaces the transaction index with a rebuilt one, durably and atomically. Below the recovery
    /// point, recovery does not rebuild it.
    mutating func adopt(
        _ index: IndexFile<AbortedTransaction>, _ files: any FileSystem
    ) throws(FileError) {
        var index = index
        let path = path(.txnindex)
        lacksAborted = false
        if try index.count(files) == 0 {
            transactionIndex = nil
            if try files.attributes(path) != nil { try files.remove(path) }
            return
        }
        transactionIndex = try index.publish(as: path, files)
        try files.synchronizeDirectory(directory)
    }
}

internal import ApusArchive
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reading from the disk, or from the archive where records have been evicted.
extension StoreLog {
    /// Batches, and the transactions among them that a reader has to skip.
    typealias Batches = (region: FileRegion?, aborted: [AbortedTransaction])

    /// As `Log.readCommitted`, for a reader that checks every batch. It may wait for the archive.
    ///
    /// - Parameter isCommitted: false to read what is in open and aborted transactions, too.
    @inline(__always)
    func batches(
        from first: Int64, upTo bound: Offset? = nil, maxBytes: Int, isCommitted: Bool = true
    )
        throws(LogStoreError) -> Batches
    {
        var read = ArchiveRead(from: Offset(first), maxBytes: maxBytes)
        (read.upTo, read.isCommitted) = (bound, isCommitted)
        while true {
            do throws(LogError) { return try batchesOnDisk(read) } catch {
                if let found = try evictedBatches(&read, after: error) { return found }
            }
        }
    }

    @inline(__always)
    private func batchesOnDisk(_ read: ArchiveRead) throws(LogError) -> Batches {
        guard read.isCommitted else {
            let slice = try log.read(
                from: read.offset, upTo: read.upTo, maxBytes: read.maxBytes, withTrust: false)
            return (slice.region, [])
        }
        let found = try log.readCommitted(
            from: read.offset, upTo: read.upTo, maxBytes: read.maxBytes, withTrust: false)
        return (found.slice.region, found.aborted)
    }

    /// Answers a read that the log has refused from the archive, or else throws the error. Returns nil, and
    /// moves the read on, if only a gap is left before the first record on the disk.
    private func evictedBatches(_ read: inout ArchiveRead, after error: LogError)
        throws(LogStoreError) -> Batches?
    {
        guard case .offsetOutOfRange = error, let archive,
            let evicted = try calling({ () throws(LogError) in try archive.evicted(from: log) }),
            evicted.archive.head.start <= read.offset, read.offset < evicted.end
        else { throw translate(error) }
        // The archive has the marker of every transaction with an evicted record.
        var bounded = read
        bounded.upTo = min(read.upTo ?? evicted.end, evicted.end)
        let slice = try archive.read { $0.read(bounded, in: evicted.archive, then: $1) }
        if slice.records.isEmpty {
            read.offset = evicted.end
            return nil
        }
        let file = HeldBytes(slice.records)
        return (FileRegion(file: file, position: 0, count: slice.records.count), slice.aborted)
    }

    /// The lowest offset whose record has at least that timestamp.
    func offset(forTimestamp time: Timestamp) throws(LogStoreError) -> Offset? {
        // The disk first, so that an eviction in between hides nothing.
        let local = try calling { () throws(LogError) in try log.offset(forTimestamp: time) }
        guard let archive,
            let evicted = try calling({ () throws(LogError) in try archive.evicted(from: log) })
        else { return local?.offset }
        let archived = try archive.read {
            $0.offset(forTimestamp: time, below: evicted.end, in: evicted.archive, then: $1)
        }
        return (archived ?? local)?.offset
    }
}

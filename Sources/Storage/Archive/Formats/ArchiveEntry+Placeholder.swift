internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A *placeholder* stands for offsets whose piece was lost together with its name. No object has its token, so a
/// read of those offsets fails as for any missing piece, and does not skip them.
extension ArchiveEntry {
    init(placeholderFor offsets: Range<Offset>, version: Int64, time: Timestamp) {
        self.init(
            version: version, token: .zero, start: offsets.lowerBound, end: offsets.upperBound,
            size: 1, maxTimestamp: time, ageTime: time, indexBytes: 1, abortBytes: 1,
            producerBytes: 1)
    }

    var isPlaceholder: Bool { name.isPlaceholder }

    /// Whether the piece has neither records nor producers. A skip stores such a piece when it knows of no open
    /// transaction, which does not prove that there is none.
    var isBlank: Bool {
        size == RecordBatchHeader.size
            && producerBytes == ProducerSnapshot.empty.count + ArchiveSeal.overhead
    }
}

extension ObjectName {
    package var isPlaceholder: Bool { kind == .piece && token == .zero }
}

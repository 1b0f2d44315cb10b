internal import ApusPrimitives
internal import ApusRecordFormat

/// Every batch that a partition's archive has ever held, as a plain array: the untiered model.
///
/// It has gaps only below the head's start, where records were deleted before they were archived.
struct ArchivedLog {
    struct Batch {
        let stored: StoredLog.Batch
        let size: Int
        let producer: RecordBatchBuilder.Producer
        let isTransactional: Bool
        /// nil unless it is a marker.
        let commits: Bool?
        /// Of its records, in order.
        let timestamps: [Int64]

        var start: Int64 { stored.start }
        var end: Int64 { stored.end }

        init(_ batch: RecordBatch) throws(BatchError) {
            let header = batch.header
            try batch.validate(from: .log)
            (stored, size) = (StoredLog.Batch(batch), batch.bytes.count)
            producer = .init(
                id: header.producerID, epoch: header.producerEpoch,
                baseSequence: header.baseSequence)
            isTransactional = header.attributes.isTransactional
            var cursor = try batch.records(decompressionLimit: 1 << 20)
            let records = try cursor.rest()
            timestamps = records.map(\.timestamp.rawValue)
            // A marker's key is a version and a type, and type 1 commits.
            commits = header.attributes.isControl ? records.first?.key?.array.last == 1 : nil
        }

        /// The valid batches at the start of `bytes`.
        static func all(in bytes: Bytes) -> [Batch] {
            var (batches, found) = (RecordBatches(bytes), [Batch]())
            while let next = try? batches.next(), let batch = try? Batch(next) {
                found.append(batch)
            }
            return found
        }
    }

    private(set) var batches: [Batch] = []

    /// The place of the first batch that ends after `offset`.
    private func place(of offset: Int64) -> Int {
        var (low, high) = (0, batches.count)
        while low < high {
            let middle = (low + high) / 2
            if batches[middle].end > offset { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// The batches that have an offset in the range.
    func batches(from start: Int64, upTo end: Int64 = .max) -> ArraySlice<Batch> {
        start < end ? batches[place(of: start)...].prefix { $0.start < end } : []
    }

    func batch(at offset: Int64) -> Batch? { batches(from: offset, upTo: offset + 1).first }

    /// Returns what is wrong with the batch, if anything.
    ///
    /// - Parameter start: a log may have forgotten the producers of batches below it.
    mutating func add(_ batch: Batch, start: Int64) -> String? {
        if let known = batches(from: batch.start, upTo: batch.end).first {
            return known.stored == batch.stored
                ? nil : "\(known.stored.text) have changed their bytes"
        }
        let place = place(of: batch.start)
        batches.insert(batch, at: place)
        if place > 0, batches[place - 1].stored.epoch > batch.stored.epoch {
            return "\(batch.stored.text) follow a later epoch"
        }
        guard batch.commits == nil,
            let last = batches[..<place].last(where: {
                $0.producer.id == batch.producer.id && $0.commits == nil
            }),
            last.start >= start, last.producer.epoch == batch.producer.epoch
        else { return nil }
        let next = last.producer.baseSequence + Int32(last.timestamps.count)
        if batch.producer.baseSequence == next { return nil }
        // An idempotent producer goes on after the records that a known loss has taken.
        if batch.producer.baseSequence > next, !batch.isTransactional,
            batches(from: last.end, upTo: batch.start).contains(where: \.stored.isGap)
        {
            return nil
        }
        return
            "\(batch.stored.text) do not continue their producer's sequence from offset \(last.start)"
    }

    mutating func truncate(to end: Int64) { batches.removeAll { $0.end > end } }

    /// The marker that ends the batch's transaction; nil if that is not known.
    func marker(of batch: Batch) -> Batch? {
        var end = batch.start
        for next in batches(from: batch.start) {
            guard next.start == end else { return nil }
            if next.commits != nil, next.producer.id == batch.producer.id { return next }
            end = next.end
        }
        return nil
    }

    /// The offsets and times of the records in the range, without markers.
    func records(from start: Int64, upTo end: Int64) -> [(offset: Int64, time: Int64)] {
        batches(from: start, upTo: end).filter { $0.commits == nil }
            .flatMap { zip($0.start..., $0.timestamps) }.filter { $0.0 >= start && $0.0 < end }
    }
}

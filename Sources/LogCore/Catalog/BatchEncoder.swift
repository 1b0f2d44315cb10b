internal import ApusLogEngine
package import ApusPrimitives
internal import ApusRecordFormat

/// Packs the records of one append into one batch. A batch has one checksum, so after a crash all of
/// its records are there or none. Only `TopicSettings.splitBatchBytes` allows several batches.
package struct BatchEncoder {
    private let settings: TopicSettings
    private let topic: String
    /// For records without a time of their own.
    private let now: Timestamp
    /// Bytes of a batch before compression: readers unpack no more.
    private let limit: Int
    private let isTransactional: Bool

    /// - Parameter isTransactional: for a transaction of the store.
    init(
        _ settings: TopicSettings, topic: String, now: Timestamp, isTransactional: Bool = false
    ) {
        self.isTransactional = isTransactional
        self.settings = settings
        self.topic = topic
        self.now = now
        limit =
            settings.compression == .none
            ? settings.maximumBatchBytes : LogConfiguration.defaultDecompressionLimit
    }

    /// The records of `records` at `indices` (all of them, where that is nil), as one batch in memory
    /// that nobody else has.
    ///
    /// - Precondition: there is at least one.
    /// - Throws: `recordTooLarge` for a single record, `appendTooLarge` for several; `keyRequired`.
    func encode(
        _ records: [NewRecord], at indices: ArraySlice<Int>?
    ) throws(LogStoreError) -> Bytes {
        try encode(records, at: indices, stoppingAt: .max).batch
    }

    /// As `encode`, but records that do not fit in one batch become several if the settings allow it.
    func encodeSplittingIfNeeded(
        _ records: [NewRecord], at indices: ArraySlice<Int>?
    ) throws(LogStoreError) -> Bytes {
        guard let splitBytes = settings.splitBatchBytes else {
            return try encode(records, at: indices)
        }
        // Any error other than the size of the whole comes up again below.
        if let batch = try? encode(records, at: indices), batch.count <= settings.segmentBytes {
            return batch
        }
        var remaining = indices ?? ArraySlice(records.indices)
        var batches = ByteWriter(capacity: min(splitBytes, limit))
        var size = 0
        while !remaining.isEmpty {
            let (batch, count) = try encode(
                records, at: remaining, stoppingAt: min(splitBytes, limit))
            size += batch.count
            guard size <= settings.segmentBytes else {
                throw .appendTooLarge(size: size, limit: settings.segmentBytes)
            }
            batches.write(raw: batch)
            remaining = remaining.dropFirst(count)
        }
        return batches.finish()
    }

    /// One batch of as many records as fit in `fullSize` bytes uncompressed, and at least one.
    private func encode(
        _ records: [NewRecord], at indices: ArraySlice<Int>?, stoppingAt fullSize: Int
    ) throws(LogStoreError) -> (batch: Bytes, count: Int) {
        var count = indices?.count ?? records.count
        var builder = RecordBatchBuilder(
            compression: settings.codec, level: settings.compressionLevel,
            producer: isTransactional ? .embeddedStore : .none, isTransactional: isTransactional,
            capacity: min(capacity(records, indices, count), fullSize))
        for number in 0..<count {
            // Once: each access to the array copies the record, which is three retains.
            let record = records[indices.map { $0[$0.startIndex + number] } ?? number]
            let estimate = builder.sizeInBytes + record.sizeEstimate
            if estimate > fullSize {
                count = max(number, 1)
                if number > 0 { break }
            }
            // The builder must not be given more than the format has room for.
            guard estimate <= Self.sizeLimit else { throw tooLarge(estimate, count, limit) }
            try append(record, to: &builder)
            guard builder.sizeInBytes <= limit else {
                throw tooLarge(builder.sizeInBytes, count, limit)
            }
            if estimate > fullSize { break }
        }
        let batch = try build(builder)
        guard batch.count <= settings.maximumBatchBytes else {
            throw tooLarge(batch.count, count, settings.maximumBatchBytes)
        }
        return (batch, count)
    }

    /// A little more than the largest `maximumBatchBytes`, and half of what the format has room for.
    private static let sizeLimit = (1 << 30) + (1 << 20)

    private func tooLarge(_ size: Int, _ count: Int, _ limit: Int) -> LogStoreError {
        count == 1
            ? .recordTooLarge(size: size, limit: limit) : .appendTooLarge(size: size, limit: limit)
    }

    private func build(_ builder: consuming RecordBatchBuilder) throws(LogStoreError) -> Bytes {
        do throws(CompressionError) {
            return try builder.build()
        } catch {
            throw .io(path: topic, reason: "compressing records: \(error)")
        }
    }

    /// Enough for the batch in most cases: memory that need not grow is memory not copied.
    private func capacity(
        _ records: [NewRecord], _ indices: ArraySlice<Int>?, _ count: Int
    ) -> Int {
        let first = records[indices?.first ?? 0].sizeEstimate
        let (all, overflow) = first.multipliedReportingOverflow(by: count)
        return RecordBatchHeader.size + max(first, overflow ? 0 : min(all, 1 << 20))
    }

    @inline(__always)
    private func append(
        _ record: NewRecord, to builder: inout RecordBatchBuilder
    ) throws(LogStoreError) {
        if record.key == nil, settings.cleanup != .delete { throw .keyRequired(topic: topic) }
        let timestamp = record.timestamp.map { Timestamp($0) } ?? now
        if record.headers.isEmpty {
            builder.append(timestamp: timestamp, key: record.key?.bytes, value: record.value?.bytes)
        } else {
            builder.append(
                timestamp: timestamp, key: record.key?.bytes, value: record.value?.bytes,
                headers: record.headers.map { RecordHeader($0.name, $0.value?.bytes) })
        }
    }

    /// The records as one uncompressed batch. The topic's own limits are left to the broker.
    ///
    /// - Precondition: there is at least one record.
    package static func batch(
        of records: [NewRecord], topic: String, now: Timestamp
    ) throws(LogStoreError) -> Bytes {
        var settings = TopicSettings()
        settings.maximumBatchBytes = 1 << 30
        return try BatchEncoder(settings, topic: topic, now: now).encode(records, at: nil)
    }
}

extension NewRecord {
    /// Its size in a batch, and a few bytes more.
    @inline(__always)
    fileprivate var sizeEstimate: Int {
        var size = 24 + (key?.count ?? 0) + (value?.count ?? 0)
        for header in headers { size += 10 + header.name.utf8.count + (header.value?.count ?? 0) }
        return size
    }
}

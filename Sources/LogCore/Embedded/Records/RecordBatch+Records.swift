package import ApusPrimitives
package import ApusRecordFormat

// The public record types to and from batches, for modules that reach a log through a broker.

extension NewRecord {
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

extension LogRecord {
    /// The records of a batch, without those before `offset`.
    package static func records(
        of batch: RecordBatch, from offset: Int64, partition: Int
    ) throws(BatchError) -> [LogRecord] {
        var records = try batch.records(
            decompressionLimit: LogConfiguration.defaultDecompressionLimit)
        let content = records.content
        var found: [LogRecord] = []
        while let place = try records.nextPlace() {
            if place.offset.rawValue < offset { continue }
            found.append(LogRecord(place, in: content, partition: partition))
        }
        return found
    }
}

internal import ApusPrimitives
internal import ApusRecordFormat

/// A record with what its batch says of it.
struct LoggedRecord {
    let offset: Int64
    let timestamp: Timestamp
    let key: Bytes?
    let value: Bytes?
    let headers: [String: String]
    let isControl: Bool
    /// The marker that aborts its transaction is among the same bytes.
    private(set) var isAborted = false

    /// The records of the whole batches at the start of `bytes`.
    static func all(in bytes: Bytes) throws(BatchError) -> [Self] {
        var found: [Self] = []
        /// By producer, the places in `found` of its open transaction.
        var open: [ProducerID: [Int]] = [:]
        var batches = RecordBatches(bytes)
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            let (attributes, producer) = (batch.header.attributes, batch.header.producerID)
            var cursor = try batch.records(decompressionLimit: 1 << 20)
            while let record = try cursor.next() {
                if attributes.isControl {
                    // The key of a marker is a version and a type, which is 0 for an abort.
                    let isAbort = record.key?.load(at: 2, as: Int16.self) == 0
                    for index in open.removeValue(forKey: producer) ?? [] {
                        found[index].isAborted = isAbort
                    }
                } else if attributes.isTransactional {
                    open[producer, default: []].append(found.count)
                }
                var headers: [String: String] = [:]
                for header in record.headers { headers[header.key.text ?? ""] = header.value?.text }
                found.append(
                    Self(
                        offset: record.offset.rawValue, timestamp: record.timestamp,
                        key: record.key, value: record.value, headers: headers,
                        isControl: attributes.isControl))
            }
        }
        return found
    }
}

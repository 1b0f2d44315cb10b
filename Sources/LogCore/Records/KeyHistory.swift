/// The records of one key, and the version of the key after them. See `Topic.history(forKey:)`.
public struct KeyHistory: Sendable, Hashable {
    /// The records, oldest first.
    public let records: [LogRecord]
    /// The key as of these records. Pass it as `ifUnchanged` to append a decision that rests on them.
    public let version: KeyVersion
}

/// How far the records of one key reach in its partition: the condition of an append with `ifUnchanged`.
///
/// It changes with each record of that key, and with no other record. It goes back to 0 when retention
/// or compaction has removed all records of the key.
public struct KeyVersion: Sendable, Hashable {
    /// The key that it is about.
    public let key: RecordBytes
    /// One more than the offset of the key's newest record; 0 if the key has none.
    public let endOffset: Int64

    /// The version of a key whose records end at `endOffset`, by default that of a key without any.
    public init(key: RecordBytes, endOffset: Int64 = 0) {
        self.key = key
        self.endOffset = endOffset
    }

    /// The version of a key whose newest record is `record`, or that has none.
    public init(key: RecordBytes, after record: LogRecord?) {
        self.init(key: key, endOffset: record.map { $0.offset &+ 1 } ?? 0)
    }

    /// The records, with this key for those that have none.
    ///
    /// - Throws: `invalidSettings` for a record of another key.
    func keyed(_ records: [NewRecord]) throws(LogStoreError) -> [NewRecord] {
        var records = records
        for index in records.indices where records[index].key != key {
            guard records[index].key == nil else {
                throw .invalidSettings(
                    "record \(index) has another key than ifUnchanged: append records of several "
                        + "keys in a transaction")
            }
            records[index].key = key
        }
        return records
    }
}

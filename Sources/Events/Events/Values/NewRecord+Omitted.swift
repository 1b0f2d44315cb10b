internal import LogCore

extension NewRecord {
    /// This dead letter as the client writes one that is too large: it says only where its record is and why
    /// that failed. A short key is kept, and the value is empty, because a compacted topic needs a key and
    /// would take null for a deletion.
    var withoutContents: NewRecord {
        NewRecord(
            RecordBytes(), key: key.map { $0.count <= 1024 ? $0 : RecordBytes() },
            headers: headers.filter { $0.name.hasPrefix("kafka_dlt-") }
                + [LogHeader("apus_dlt-omitted", "too large")])
    }
}

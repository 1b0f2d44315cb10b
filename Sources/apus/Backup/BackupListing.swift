internal import ApusClusterBackup
internal import ApusPrimitives

/// `apus restore --list`: a row for each topic of the latest backup, and then of each kept copy.
enum BackupListing {
    private struct Row {
        let kept: UInt32?
        let time: Timestamp
        /// nil for a kept copy that has only settings.
        var topic: ClusterBackup.Topic?
        var bytes: Int64 = 0
    }

    static func write(_ manifest: ClusterBackup, _ session: ClusterSession) {
        let listing = Listing<Row>([
            .init("TOPIC", "topic") { .text($0.topic?.name) },
            .init("KEPT", "kept") { .number($0.kept.map { Int64($0) }) },
            .init("PARTITIONS", "partitions") { .count(Int64($0.topic?.partitionCount ?? 0)) },
            .init("BYTES", "bytes") { .bytes($0.bytes) },
            .init("AS-OF", "asOf") { .text(UTCTime.text($0.time)) },
            .init(nil, "time") { .number($0.time.rawValue) },
        ])
        let kept = manifest.kept.flatMap { rows(of: $0.backup, kept: $0.number) }
        listing.write(rows(of: manifest, kept: nil) + kept, session)
    }

    private static func rows(of backup: ClusterBackup, kept: UInt32?) -> [Row] {
        if kept != nil, backup.userTopics.isEmpty { return [Row(kept: kept, time: backup.time)] }
        return backup.userTopics.map { topic in
            Row(
                kept: kept, time: backup.time, topic: topic,
                bytes: backup.byteCount(of: topic))
        }
    }
}

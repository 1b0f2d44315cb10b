import LogCore

// Uses what this release declared and its guide does not show.

func limits(_ settings: inout TopicSettings) -> Int {
    settings.batchBytes = 4096
    settings.maximumRecordBytes = 1000
    return settings.batchBytes + settings.maximumRecordBytes
}

func streams(_ cursor: Cursor, _ topic: Topic, _ partition: LogPartition) -> [RecordStream] {
    [
        topic.follow(cursor), topic.follow(cursor, startingAt: .latest), topic.records(cursor),
        topic.records(cursor, startingAt: .latest), partition.follow(cursor),
        partition.follow(cursor, startingAt: .latest), topic.records(),
    ]
}

func commitBlocking(_ cursor: Cursor, _ record: LogRecord, _ topic: Topic) throws {
    try cursor.commit(after: record, in: topic)
    try cursor.commit(after: [record], in: topic)
}

func isSynced(_ durability: Durability) -> Bool {
    switch durability {
    case .pageCache: false
    case .synced: true
    }
}

/// The forms for async code. Each does what its namesake does, on the store's own threads. Appends and transactions
/// reach a topic in the order in which they were called.
extension Topic {
    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil, durability: Durability? = nil
    ) async throws -> Appended {
        try await append(
            NewRecord(value, key: key, headers: headers, timestamp: timestamp),
            durability: durability)
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ record: NewRecord, durability: Durability? = nil
    ) async throws -> Appended {
        try await append([record], durability: durability)[0]
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ records: [NewRecord], durability: Durability? = nil,
        partitioner: (@Sendable (_ record: NewRecord, _ partitions: Int) -> Int)? = nil
    ) async throws -> [Appended] {
        try await store.appendInOrder(to: [core], isSynced: core.isSynced(durability)) { [core] in
            [try LogStore.Write(records, to: core, by: partitioner)]
        }
    }

    /// Runs an append that encodes its records only when its turn has come, because it may not be wanted then.
    nonisolated(nonsending) func appendInOrder(
        _ durability: Durability?, _ append: @escaping @Sendable (TopicCore) throws -> Appended
    ) async throws -> Appended {
        try await store.appendInOrder(to: [core], isSynced: core.isSynced(durability)) { [core] in
            [LogStore.Write(topic: core) { [try append(core)] }]
        }[0]
    }

    /// As the form that blocks.
    public func newestValue(
        forKey key: RecordBytes
    ) async throws -> RecordBytes? {
        try await store.disk.run {
            try self.newestValue(forKey: key)
        }
    }

    /// As the form that blocks.
    public func update(_ settings: TopicSettings) async throws {
        try await store.disk.run { try self.update(settings) }
    }
}

/// The forms for async code. Each does what its namesake does, on the store's own threads.
extension LogPartition {
    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [],
        timestamp: Int64? = nil, expectedEndOffset: Int64? = nil, durability: Durability? = nil
    ) async throws -> Appended {
        let record = NewRecord(value, key: key, headers: headers, timestamp: timestamp)
        return try await append(
            [record], expectedEndOffset: expectedEndOffset, durability: durability)
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ records: [NewRecord], expectedEndOffset: Int64? = nil, durability: Durability? = nil
    ) async throws -> Appended {
        if expectedEndOffset == nil, !records.isEmpty {
            let (core, topic, store) = (core, topic.core, topic.store)
            return try await store.appendInOrder(to: [topic], isSynced: topic.isSynced(durability))
            {
                [try LogStore.Write(records, to: core, of: topic)]
            }[0]
        }
        return try await topic.appendInOrder(durability) { [core] topic in
            try core.append(records, topic.settings, expected: expectedEndOffset)
        }
    }

    /// As the form that blocks.
    public func read(
        from position: ReadPosition, maxRecords: Int = 1000, maxBytes: Int = 1 << 20
    ) async throws -> [LogRecord] {
        try await topic.store.disk.run {
            try self.read(from: position, maxRecords: maxRecords, maxBytes: maxBytes)
        }
    }

    /// As the form that blocks.
    public func offset(of position: ReadPosition) async throws -> Int64 {
        try await topic.store.disk.run {
            try self.offset(of: position)
        }
    }

    /// As the form that blocks.
    public func newestRecord(
        forKey key: RecordBytes
    ) async throws -> LogRecord? {
        try await topic.store.disk.run {
            try self.newestRecord(forKey: key)
        }
    }

    /// As the form that blocks.
    public func newestValue(
        forKey key: RecordBytes
    ) async throws -> RecordBytes? {
        try await newestRecord(forKey: key)?.value
    }

    /// As the form that blocks.
    public func deleteRecords(before offset: Int64) async throws {
        try await topic.store.disk.run {
            try self.deleteRecords(before: offset)
        }
    }
}

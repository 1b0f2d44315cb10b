/// Streams by key. Each call works on the partition that the key goes to by default.
extension Topic {
    /// The records of one key, oldest first: the events of one entity.
    ///
    ///     let history = try accounts.history(forKey: "ann")
    ///     guard balance(history.records) >= 20 else { … }
    ///     try accounts.append("-20", ifUnchanged: history.version)
    ///
    /// With `TopicSettings.indexesKeys` it reads only these records. Otherwise it reads the whole
    /// partition. Records that retention or compaction has removed are not part of it.
    ///
    /// - Parameters:
    ///   - offset: skips the records below it. The `version.endOffset` of one call continues it.
    ///   - maxRecords: how many at most. If there are more, `version` is that of the last one returned.
    /// - Throws: `storageFull` while the marker of a committed transaction does not fit; `damaged`, `io`.
    public func history(
        forKey key: RecordBytes, from offset: Int64 = 0, maxRecords: Int = .max
    ) throws -> KeyHistory {
        try partition(forKey: key).history(forKey: key, from: offset, maxRecords: maxRecords)
    }

    /// Appends one record with the key of `version`. As the form for several.
    @discardableResult
    public func append(
        _ value: RecordBytes?, headers: [LogHeader] = [], timestamp: Int64? = nil,
        ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) throws -> Appended {
        let record = NewRecord(value, key: version.key, headers: headers, timestamp: timestamp)
        return try append([record], ifUnchanged: version, durability: durability)
    }

    /// Appends records of one key as one batch, if that key is still at `version`. Records of other
    /// keys, appended meanwhile or at the same time, never make it fail.
    ///
    /// Records without a key get that of `version`. Afterwards the key's `endOffset` is the upper
    /// bound of the result's `offsets`.
    ///
    /// - Throws: `unexpectedEndOffset` if the key has changed, `invalidSettings` for a record of another
    ///   key, or a key that `addPartitions` has moved away from its records: nothing was appended. Also what `append(_:durability:)` throws.
    @discardableResult
    public func append(
        _ records: [NewRecord], ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) throws -> Appended {
        let partition = try partition(forKey: version.key)
        try core.requireUnmoved(version.key, in: partition.index)
        return try partition.append(records, ifUnchanged: version, durability: durability)
    }

    /// As the form that blocks.
    public func history(
        forKey key: RecordBytes, from offset: Int64 = 0, maxRecords: Int = .max
    ) async throws -> KeyHistory {
        try await partition(forKey: key).history(forKey: key, from: offset, maxRecords: maxRecords)
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ value: RecordBytes?, headers: [LogHeader] = [], timestamp: Int64? = nil,
        ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) async throws -> Appended {
        let record = NewRecord(value, key: version.key, headers: headers, timestamp: timestamp)
        return try await append([record], ifUnchanged: version, durability: durability)
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ records: [NewRecord], ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) async throws -> Appended {
        let partition = try partition(forKey: version.key).core
        return try await appendInOrder(durability) { topic in
            try topic.requireUnmoved(version.key, in: partition.index)
            return try partition.append(records, topic.settings, ifUnchanged: version)
        }
    }
}

/// Streams by key, for a program that chooses partitions itself.
extension LogPartition {
    /// As `Topic.history(forKey:from:maxRecords:)`, in this partition.
    public func history(
        forKey key: RecordBytes, from offset: Int64 = 0, maxRecords: Int = .max
    ) throws -> KeyHistory {
        try core.history(
            of: key, from: offset, maxRecords: maxRecords, isIndexed: topic.settings.indexesKeys)
    }

    /// As `Topic.append(_:ifUnchanged:durability:)`, in this partition.
    @discardableResult
    public func append(
        _ records: [NewRecord], ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) throws -> Appended {
        let appended = try core.append(records, topic.settings, ifUnchanged: version)
        if topic.core.isSynced(durability) {
            try topic.core.synchronize([appended])
        }
        return appended
    }

    /// As the form that blocks.
    public func history(
        forKey key: RecordBytes, from offset: Int64 = 0, maxRecords: Int = .max
    ) async throws -> KeyHistory {
        try await topic.store.disk.run {
            try self.history(forKey: key, from: offset, maxRecords: maxRecords)
        }
    }

    /// As the form that blocks.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ records: [NewRecord], ifUnchanged version: KeyVersion, durability: Durability? = nil
    ) async throws -> Appended {
        try await topic.appendInOrder(durability) { [core] topic in
            try core.append(records, topic.settings, ifUnchanged: version)
        }
    }
}

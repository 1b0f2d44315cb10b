internal import ApusLogEngine
internal import ApusPrimitives

// What a reader needs that keeps its own positions in several topics. These calls block.

extension Topic {
    /// Differs from the id of an earlier topic of this name. A broker that adopts the topic keeps it.
    package var id: String { "\(core.id)" }

    /// Where readers stop in each partition, at one moment.
    package func stableEnds() throws -> [Int64] {
        if let missing = core.firstMissing { throw missing }
        return try PartitionCore.stableEnds(core.present)
    }
}

extension LogPartition {
    /// The next committed records, and the offset to go on at, which is past any markers after them.
    /// There are no records only at the present end.
    package func chunk(from offset: Int64) throws -> (records: [LogRecord], next: Int64) {
        if let ending = core.ending { throw ending }
        let chunk = try core.read(from: offset, maxBytes: StoreLog.chunkBytes)
        return (chunk.records, chunk.next)
    }

    /// Lets the key index use up to this much memory, a byte for each record, to find newest values with
    /// fewer reads. It holds until the store is closed, and does not block.
    package func allowKeyFilters(ofBytes count: Int) { core.keyIndex.allowFilters(ofBytes: count) }

    /// The size of its segments.
    package func sizeInBytes() throws -> Int {
        try core.calling { () throws(LogError) in try core.log.extent.sizeInBytes }
    }

    /// Watches these partitions from now on. It does not block.
    package static func watch(_ partitions: [LogPartition]) -> AppendWatch {
        AppendWatch(partitions.map(\.core))
    }
}

extension LogStore {
    /// As `topic`, but it opens no files, and so does not block.
    package func untouchedTopic(_ name: String) throws -> Topic {
        guard let core = try withState({ $0.topics[name] }) else {
            throw LogStoreError.unknownTopic(name)
        }
        return Topic(store: self, core: core)
    }

    /// Hands a reader's warning to `Options.onMessage`, or else writes it to standard error.
    package func warn(_ message: String) {
        let isUnheard = (world.log as? MessageLog)?.hasListener == false
        guard isUnheard else { return world.log(.warn, message) }
        StandardErrorLog(minimum: .warn).write(.warn, message)
    }

    /// Makes the async calls do their work on the caller's thread, so that a simulation decides its order.
    package func runAsyncCallsInline() {
        disk.runInline()
        committing.runInline()
    }
}

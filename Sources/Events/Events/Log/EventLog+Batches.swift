package import LogCore

extension EventLog {
    /// nil if the topic does not exist.
    package func facts(of topic: String) async throws -> TopicFacts? {
        do { return try await backend.describe(topic) } catch let error as EventLogError
            where error.kind == .unknownTopic
        {
            return nil
        }
    }

    /// Returns when a record that has been read is as durable as its topic makes it. Only a store shows records before that.
    package func awaitDurability(of record: LogRecord, in topic: String) async throws {
        do {
            try await backend.store?.awaitSync(
                ofPartition: record.partition, in: topic, before: record.offset + 1)
        } catch {
            throw EventLogError.wrapping(error)
        }
    }

    /// Reads until the stop point, or until `take` returns false.
    ///
    /// - Parameter offsets: by partition. Further partitions are read from their beginning.
    package nonisolated(nonsending) func readBatches(
        of topic: String, from offsets: [Int64], until stop: StopPoint,
        _ take: nonisolated(nonsending) ([LogRecord]) async throws -> Bool
    ) async throws {
        try await backend.read(ReadRequest(topic: topic, start: .offsets(offsets), stop: stop)) {
            feed in
            while let records = try await feed.next(limit: nil), try await take(records) {
                try Task.checkCancellation()
            }
        }
    }
}

internal import ApusPrimitives

/// Retention by `TopicSettings.deletesAfterCursors`.
extension LogStore {
    /// Moves the start of each partition up to its slowest cursor. An error in the cursors' log or in
    /// a partition is logged, and keeps the records.
    func deletePassedRecords() throws(LogStoreError) {
        let topics = try withState { Array($0.topics.values) }
            .filter { !$0.settings.deletesAfterCursors.isEmpty }
        if topics.isEmpty { return }
        do throws(LogStoreError) {
            try readyCursors(forCommit: false)
            // A position that a power cut could take back must not delete anything.
            let durable = Self.byTopic(try cursors.durablePositions())
            // With the lock, so that a cursor that has just been moved back keeps its records.
            cursors.withPositions { positions in
                let current = Self.byTopic(positions)
                for topic in topics {
                    deletePassedRecords(
                        of: topic, durable[topic.name] ?? [:], current[topic.name] ?? [:])
                }
            }
        } catch {
            if error == .closed { throw error }
            world.log(.warn, "records that cursors have passed are kept for now: \(error)")
        }
    }

    private typealias Positions = [CursorTable.Key: Int64]

    private static func byTopic(_ positions: Positions) -> [ExactString: Positions] {
        var topics: [ExactString: Positions] = [:]
        for (key, offset) in positions where !key.isEnd {
            topics[key.topic, default: [:]][key] = offset
        }
        return topics
    }

    private func deletePassedRecords(
        of topic: TopicCore, _ durable: Positions, _ current: Positions
    ) {
        let named = topic.settings.deletesAfterCursors
        if named.isEmpty { return }
        // Cursor names are ASCII.
        let names = named.union(current.keys.lazy.filter { $0.topicID == topic.id }.map(\.cursor))
        for partition in topic.present {
            var slowest = Int64.max
            for name in names {
                let key = Cursor(name: name, store: self).key(partition)
                slowest = min(slowest, durable[key] ?? 0, current[key] ?? 0)
                if slowest == 0 { break }
            }
            if slowest == 0 { continue }
            do throws(LogStoreError) {
                try partition.deleteRecords(before: slowest)
            } catch {
                if partition.ending != nil { continue }
                world.log(.warn, "retention of log \(partition.log.topicPartition): \(error)")
            }
        }
    }
}

internal import LogCore

/// What a sink's group keeps beside each position.
package enum SinkStamp {
    private static let prefix = "apus-sink:"

    /// - Parameter durable: the offset that the sink itself has last named.
    static func text(for durable: Int64?) -> String { prefix + (durable.map { "\($0)" } ?? "") }

    package static func isStamp(_ text: String) -> Bool { text.hasPrefix(prefix) }
}

/// Decides where a sink goes on in one partition: at its name's position, or at the offset that its target keeps.
struct SinkStart {
    let partition: EventPartition
    let position: Int64
    /// nil on a store, and without a committed position.
    private let stamp: String?
    /// Whether the name has no committed position.
    private let isNew: Bool

    /// - Parameter positions: where the feed would go on.
    static func of(_ positions: [(Place, Int64)], as name: String, _ backend: any EventBackend)
        async throws -> [SinkStart]
    {
        let topics = Set(positions.map(\.0.topic)).sorted()
        var starts: [SinkStart] = []
        for (topic, facts) in zip(topics, topics.isEmpty ? [] : try await backend.describe(topics))
        {
            let committed = try await backend.committedPositions(of: name, in: topic)
            for (place, position) in positions where place.topic == topic {
                let stamp = committed[place.partition]?.metadata
                let isMoved = stamp.map(SinkStamp.isStamp) == false
                let partition = EventPartition(
                    topic: topic, partition: place.partition, topicID: facts.id,
                    movedTo: isMoved ? position : nil)
                starts.append(
                    SinkStart(
                        partition: partition, position: position, stamp: stamp,
                        isNew: committed[place.partition] == nil))
            }
        }
        return starts
    }

    /// The start of a partition that was truncated at `offset`, below what the target has taken.
    func moved(to offset: Int64) -> SinkStart {
        let moved = EventPartition(
            topic: partition.topic, partition: partition.partition, topicID: partition.topicID,
            movedTo: offset)
        return SinkStart(partition: moved, position: offset, stamp: stamp, isNew: isNew)
    }

    /// - Parameter kept: the next offset according to the target.
    func offset(given kept: Int64?, _ backend: any EventBackend, _ hooks: ConnectorHooks)
        async throws -> Int64
    {
        guard let kept else {
            if hooks.targetKeepsOffsets, let stamp, stamp != SinkStamp.text(for: nil) {
                hooks.warn(
                    "the target has no offset for \(partition), so it may lack what the sink has written before offset "
                        + "\(position); to write all again, stop the sink and reset its offsets")
            }
            return hooks.startsAtEnd && isNew
                ? try await end(backend, includingOpen: false) : position
        }
        if kept == position || stamp == SinkStamp.text(for: kept) { return position }
        let end = try await end(backend, includingOpen: true)
        // A cursor cannot say that an operator has moved it.
        let remedy = backend.store == nil ? "set the sink's offset" : "set the target's offset"
        guard kept <= end else {
            throw EventLogError(
                .offsetOutOfRange,
                "the target has taken \(partition) up to offset \(kept), but that partition ends at \(end), so the log "
                    + "has lost records; \(remedy) to where it should go on")
        }
        let start = try await backend.offsets(of: partition.topic, at: .earliest)[
            partition.partition]
        if kept >= start {
            if isNew {
                hooks.inform(
                    "the sink goes on at offset \(kept) of \(partition), which its target has kept")
            }
            return kept
        }
        guard backend.store != nil else {
            throw EventLogError(
                .offsetOutOfRange,
                "the target needs \(partition) from offset \(kept) on, but the records before \(start) have been "
                    + "deleted; to go on without them, \(remedy) to \(start)")
        }
        // Without a stamp, the deleted offsets may have been those of markers.
        hooks.warn(
            "the target ends at offset \(kept) of \(partition), and all before \(start) has been deleted"
        )
        return start
    }

    private func end(_ backend: any EventBackend, includingOpen: Bool) async throws -> Int64 {
        let number = partition.partition
        return try await backend.ends(
            of: partition.topic, partitions: number + 1, includingOpen: includingOpen)[number]
    }
}

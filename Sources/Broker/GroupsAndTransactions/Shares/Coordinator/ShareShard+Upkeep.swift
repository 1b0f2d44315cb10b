internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Keeps the log short. Every `pruneInterval` a round visits all share partitions, a few in each step.
extension ShareShard {
    enum Upkeep {
        /// No timer is set, because there is nothing in the log.
        case idle
        case waiting
        /// - Parameter rewrites: whether old snapshots are written again in this round.
        case visiting(from: SharePartitionKey?, rewrites: Bool)
    }

    private static let visitsPerStep = 100
    /// Followers do not flush before they delete. This delay lets their kernels write the snapshots.
    private static let pruneDelay: Int64 = 60_000

    mutating func scheduleUpkeep(at now: ShardTime) -> [Effect] {
        guard case .idle = upkeep else { return [] }
        upkeep = .waiting
        return [.setTimer(.upkeep, at: now.monotonic.adding(milliseconds: settings.pruneInterval))]
    }

    package mutating func fired(_ timer: Timer, at now: ShardTime) -> [Effect] {
        if case .prune(let offset) = timer { return [.order(offset)] }
        switch upkeep {
        case .idle: return []
        case .waiting:
            // If the log has nothing but the latest snapshots, new ones would free nothing.
            let rewrites = logEnd.distance(from: oldestNeeded) > Int64(entries.count)
            return visit(from: entries.keys.first { _ in true }, rewrites: rewrites, at: now)
        case .visiting(let key?, let rewrites): return visit(from: key, rewrites: rewrites, at: now)
        case .visiting(nil, _):
            upkeep = .idle
            let delay = min(Self.pruneDelay, settings.pruneInterval / 2)
            let time = now.monotonic.adding(milliseconds: delay)
            return [.setTimer(.prune(before: oldestNeeded), at: time)]
                + (entries.count == 0 ? [] : scheduleUpkeep(at: now))
        }
    }

    private var oldestNeeded: Offset { entries.values.lazy.map(\.snapshotOffset).min() ?? logEnd }

    /// Deleted topics are looked for only here. Right after loading, this broker's metadata may be
    /// older than the log, and a topic that is missing from it may be new.
    private mutating func visit(
        from first: SharePartitionKey?, rewrites: Bool, at now: ShardTime
    ) -> [Effect] {
        var keys = first.map { Array(entries.keys.from($0).prefix(Self.visitsPerStep + 1)) } ?? []
        let next = keys.count > Self.visitsPerStep ? keys.removeLast() : nil
        upkeep = .visiting(from: next, rewrites: rewrites)
        let cold = Timestamp(now.stamp.rawValue - settings.coldSnapshotAge)
        var effects: [Effect] = []
        for key in keys {
            guard let entry = entries[key] else { continue }
            if cluster.topic(key.topic) == nil {
                effects.append(.append(ShareAppend(record: .snapshot(of: key, nil))))
            } else if rewrites, entry.snapshotTime <= cold || entry.snapshotTime > now.stamp {
                effects.append(snapshot(of: key, entry, at: now))
            }
        }
        return effects + [.setTimer(.upkeep, at: now.monotonic)]
    }
}

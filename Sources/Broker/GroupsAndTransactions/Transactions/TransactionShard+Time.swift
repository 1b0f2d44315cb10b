internal import ApusMetadata
internal import ApusPrimitives

/// What time does to transactions: those that take too long are aborted, and ids that nobody uses
/// are forgotten.
extension TransactionShard {
    func scheduleTimeouts(_ now: ShardTime, _ effects: inout [TransactionEffect]) {
        let time = now.monotonic.adding(milliseconds: settings.timeoutInterval)
        effects.append(.setTimer(.timeouts, at: time))
    }

    /// How many transactions a step aborts. The rest of a round follows at once, in steps of their own.
    private static let abortLimit = 200

    /// Whoever has the producer's epoch is fenced by it.
    mutating func abortLateTransactions(_ now: ShardTime, _ effects: inout [TransactionEffect]) {
        func isLate(_ id: String) -> Bool {
            guard let producer = entries[id]?.producer, case .ongoing = producer.phase else {
                return false
            }
            return producer.start.rawValue.saturating(plus: Int64(producer.timeout))
                < now.wall.rawValue
        }
        if lateIDs.isEmpty {
            let late = ongoing.filter { isLate($0.text) }.sortedTexts
            if let first = late.first, let timeout = entries[first]?.producer.timeout {
                let others = late.count > 1 ? ", and so are \(late.count - 1) others" : ""
                effects.append(
                    .note(
                        .info,
                        "the transaction of '\(first)' is aborted: it took more than \(timeout) ms\(others)"
                    ))
            }
            lateIDs = late[...]
        }
        // One may have ended since the round began.
        for id in lateIDs.prefix(Self.abortLimit) where isLate(id) {
            guard let producer = entries[id]?.producer else { continue }
            effects.append(
                append(
                    producer.ending(.abort, fencing: true, at: now.wall), of: id, lastEpoch: .none,
                    .upkeep))
        }
        lateIDs = lateIDs.count > Self.abortLimit ? lateIDs.dropFirst(Self.abortLimit) : []
        if lateIDs.isEmpty { return scheduleTimeouts(now, &effects) }
        effects.append(.setTimer(.timeouts, at: now.monotonic))
    }

    func scheduleExpiry(_ now: ShardTime, _ effects: inout [TransactionEffect]) {
        let time = now.monotonic.adding(milliseconds: settings.idExpiryInterval)
        effects.append(.setTimer(.expiry, at: time))
    }

    /// How many ids a step looks at. The rest of a round follows at once, in steps of their own.
    private static let expiryLimit = 1_000

    mutating func expireIDs(_ now: ShardTime, _ effects: inout [TransactionEffect]) {
        var looked = 0
        for id in entries.keys.from(expiryPosition ?? "") {
            if looked == Self.expiryLimit {
                expiryPosition = id
                effects.append(.setTimer(.expiry, at: now.monotonic))
                return
            }
            looked += 1
            if let entry = entries[id], entry.isUnused(since: now.wall, settings.idExpiration) {
                effects.append(append(nil, of: id.text, lastEpoch: .none, .upkeep))
            }
        }
        expiryPosition = nil
        scheduleExpiry(now, &effects)
    }
}

extension TransactionShard.Entry {
    fileprivate func isUnused(since now: Timestamp, _ expiration: Int64) -> Bool {
        switch producer.phase {
        case .ongoing, .ending: false
        case .empty, .ended:
            producer.changed.rawValue.saturating(plus: expiration) <= now.rawValue
        }
    }
}

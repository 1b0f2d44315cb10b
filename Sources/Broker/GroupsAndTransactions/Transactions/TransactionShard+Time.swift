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
            deadlines[id.exact].map { $0 < now.monotonic } ?? false
        }
        if lateIDs.isEmpty {
            let late = deadlines.keys.filter { isLate($0.text) }.sortedTexts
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
                    producer.ending(.abort, fencing: true, at: now.stamp), of: id, lastEpoch: .none,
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
            if let entry = entries[id], entry.isUnused(at: now.cluster, settings.idExpiration) {
                effects.append(append(nil, of: id.text, lastEpoch: .none, .upkeep))
            }
        }
        expiryPosition = nil
        scheduleExpiry(now, &effects)
    }
}

extension TransactionalProducer {
    /// The milliseconds that are left to a transaction that was loaded, or -1 if it is late. They never
    /// exceed its time-out, whatever its stored start says.
    func timeLeft(at now: ClusterTime) -> Int64 {
        guard now.isConfirmed else { return Int64(timeout) }
        let left = start.rawValue.saturating(plus: Int64(timeout)).saturating(
            plus: -now.earliest.rawValue)
        return max(min(left, Int64(timeout)), -1)
    }
}

extension TransactionShard.Entry {
    fileprivate func isUnused(at now: ClusterTime, _ expiration: Int64) -> Bool {
        switch producer.phase {
        case .ongoing, .ending: false
        case .empty, .ended:
            now.hasReached(Timestamp(producer.changed.rawValue.saturating(plus: expiration)))
        }
    }
}

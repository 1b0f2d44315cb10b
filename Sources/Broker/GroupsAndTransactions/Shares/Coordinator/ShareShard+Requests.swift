internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// What the share coordinator is asked to do with a share partition.
package enum ShareStateOperation: Equatable, Sendable {
    case initialize(stateEpoch: Int32, startOffset: Offset, progress: ShareProgress = .empty)
    case read(LeaderEpoch)
    case write(SharePartitionState)
    /// Leaves a state with a higher epoch alone: a deletion may arrive after the group was created again.
    /// Kafka sends no epoch.
    case delete(stateEpoch: Int32?)
    case summary
    /// A summary that has the ranges and spans too. Unlike a read, it fences nobody.
    case copy

    package var isDeletion: Bool { if case .delete = self { true } else { false } }
}

/// The state for a read or a summary; `.absent` for the other operations.
package typealias ShareStateOutcome = Result<SharePartitionState, Refusal>

extension ShareShard {
    /// The `size` of one share partition. Its snapshot then fits the default `message.max.bytes`.
    package static let rangeLimit = 40_000
    /// Ranges that a share partition may have while memory is used up.
    package static let fewRanges = 64

    private enum Decision {
        case answer(SharePartitionState)
        case append(ShareAppend)
    }

    package func handle(
        _ operation: ShareStateOperation, on key: SharePartitionKey, _ call: ShardCall
    ) -> [Effect] {
        do throws(Refusal) {
            switch try decide(operation, on: key, at: call.now.stamp) {
            case .answer(let state): return [.answer(call.ticket, Answer(outcome: .success(state)))]
            case .append(var append):
                append.ticket = call.ticket
                return [.append(append)]
            }
        } catch {
            return [.answer(call.ticket, Answer(outcome: .failure(error)))]
        }
    }

    private func decide(
        _ operation: ShareStateOperation, on key: SharePartitionKey, at now: Timestamp
    ) throws(Refusal) -> Decision {
        guard !key.group.text.isEmpty, key.group.text.fitsRecord, key.partition.rawValue >= 0 else {
            throw Refusal(.invalidRequest, "the group id or the partition is invalid")
        }
        guard operation.isDeletion || cluster.topic(key.topic)?[key.partition] != nil else {
            throw Refusal(
                .unknownTopicOrPartition, "topic \(key.topic) has no partition \(key.partition)")
        }
        switch operation {
        case .initialize(let epoch, let start, let progress):
            let state = try SharePartitionState(stateEpoch: epoch, startOffset: start, progress)
            return try initialize(key, to: state, at: now)
        case .read(let epoch): return try read(key, leaderEpoch: epoch)
        case .write(let change): return try write(key, change)
        case .delete(let epoch):
            guard let entry = entries[key], entry.state.stateEpoch <= epoch ?? .max else {
                return .answer(.absent)
            }
            return .append(ShareAppend(record: .snapshot(of: key, nil)))
        case .summary: return .answer(entries[key]?.state.summary(at: now) ?? .absent)
        case .copy:
            var state = entries[key]?.state ?? .absent
            state.held = state.summary(at: now).held
            return .answer(state)
        }
    }

    private func initialize(
        _ key: SharePartitionKey, to initial: SharePartitionState, at now: Timestamp
    ) throws(Refusal) -> Decision {
        let (stateEpoch, startOffset) = (initial.stateEpoch, initial.startOffset)
        guard stateEpoch >= 0, startOffset >= .none else {
            throw Refusal(.invalidRequest, "the state epoch or the start offset is negative")
        }
        let entry = entries[key]
        if let entry {
            if stateEpoch < entry.state.stateEpoch { throw fenced(stateEpoch, by: entry) }
            // A repeat may arrive late, and must not discard what was stored meanwhile. Kafka 4.3
            // resets offsets without raising the epoch, so another start offset is not a repeat.
            if stateEpoch == entry.state.stateEpoch,
                startOffset == .none || startOffset == entry.initialOffset
            {
                return .answer(.absent)
            }
        } else if memory.isUsedUp {
            throw Self.outOfMemory
        }
        var state = initial
        // Dropping the progress repeats records. A refusal would hold up a standby's points, and its promotion.
        if memory.isUsedUp, state.size > max(entry?.state.size ?? 0, Self.fewRanges) {
            (state.ranges, state.dueSpans, state.deliveryCompleteCount) = ([], [], 0)
        }
        state.leaderEpoch = entry?.state.leaderEpoch ?? .none
        let value = ShareSnapshotValue(
            state, epoch: entry.map { $0.snapshotEpoch &+ 1 } ?? 0, created: now, written: now)
        return .append(ShareAppend(record: .snapshot(of: key, value), isInitial: true))
    }

    private func read(_ key: SharePartitionKey, leaderEpoch: LeaderEpoch) throws(Refusal)
        -> Decision
    {
        let entry = try entry(of: key, for: leaderEpoch)
        var state = entry.state
        if state.leaderEpoch == leaderEpoch { return .answer(state.recounted) }
        state.leaderEpoch = leaderEpoch
        // The new leader may be one that does not count its writes.
        state.sequence = 0
        let answer = state.recounted
        state.ranges = []
        state.dueSpans = []
        return .append(
            ShareAppend(
                record: .update(of: key, state, snapshotEpoch: entry.snapshotEpoch), answer: answer)
        )
    }

    private func write(
        _ key: SharePartitionKey, _ change: SharePartitionState
    ) throws(Refusal) -> Decision {
        guard change.stateEpoch >= 0, change.startOffset >= .none,
            change.deliveryCompleteCount >= -1, change.size <= Self.rangeLimit,
            change.ranges.allSatisfy(\.isValid)
        else { throw Refusal(.invalidRequest, "the state is invalid, or has too many ranges") }
        let entry = try entry(of: key, for: change.leaderEpoch)
        // A leader gets the epoch from here, so a higher one is that of a deleted group.
        if change.stateEpoch != entry.state.stateEpoch {
            throw fenced(change.stateEpoch, by: entry)
        }
        // A write that was given up may arrive after a later one, and would bring finished records back.
        if change.leaderEpoch == entry.state.leaderEpoch, change.sequence < entry.state.sequence {
            throw Refusal(.fencedStateEpoch, "a later write has been stored")
        }
        // Kafka replays an update's start offset and count as they are, so they must be final.
        var update = change
        (update.startOffset, update.deliveryCompleteCount) = entry.state.progress(after: change)
        update = update.normalized

        let (count, isShort) = (entry.state.size, memory.isUsedUp)
        let limit = max(isShort ? Self.fewRanges : Self.rangeLimit, count)
        // Most writes are too small to reach the limit, and are merged only when replayed.
        if 2 * (count + update.size) > limit {
            var merged = entry.state
            merged.merge(update)
            if merged.size > limit {
                throw isShort
                    ? Self.outOfMemory
                    : Refusal(.invalidRequest, "a share partition has at most \(limit) ranges")
            }
        }
        return .append(
            ShareAppend(record: .update(of: key, update, snapshotEpoch: entry.snapshotEpoch)))
    }

    /// The entry, if the leader of this epoch may use it.
    private func entry(of key: SharePartitionKey, for epoch: LeaderEpoch) throws(Refusal) -> Entry {
        if epoch < .zero { throw Refusal(.invalidRequest, "the leader epoch is negative") }
        guard let entry = entries[key] else {
            throw Refusal(.invalidRequest, "the share partition is not initialized")
        }
        if epoch < entry.state.leaderEpoch {
            throw Refusal(
                .fencedLeaderEpoch, "leader epoch \(epoch) is older than \(entry.state.leaderEpoch)"
            )
        }
        return entry
    }

    private func fenced(_ stateEpoch: Int32, by entry: Entry) -> Refusal {
        Refusal(
            .fencedStateEpoch, "the state epoch is \(entry.state.stateEpoch), not \(stateEpoch)")
    }

    private static var outOfMemory: Refusal {
        Refusal(
            .coordinatorNotAvailable,
            "the share coordinator is out of memory: delete unused share groups, or raise memory.max"
        )
    }
}

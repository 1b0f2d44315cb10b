internal import ApusMetadata
internal import ApusPrimitives

/// From when on the retention of a group's offsets in a topic counts.
enum RetentionStart {
    /// The group holds on to them.
    case never
    /// Each from its commit.
    case commit
    case time(Timestamp)
}

/// How far a round of expiry has come. It goes through all groups in the order of their ids, and
/// through the topics of each.
struct OffsetExpiry: Sendable {
    /// The group that is looked at, or was looked at last; nil before the first.
    var group: String?
    /// Its topics that are still to be looked at, the next one last.
    var topics: [String] = []
    /// How many of its offsets stay, as far as it was looked at.
    var kept = 0
    /// Records that the round has taken out of the log.
    var removed = 0
    /// When the group was last used, as far as it was looked at.
    var lastUsed = Timestamp.none
    /// Set while the group is looked at a second time, to remove the offsets that are no newer than this.
    var evictedUpTo: Timestamp?
    /// The idle groups that stay; nil if a retention is set, which alone decides then.
    var census: IdleCensus?
    /// What is still to be freed of the last round's census.
    var excess: IdleCensus?
    /// Groups that the round has evicted.
    var evictions = 0

    mutating func begin(_ group: String, topics: [String], evictingUpTo time: Timestamp? = nil) {
        self.group = group
        self.topics = topics.reversed()
        kept = 0
        lastUsed = .none
        evictedUpTo = time
    }
}

/// How offsets and groups end by themselves: an offset when its retention is over (KIP-211) or its
/// topic is deleted, a group without members when it has no offsets left.
///
/// Without a retention, a group is *evicted* if `GroupMemory` needs its place: it loses all its offsets.
/// That happens only to a group that has no members, and has not been used since the last round began.
extension GroupShard {
    /// How many offsets or groups a step looks at, give or take one topic's. The rest of a round
    /// follows at once, in steps of their own.
    private static let expiryLimit = 1_000

    func scheduleExpiry(_ step: inout GroupStep) {
        step.setTimer(
            .offsetExpiry,
            at: step.now.monotonic.adding(milliseconds: settings.offsetExpiryInterval))
    }

    mutating func expireOffsets(_ step: inout GroupStep) {
        var tombstones = UpkeepRecords()
        var looked = 0
        if expiry.group == nil, settings.offsetRetention == .max {
            expiry.census = IdleCensus(time: step.now.stamp)
            expiry.excess = idleGroups.excess()
        }
        var ids = groups.keys.from(expiry.group?.exact ?? "").makeIterator()
        while looked < Self.expiryLimit {
            looked += 1
            if let topic = expiry.topics.popLast() {
                looked += expireOffsets(in: topic, at: step.now.cluster, &tombstones)
                continue
            }
            if let group = expiry.group {
                if beginEviction(of: group) { continue }
                endIfOver(group, &tombstones)
            }
            var next = ids.next()
            if next == expiry.group?.exact { next = ids.next() }
            guard let next else { return endExpiry(tombstones, &step) }
            expiry.begin(next.text, topics: offsets[next]?.topicNames ?? [])
        }
        expiry.removed += tombstones.count
        for batch in tombstones.batches { step.append(batch, .upkeep) }
        step.setTimer(.offsetExpiry, at: step.now.monotonic)
    }

    /// The round is over, with these last records.
    private mutating func endExpiry(_ tombstones: UpkeepRecords, _ step: inout GroupStep) {
        let removed = expiry.removed + tombstones.count
        if removed > 0 { step.note(.info, "\(removed) offsets and groups have expired") }
        if expiry.evictions > 0 {
            step.note(
                .warn,
                "the groups' memory is short, so the offsets of the longest-idle "
                    + "\(expiry.evictions.counted("group")) have expired: delete groups that are not in "
                    + "use, or raise memory.max")
        }
        idleGroups.report(expiry.census)
        for batch in tombstones.batches { step.append(batch, .upkeep) }
        expiry = OffsetExpiry()
        scheduleExpiry(&step)
    }

    /// Looks at what the round's group has committed in one topic.
    ///
    /// - Returns: how many offsets that are.
    private mutating func expireOffsets(
        in topic: String, at now: ClusterTime, _ tombstones: inout UpkeepRecords
    ) -> Int {
        guard let id = expiry.group, let group = groups[id], let known = offsets[id] else {
            return 0
        }
        let start = group.retentionStart(topic: topic)
        let committed = known.committed(in: topic)
        for (index, offset) in committed {
            let partition = TopicPartition(topic: topic, partition: index)
            let isEvicted = expiry.evictedUpTo.map { group.isEmpty && offset.committed <= $0 }
            let isOver =
                isEvicted == true || topics.isDeleted(offset, of: topic)
                || hasExpired(offset, start, at: now)
            if isOver && !known.isUnstable(partition) {
                tombstones.add(.offset(of: id, partition, nil), of: id)
            } else {
                expiry.kept += 1
                expiry.lastUsed = max(expiry.lastUsed, offset.committed)
            }
        }
        if case .time(let emptied) = start { expiry.lastUsed = max(expiry.lastUsed, emptied) }
        return committed.count
    }

    private func hasExpired(
        _ offset: CommittedOffset, _ start: RetentionStart, at now: ClusterTime
    ) -> Bool {
        let begin: Timestamp
        switch start {
        case .never: return false
        case .commit: begin = offset.committed
        case .time(let time): begin = time
        }
        let end =
            offset.expires == .none
            ? begin.rawValue.saturating(plus: settings.offsetRetention) : offset.expires.rawValue
        return now.hasReached(Timestamp(end))
    }

    /// Evicts a group that has been looked at, or counts it if it is idle.
    ///
    /// - Returns: whether the round goes through its topics again.
    private mutating func beginEviction(of id: String) -> Bool {
        guard expiry.kept > 0, expiry.evictedUpTo == nil, let group = groups[id], group.isEmpty,
            group.expires, let own = offsets[id], !own.hasPending
        else { return false }
        let bytes = own.byteCount(in: id) + group.metadataBytes
        let lastUsed = expiry.lastUsed
        guard expiry.excess?.remove(bytes, lastUsed: lastUsed) == true else {
            expiry.census?.add(bytes, lastUsed: lastUsed)
            return false
        }
        expiry.evictions += 1
        expiry.begin(id, topics: own.topicNames, evictingUpTo: lastUsed)
        return true
    }

    /// Ends a group that has been looked at, if it has neither members nor offsets any more.
    private mutating func endIfOver(_ id: String, _ tombstones: inout UpkeepRecords) {
        guard expiry.kept == 0, let group = groups[id], group.isEmpty, group.expires else { return }
        let own = offsets[id]
        if own == nil && group.isVoid {
            // The log says nothing of it.
            groups[id] = nil
        } else if own?.hasPending != true {
            for record in group.tombstones(id: id) { tombstones.add(record, of: id) }
        }
    }
}

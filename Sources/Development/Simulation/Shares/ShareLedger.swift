internal import ApusMetadata
internal import ApusPrimitives

/// What was promised to the members of a share group, and what its coordinators have stored, by partition.
///
/// Its audit requires of every record from the first start offset on, unless it was deleted:
/// - It was accepted or rejected, or has used up its deliveries. Then a group that keeps records has listed it.
/// - With dead letters, it has one unless it was accepted. No other record has one.
/// - With `read_committed`, it was not delivered if its transaction was aborted.
///
/// A power cut without a synced topic may take dead letters and commit markers. The group may then take its state of a
/// lost record for that of the next record at that offset, as in Kafka. It skips no other record.
final class ShareLedger {
    let rules: ShareRules
    let histories: [ShareHistory]
    var stored: [StoredShareState]
    /// By partition, the offsets that the group has listed as kept.
    var kept: [Set<Int64>]
    let transactions: TransactionLedger
    private let nodes: [SimulatedNode]
    private let judge: Judge
    private let clock: any Clock
    /// By partition, the last term that was seen, since when, and its latest epoch.
    private var terms: [(term: LeaderTerm?, since: MonotonicTime, epoch: LeaderEpoch)]

    /// Milliseconds after which a node that is not paused has acted on its metadata, and on a connection's end.
    static let settling: Int64 = 1500
    /// Milliseconds for which a broker may still handle a request that its client has given up.
    private static let afterlife = ShareSeed.longestPause + settling

    init(_ rules: ShareRules, in scene: ClusterScene) {
        (self.rules, nodes, judge, clock) = (rules, scene.nodes, scene.judge, scene.agenda.clock)
        histories = (0..<rules.partitions).map {
            ShareHistory(partition: $0, rules: rules, judge: scene.judge, clock: scene.agenda.clock)
        }
        stored = histories.map { StoredShareState(of: $0) }
        kept = histories.map { _ in [] }
        transactions = TransactionLedger(partitions: rules.partitions, judge: scene.judge)
        terms = histories.map { _ in (nil, scene.agenda.now, .none) }
    }

    /// The power has failed, and no topic is synced. The state has to be read again.
    ///
    /// - Parameter offsets: by partition, those whose records may be gone.
    func notePowerCut(taking offsets: [Range<Int>]) {
        for (history, taken) in zip(histories, offsets) {
            history.mayHaveLost = true
            history.losses.notePowerCut(taking: taken)
        }
        stored = histories.map { StoredShareState(of: $0) }
        transactions.notePowerCut(taking: offsets)
    }

    /// Unclean elections may have taken records of the topic, but nothing of the group's state.
    func noteKnownLoss() {
        for history in histories { history.losses.noteKnownLoss(keeping: 0) }
        transactions.noteKnownLoss()
    }

    /// The term of a node, if it leads the partition by the newest metadata and knows it.
    ///
    /// - Returns: also whether the node has had the time to act on it.
    func term(of node: SimulatedNode, in index: Int) -> (term: LeaderTerm, isSettled: Bool)? {
        let name = TopicPartition(topic: ShareRules.topic, partition: PartitionIndex(Int32(index)))
        guard node.isUp, let newest = nodes.image?.partition(name),
            newest.leader.rawValue == node.id,
            node.image?.partition(name)?.leaderEpoch == newest.leaderEpoch
        else { return nil }
        var term = LeaderTerm(node: node.id, run: node.runs, epoch: newest.leaderEpoch)
        let now = clock.monotonic()
        if let last = terms[index].term, (last.node, last.run) == (term.node, term.run),
            term.epoch.rawValue - terms[index].epoch.rawValue <= 1
        {
            term = last
        }
        terms[index] = (
            term, terms[index].term == term ? terms[index].since : now, newest.leaderEpoch
        )
        let before = now.adding(milliseconds: -Self.settling)
        return (term, terms[index].since <= before && !node.hasPaused(since: before))
    }

    // MARK: The audit

    /// Whether the stored start offset is at the log's end, or beyond it because of a loss.
    func isAtEnd(_ index: Int, logEnd: Int64) -> Bool {
        let start = stored[index].start
        let mayBeBeyond = start > logEnd && histories[index].losses.mayEnd(before: Int(start))
        return start == logEnd || judge.excuse(.beyondEnd, if: mayBeBeyond)
    }

    /// - Parameters:
    ///   - logs: by partition, what is left of it.
    ///   - letters: the records of the dead-letter topic.
    func audit(_ logs: [[LoggedRecord]], letters: [LoggedRecord]) {
        var lettered = histories.map { _ in [Int64: LoggedRecord]() }
        for letter in letters {
            func field(_ name: String) -> String { letter.headers["__dlq.errors.\(name)"] ?? "" }
            guard field("topic") == ShareRules.topic, field("group") == ShareRules.group,
                let index = Int(field("partition")), lettered.indices.contains(index),
                let offset = Int64(field("offset"))
            else { return judge.accuse("dead letter \(letter.offset) names no record") }
            lettered[index][offset] = letter
        }
        for (history, log) in zip(histories, logs) {
            let first = rules.startsAtLatest ? stored[history.partition].starts.first?.offset : 0
            for record in log where record.offset >= history.deletedBelow && !record.isControl {
                let letter = lettered[history.partition][record.offset]
                let isDue = record.offset >= first ?? 0
                if let problem = problem(of: record, in: history, letter: letter, isDue: isDue),
                    !judge.excuse(.skippedRecord, if: mayBeMistaken(record, in: history))
                {
                    return judge.accuse("\(history.name(record.offset)) \(problem)")
                }
            }
        }
    }

    /// Whether the group's state may be that of an earlier record at its offset. That excuses no aborted record's delivery.
    private func mayBeMistaken(_ record: LoggedRecord, in history: ShareHistory) -> Bool {
        let isDelivered = history.records[record.offset]?.value == record.value
        return history.losses.mayBeUsedAgain(Int(record.offset))
            && !(isDelivered && record.isAborted && rules.readsCommitted)
    }

    private func problem(
        of record: LoggedRecord, in history: ShareHistory, letter: LoggedRecord?, isDue: Bool
    ) -> String? {
        let known = history.records[record.offset] ?? ShareHistory.Record()
        if !known.deliveries.isEmpty, known.value != record.value {
            return "was delivered with another value than the log has"
        }
        if record.isAborted, rules.readsCommitted {
            if known.deliveries.isEmpty, letter == nil { return nil }
            let wasCommitted =
                TransactionMark(record.value).map(transactions.mayHaveLostCommit) == true
            return judge.excuse(.tornTransaction, if: wasCommitted)
                ? nil : "was aborted, and is passed on"
        }
        lazy var mayBeArchived = known.rejections > 0 || mayBeExhausted(record, known, in: history)
        if let letter {
            let isAccepted = stored[history.partition].accepted.contains(record.offset)
            if !mayBeArchived
                || isAccepted && !judge.excuse(.lostDeadLetter, if: history.mayHaveLost)
            {
                return "has a dead letter without a reason"
            }
            let expected = rules.copiesDeadLetters ? record.value : nil
            return letter.value == expected ? nil : "has a dead letter with the wrong value"
        }
        if !isDue || known.acceptances > 0 { return nil }
        if rules.hasDeadLetters,
            !judge.excuse(.lostDeadLetter, if: history.mayHaveLost && mayBeArchived)
        {
            return "is lost: it was not accepted, and has no dead letter"
        }
        if rules.keepsFailedRecords, !rules.hasDeadLetters, known.rejections == 0,
            !kept[history.partition].contains(record.offset)
        {
            return "is lost: it was not accepted, and is not kept"
        }
        return mayBeArchived
            ? nil : "is lost after the deliveries \(known.deliveries.map(\.count))"
    }

    private func mayBeExhausted(
        _ record: LoggedRecord, _ known: ShareHistory.Record, in history: ShareHistory
    ) -> Bool {
        let now = clock.monotonic()
        let age = clock.wall().rawValue - record.timestamp.rawValue
        let earliest = now.adding(milliseconds: -age - Self.afterlife)
        let passed = stored[history.partition].starts.first { $0.offset > record.offset }?.at ?? now
        let unseen = history.lostFetches.count { $0.sent < passed && $0.lost > earliest }
        let seen = Int(known.deliveries.map(\.count).max() ?? 0)
        return seen >= rules.deliveryLimit
            || judge.excuse(.unseenDeliveries, if: seen + unseen >= rules.deliveryLimit)
    }
}

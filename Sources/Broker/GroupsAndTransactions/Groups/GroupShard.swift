package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Coordinates the groups of one partition of `__consumer_offsets`. `CoordinatorShard` says how it
/// is driven.
///
/// Durable are offsets and each group's logged form. What is volatile (who waits for what,
/// deadlines, members of a rebalance that runs) changes in steps and is gone after a restart. A group
/// is ready for `appended` when it asks for an append.
///
/// No step but a list of them looks at all groups, and none at all offsets of a group, unless they
/// are asked for: what concerns them all goes on in pieces, each a step of its own, so that other
/// requests are served between them.
///
/// Invariant: replaying the records in their order on an empty shard gives the same durable state.
///
/// Not copyable: a second variable that held the tables would make each commit copy them. Once one
/// did, and 10,000 commits beside 40,000 groups cost 4.6 s of processor time instead of 0.6 s.
package struct GroupShard: CoordinatorShard, ~Copyable {
    package typealias Record = GroupRecord
    package typealias Append = GroupAppend
    package typealias Answer = GroupAnswer
    package typealias Timer = GroupTimer
    package typealias Order = ShareStateOrder
    package typealias Overview = GroupOverview

    package static var subject: String { "groups" }

    package let settings: GroupSettings
    private let random: any RandomSource
    /// Change a group by `withClassic` and its like: what the subscript gives is a copy.
    package var groups: GroupTable
    /// By group, each of which is in `groups`. None is empty.
    package var offsets = SharedMap<ExactString, GroupOffsets>()
    /// The groups with offsets in transactions that have not ended.
    private var transactions: [ProducerID: Set<ExactString>] = [:]
    /// The cluster's topics, as consumer groups assign them, and the settings of single groups. The
    /// driver keeps it up to date.
    package var cluster: MetadataImage {
        didSet { topics.current = cluster.topicIDs }
    }
    package private(set) var topics: TopicHistory
    var expiry = OffsetExpiry()
    let idleGroups: GroupMemory.Shard
    var searches = PatternSearches()
    /// The highest epoch that a deleted share group had, as far as the log still shows it. New share
    /// groups start above it, so that a leader with state of an earlier group of the id is fenced.
    var deletedShareEpoch = GroupEpoch.joining
    /// The keys of records of unknown types, by group. Collected while loading.
    var unserved: [ExactString: Set<Bytes>] = [:]
    /// The offset after the last record replayed.
    private var logEnd = Offset.zero
    package private(set) var isActive = false

    /// - Parameters:
    ///   - memory: what all groups of the broker may take for their members and offsets.
    ///   - cluster: the metadata when the loading begins.
    package init(
        settings: GroupSettings, random: any RandomSource,
        memory: GroupMemory = GroupMemory(MemoryAllowance(limit: .max)),
        cluster: MetadataImage = MetadataImage(clusterID: "")
    ) {
        self.settings = settings
        self.random = random
        groups = GroupTable(memory: memory.allowance)
        idleGroups = GroupMemory.Shard(of: memory)
        self.cluster = cluster
        topics = TopicHistory(loaded: cluster.topicIDs)
    }

    package func begin(at now: ShardTime) -> GroupStep {
        precondition(isActive, "a step before the shard is loaded")
        return GroupStep(
            now: now, settings: settings, configurations: cluster.configurations, random: random,
            isMemoryUsedUp: groups.isMemoryUsedUp)
    }

    package mutating func perform(_ step: (inout GroupShard) -> [GroupEffect]) -> [GroupEffect] {
        #if APUS_SABOTAGE
        if settings.copiesAllGroups { withExtendedLifetime(overview.groups) {} }
        #endif
        return step(&self)
    }

    /// Works on a classic group in place; nil where the id has none.
    @discardableResult mutating func withClassic<Result, Failure: Error>(
        _ id: String, _ work: (inout ClassicGroup) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        try groups.update(id) { (group) throws(Failure) in try group.withClassic(work) } ?? nil
    }

    /// Works on a group of the new protocol in place; nil where the id has none.
    @discardableResult mutating func withConsumer<Result, Failure: Error>(
        _ id: String, _ work: (inout ConsumerGroup) throws(Failure) -> Result
    ) throws(Failure) -> Result? {
        try groups.update(id) { (group) throws(Failure) in try group.withConsumer(work) } ?? nil
    }

    /// Works on a share group in place; nil where the id has none.
    @discardableResult mutating func withShare<Result>(
        _ id: String, _ work: (inout ShareGroup) -> Result
    ) -> Result? {
        groups.update(id) { $0.withShare(work) } ?? nil
    }

    /// Works on a streams group in place; nil where the id has none.
    @discardableResult mutating func withStreams<Result>(
        _ id: String, _ work: (inout StreamsGroup) -> Result
    ) -> Result? {
        groups.update(id) { $0.withStreams(work) } ?? nil
    }

    /// Drops a group of which there is neither a member nor an offset nor a record.
    mutating func forgetIfVoid(_ group: String) {
        if groups[group]?.isVoid == true && offsets[group] == nil { groups[group] = nil }
    }
}

// MARK: The log

extension GroupShard {
    package mutating func replay(
        _ record: GroupRecord, at offset: Offset, producer: ProducerID? = nil
    ) {
        logEnd = max(logEnd, offset.advanced(by: 1))
        switch record {
        case .offsetCommit(let key, let value):
            replay(key, value, at: offset, producer: producer)
        case .groupMetadata(let key, let value?):
            if withClassic(key.group, { $0.replay(value) }) == nil {
                var group = ClassicGroup(id: key.group)
                group.replay(value)
                groups[key.group] = .classic(group)
            }
        case .groupMetadata(let key, nil):
            if groups[key.group]?.isClassic == true { forget(key.group) }
        default:
            if let group = record.consumerGroup { replayConsumer(record, of: group) }
            if let group = record.shareGroup { replayShare(record, of: group) }
            if let group = record.streamsGroup { replayStreams(record, of: group) }
        }
    }

    /// The log has nothing on the group any more, apart from offsets.
    mutating func forget(_ group: String) {
        groups[group] = nil
        if offsets[group] != nil { makeGroupOfOffsets(group) }
    }

    /// What the transaction committed counts from here on, or is forgotten (KIP-447).
    package mutating func replayEnd(of producer: ProducerID, isCommit: Bool) {
        for group in (transactions.removeValue(forKey: producer) ?? []).sortedTexts {
            change(group) { $0.replayEnd(of: producer, isCommit: isCommit) }
        }
    }

    private mutating func replay(
        _ key: OffsetCommitKey, _ value: OffsetCommitValue?, at position: Offset,
        producer: ProducerID?
    ) {
        let partition = TopicPartition(
            topic: key.topic, partition: PartitionIndex(key.partition))
        let offset = value.map { CommittedOffset($0, at: position) }
        if let producer, let offset {
            transactions[producer, default: []].insert(key.group)
            change(key.group) { $0.replay(offset, of: partition, pendingFor: producer) }
        } else {
            change(key.group) { $0.replay(offset, of: partition) }
        }
    }

    private mutating func change(_ group: String, _ change: (inout GroupOffsets) -> Void) {
        var growth = 0
        defer { groups.take(growth) }
        let isEmpty = offsets.update(group) { offsets in
            growth -= offsets.byteCount(in: group)
            change(&offsets)
            growth += offsets.byteCount(in: group)
            return offsets.isEmpty
        }
        if isEmpty == nil {
            var first = GroupOffsets()
            change(&first)
            if first.isEmpty { return }
            growth = first.byteCount(in: group)
            offsets[group] = first
            makeGroupOfOffsets(group)
        } else if isEmpty == true {
            offsets[group] = nil
            // Later it stays until the next round of expiry: operators may still want to delete it.
            if !isActive { forgetIfVoid(group) }
        }
    }

    /// Who commits offsets without ever joining has a group all the same.
    private mutating func makeGroupOfOffsets(_ group: String) {
        if groups[group] == nil { groups[group] = .classic(ClassicGroup(id: group)) }
    }
}

// MARK: Its life

extension GroupShard {
    /// Members that the log speaks of have a whole session to be heard of. Takes as long as there are groups: not for an event loop.
    package mutating func activate(at now: ShardTime) -> [GroupEffect] {
        isActive = true
        topics.loadedEnd = logEnd
        addUnservedGroups()
        var step = begin(at: now)
        for group in groups.names {
            groups.update(group) { $0.activate(&step) }
            downgradeIfClassic(group, &step)
        }
        scheduleExpiry(&step)
        return step.effects
    }

    package mutating func appended(
        _ append: GroupAppend, at offset: Offset, now: ShardTime
    ) -> [GroupEffect] {
        for (index, record) in append.records.enumerated() {
            replay(
                record, at: offset.advanced(by: Int64(index)),
                producer: append.transaction?.writer.id)
        }
        var step = begin(at: now)
        switch append.purpose {
        case .answer(let ticket, let answer): step.answer(ticket, answer)
        case .assignment(let group):
            withClassic(group) { $0.assignmentLogged(&step) }
        case .replacement(let group, let replacement):
            withClassic(group) { $0.replacementLogged(replacement, &step) }
        case .consumer(let change): carryOut(change, &step)
        case .downgrade(let group): downgraded(group, &step)
        case .vacated(let request, let call): joinClassicGroup(request, call, &step)
        case .share(let change): carryOut(change, &step)
        case .streams(let change): carryOut(change, &step)
        case .upkeep: break
        }
        return step.effects
    }

    package mutating func refused(
        _ append: GroupAppend, with code: ErrorCode, now: ShardTime
    ) -> [GroupEffect] {
        var step = begin(at: now)
        switch append.purpose {
        case .answer(let ticket, let answer): step.answer(ticket, answer.refused(with: code))
        case .assignment(let group):
            withClassic(group) { $0.assignmentRefused(code, &step) }
        case .replacement(_, let replacement):
            step.answer(
                replacement.ticket, GroupAnswer.join(replacement.answer).refused(with: code))
        case .consumer(let change): refuse(change, with: code, &step)
        case .vacated(let request, let call):
            step.answer(call.ticket, .join(.refusal(code, member: request.memberId)))
        case .share(let change): refuse(change, with: code, &step)
        case .streams(let change):
            if let (ticket, answer) = change.answer {
                step.answer(ticket, answer.refused(with: code))
            }
        case .upkeep, .downgrade: step.note(.warn, "cannot append to the offsets topic: \(code)")
        }
        return step.effects
    }

    package mutating func fired(_ timer: GroupTimer, at now: ShardTime) -> [GroupEffect] {
        var step = begin(at: now)
        switch timer {
        case .session(let group, let member):
            withClassic(group.text) { $0.sessionTimerFired(member.text, &step) }
            consumerTimerFired(of: member.text, in: group.text, &step)
            withShare(group.text) { $0.sessionTimerFired(of: member.text, &step) }
            streamsTimerFired(of: member.text, in: group.text, &step)
        case .rebalance(let group):
            withClassic(group.text) { $0.rebalanceTimerFired(&step) }
        case .shareOperation(let group): shareOperationTimedOut(in: group.text, &step)
        case .offsetExpiry: expireOffsets(&step)
        case .patternSearch: searches.timerFired(in: cluster, &step)
        }
        return step.effects
    }
}

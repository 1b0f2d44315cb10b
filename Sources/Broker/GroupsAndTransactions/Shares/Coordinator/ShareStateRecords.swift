package import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// One record for `__share_group_state`, and what follows once it is in the log.
package struct ShareAppend: ShardAppend {
    package let record: ShareRecord
    /// The request to answer; nil for a record that the coordinator writes on its own.
    var ticket: ShardTicket?
    var answer = SharePartitionState.absent
    /// Whether the record initializes the share partition.
    var isInitial = false

    package var encodedRecords: [EncodedRecord] {
        [EncodedRecord(key: record.encodedKey(), value: record.encodedValue(version: 0))]
    }

    package var transaction: TransactionalWrite? { nil }
}

extension ShareRecord {
    /// A tombstone if `value` is nil.
    static func snapshot(of key: SharePartitionKey, _ value: ShareSnapshotValue?) -> Self {
        var stored = ShareSnapshotKey()
        (stored.groupId, stored.topicId) = (key.group.text, key.topic)
        stored.partition = key.partition.rawValue
        return .shareSnapshot(stored, value)
    }

    static func update(
        of key: SharePartitionKey, _ change: SharePartitionState, snapshotEpoch: Int32
    ) -> Self {
        var (stored, value) = (ShareUpdateKey(), ShareUpdateValue())
        (stored.groupId, stored.topicId) = (key.group.text, key.topic)
        stored.partition = key.partition.rawValue
        (value.snapshotEpoch, value.leaderEpoch) = (snapshotEpoch, change.leaderEpoch.rawValue)
        value.startOffset = change.startOffset.rawValue
        value.deliveryCompleteCount = change.deliveryCompleteCount
        value.stateBatches = change.ranges.map(ShareUpdateValue.StateBatch.init)
        value.dueSpans = change.dueSpans.map(ShareUpdateValue.DueSpan.init)
        value.sequence = change.sequence
        return .shareUpdate(stored, value)
    }

    var partitionKey: SharePartitionKey {
        let (group, topic, partition) =
            switch self {
            case .shareSnapshot(let key, _): (key.groupId, key.topicId, key.partition)
            case .shareUpdate(let key, _): (key.groupId, key.topicId, key.partition)
            }
        return SharePartitionKey(
            group: group.exact, topic: topic, partition: PartitionIndex(partition))
    }
}

extension ShareSnapshotValue {
    init(_ state: SharePartitionState, epoch: Int32, created: Timestamp, written: Timestamp) {
        self.init()
        (snapshotEpoch, stateEpoch) = (epoch, state.stateEpoch)
        (leaderEpoch, startOffset) = (state.leaderEpoch.rawValue, state.startOffset.rawValue)
        deliveryCompleteCount = state.deliveryCompleteCount
        (createTimestamp, writeTimestamp) = (created.rawValue, written.rawValue)
        stateBatches = state.ranges.map(StateBatch.init)
        dueSpans = state.dueSpans.map(Self.DueSpan.init)
        sequence = state.sequence
    }

    var state: SharePartitionState {
        SharePartitionState(
            stateEpoch: stateEpoch, leaderEpoch: LeaderEpoch(leaderEpoch),
            startOffset: Offset(startOffset), deliveryCompleteCount: deliveryCompleteCount,
            ranges: stateBatches.compactMap(\.range)
        ).with(dueSpans, sequence: sequence).whole
    }
}

extension ShareUpdateValue {
    var change: SharePartitionState {
        SharePartitionState(
            stateEpoch: 0, leaderEpoch: LeaderEpoch(leaderEpoch), startOffset: Offset(startOffset),
            deliveryCompleteCount: deliveryCompleteCount, ranges: stateBatches.compactMap(\.range)
        ).with(dueSpans, sequence: sequence)
    }
}

extension SharePartitionState {
    /// What Kafka reports of a share partition that has no state.
    package static let absent = SharePartitionState(
        stateEpoch: 0, leaderEpoch: .zero, startOffset: .none)

    /// The state epoch of a share partition that was created again because its state was lost. It is below
    /// those of all groups, so initializing with it never replaces a state.
    package static let restoredEpoch: Int32 = 0

    /// A change with its ranges in order, without overlap, and cut at the start offset.
    package var normalized: SharePartitionState {
        var state = self
        state.dueSpans = []
        state = state.whole
        state.dueSpans = dueSpans
        return state
    }

    /// What this change makes of an empty state.
    var whole: SharePartitionState {
        var state = self
        state.ranges = []
        state.dueSpans = []
        state.merge(self)
        return state
    }

    /// Leaving out an invalid span repeats records, and loses none.
    func with(_ spans: [some WireDueSpan], sequence: Int64) -> SharePartitionState {
        var state = self
        state.dueSpans = spans.map(\.span).filter(\.isValid)
        state.sequence = min(max(sequence, 0), .max / 2)
        return state
    }
}

/// A `DueSpan` in a record or a message.
protocol WireDueSpan: WireMessage {
    var firstOffset: Int64 { get set }
    var lastOffset: Int64 { get set }
    var passedTime: Int64 { get set }
    var nextTime: Int64 { get set }
    var count: Int64 { get set }
}

extension WireDueSpan {
    init(_ span: DueSpan) {
        self.init()
        (firstOffset, lastOffset) = (span.first, span.last)
        (passedTime, nextTime) = (span.passed.rawValue, span.next.rawValue)
        count = span.count
    }

    var span: DueSpan {
        DueSpan(
            first: firstOffset, last: lastOffset, passed: Timestamp(passedTime),
            next: Timestamp(nextTime), count: count)
    }
}

extension ShareSnapshotValue.DueSpan: WireDueSpan {}
extension ShareUpdateValue.DueSpan: WireDueSpan {}
extension ReadShareGroupStateResponse.DueSpan: WireDueSpan {}
extension WriteShareGroupStateRequest.DueSpan: WireDueSpan {}

/// A `DeliveryRange` in a record or a message. Each of those has a type of its own for it.
protocol WireRange: WireMessage {
    var firstOffset: Int64 { get set }
    var lastOffset: Int64 { get set }
    var deliveryState: Int8 { get set }
    var deliveryCount: Int16 { get set }
    var notBefore: Int64 { get set }
}

extension WireRange {
    init(_ range: DeliveryRange) {
        self.init()
        (firstOffset, lastOffset) = (range.first.rawValue, range.last.rawValue)
        (deliveryState, deliveryCount) = (range.state.rawValue, range.deliveryCount)
        notBefore = range.notBefore.rawValue
    }

    /// nil if it is invalid.
    var range: DeliveryRange? {
        guard let state = DeliveryState(rawValue: deliveryState) else { return nil }
        let range = DeliveryRange(
            first: Offset(firstOffset), last: Offset(lastOffset), state: state,
            deliveryCount: deliveryCount,
            notBefore: Timestamp(state == .available ? max(notBefore, -1) : -1))
        return range.isValid ? range : nil
    }
}

extension ShareSnapshotValue.StateBatch: WireRange {}
extension ShareUpdateValue.StateBatch: WireRange {}
extension ReadShareGroupStateResponse.StateBatch: WireRange {}
extension WriteShareGroupStateRequest.StateBatch: WireRange {}

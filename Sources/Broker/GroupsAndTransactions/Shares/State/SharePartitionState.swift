package import ApusPrimitives
internal import ApusWireProtocol

/// Names one share group's view of one partition.
package struct SharePartitionKey: Hashable, Comparable, Sendable {
    package let group: ExactString
    package let topic: TopicID
    package let partition: PartitionIndex

    package init(group: ExactString, topic: TopicID, partition: PartitionIndex) {
        self.group = group
        self.topic = topic
        self.partition = partition
    }

    /// Its hash selects the partition of `__share_group_state`.
    package var coordinatorKey: String { "\(group):\(topic):\(partition.rawValue)" }

    package static func < (left: Self, right: Self) -> Bool {
        (left.group, left.topic, left.partition) < (right.group, right.topic, right.partition)
    }
}

/// The state of a record in a share partition, with Kafka's numbers.
package enum DeliveryState: Int8, Sendable {
    case available, acquired, acknowledged, archiving, archived

    package var isFinished: Bool { self == .acknowledged || self == .archived }
}

/// Consecutive offsets with the same state and delivery count.
package struct DeliveryRange: Equatable, Sendable {
    /// `notBefore` of records that are kept until an administrator decides about them.
    package static let never = Timestamp(.max)
    /// Members and the delivery limit see the remainder of a count.
    static var countsPerRound: Int16 { ShareProgress.countsPerRound }

    package var first: Offset
    package var last: Offset
    package var state: DeliveryState
    package var deliveryCount: Int16
    /// When available records may be delivered; `.none` if they have never waited.
    package var notBefore: Timestamp

    package init(
        first: Offset, last: Offset, state: DeliveryState, deliveryCount: Int16,
        notBefore: Timestamp = .none
    ) {
        self.first = first
        self.last = last
        self.state = state
        self.deliveryCount = deliveryCount
        self.notBefore = notBefore
    }
}

/// What the share coordinator stores of a share partition, or a change to that.
package struct SharePartitionState: Equatable, Sendable {
    package var stateEpoch: Int32
    package var leaderEpoch: LeaderEpoch
    /// The first record that is not finished; `.none` until the partition's leader has chosen it.
    package var startOffset: Offset
    /// The finished records from the start offset on; -1 if unknown.
    package var deliveryCompleteCount: Int32
    /// In order and without overlap. Offsets in no range are available, and were never delivered.
    package var ranges: [DeliveryRange]
    /// In order and without overlap. They say more about offsets in no range. In a change, each replaces those
    /// that it overlaps.
    package var dueSpans: [DueSpan] = []
    /// Counts the writes of one leader epoch, from the first that has a due span.
    package var sequence: Int64 = 0
    /// Set only in a summary, and only if records wait or are kept.
    package var held: HeldRecords?

    package init(
        stateEpoch: Int32, leaderEpoch: LeaderEpoch, startOffset: Offset,
        deliveryCompleteCount: Int32 = -1, ranges: [DeliveryRange] = []
    ) {
        self.stateEpoch = stateEpoch
        self.leaderEpoch = leaderEpoch
        self.startOffset = startOffset
        self.deliveryCompleteCount = deliveryCompleteCount
        self.ranges = ranges
    }

    /// The unfinished records of a partition with this high watermark; nil if that is not known. A summary leaves
    /// out those that are kept or not due.
    ///
    /// - Parameter gaps: the offsets that the log skips, ascending.
    package func lag(behind end: Offset, skipping gaps: [Range<Offset>] = []) -> Int64? {
        guard startOffset >= .zero, deliveryCompleteCount >= 0 else { return nil }
        guard startOffset < end else { return 0 }
        var offsets = end.distance(from: startOffset)
        var finished = held?.settledCount ?? Int64(deliveryCompleteCount)
        for gap in gaps.map({ $0.clamped(to: startOffset..<end) }) {
            let size = gap.upperBound.distance(from: gap.lowerBound)
            offsets -= size
            // A gap that was passed counts as finished. Far fewer records than that are in flight.
            if finished >= size { finished -= size }
        }
        return max(0, offsets - finished)
    }
}

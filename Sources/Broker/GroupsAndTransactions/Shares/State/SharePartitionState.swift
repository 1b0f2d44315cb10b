package import ApusPrimitives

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
    package var first: Offset
    package var last: Offset
    package var state: DeliveryState
    package var deliveryCount: Int16

    package init(first: Offset, last: Offset, state: DeliveryState, deliveryCount: Int16) {
        self.first = first
        self.last = last
        self.state = state
        self.deliveryCount = deliveryCount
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

    /// The unfinished records of a partition with this high watermark; nil if that is not known.
    ///
    /// - Parameter gaps: the offsets that the log skips, ascending.
    package func lag(behind end: Offset, skipping gaps: [Range<Offset>] = []) -> Int64? {
        guard startOffset >= .zero, deliveryCompleteCount >= 0 else { return nil }
        guard startOffset < end else { return 0 }
        var offsets = end.distance(from: startOffset)
        var finished = Int64(deliveryCompleteCount)
        for gap in gaps.map({ $0.clamped(to: startOffset..<end) }) {
            let size = gap.upperBound.distance(from: gap.lowerBound)
            offsets -= size
            // A gap that was passed counts as finished. Far fewer records than that are in flight.
            if finished >= size { finished -= size }
        }
        return max(0, offsets - finished)
    }
}

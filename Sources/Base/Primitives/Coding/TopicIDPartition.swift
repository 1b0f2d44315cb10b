/// A partition of one topic, not of a later one with the same name.
package struct TopicIDPartition: Hashable, Comparable, Sendable {
    package let topic: TopicID
    package let index: PartitionIndex

    package init(_ topic: TopicID, _ index: PartitionIndex) {
        (self.topic, self.index) = (topic, index)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.topic, left.index) < (right.topic, right.index)
    }
}

/// One partition of one topic. Topic names are ASCII.
package struct Place: Sendable, Hashable, Comparable {
    package let topic: String
    package let partition: Int

    package init(_ topic: String, _ partition: Int) {
        (self.topic, self.partition) = (topic, partition)
    }

    package static func < (left: Place, right: Place) -> Bool {
        (left.topic, left.partition) < (right.topic, right.partition)
    }

    package var labels: [String: String] { ["topic": topic, "partition": "\(partition)"] }
}

/// Which topic a name stands for now.
package struct TopicFacts: Sendable, Equatable {
    /// Empty if the cluster gives topics no ids.
    package let id: String
    package let partitions: Int

    package init(id: String, partitions: Int) { (self.id, self.partitions) = (id, partitions) }
}

extension Duration {
    /// Limited to between 0 and a millennium, so that sums of a few do not overflow.
    package var wholeMilliseconds: Int64 {
        Int64(min(max(self, .zero), .seconds(31_557_600_000)) / .milliseconds(1))
    }
}

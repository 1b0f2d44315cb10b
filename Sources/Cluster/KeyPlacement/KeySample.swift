package import ApusPrimitives

/// Where the keys of a topic's newest records are.
package struct KeySample: Sendable {
    /// The most bytes of records that are read for a sample.
    package static let byteLimit = 32 << 20

    package let partitionCount: Int
    /// The partitions in which each key was seen.
    package private(set) var homes: [Bytes: Set<Int>] = [:]
    /// Whether it has every key of the topic.
    package var isWhole: Bool

    package init(partitionCount: Int, isWhole: Bool) {
        self.partitionCount = partitionCount
        self.isWhole = isWhole
    }

    /// How many of each partition's last offsets are read.
    package static func share(among partitionCount: Int) -> Int64 {
        Int64(max(20_000 / max(partitionCount, 1), 20))
    }

    /// An empty key tells nothing, because librdkafka treats it as no key.
    package mutating func add(_ key: Bytes?, in partition: Int) {
        guard let key, !key.isEmpty else { return }
        homes[key.detached, default: []].insert(partition)
    }
}

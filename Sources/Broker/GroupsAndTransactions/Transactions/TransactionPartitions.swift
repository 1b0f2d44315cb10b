package import ApusPrimitives

/// The partitions of a transaction.
///
/// Invariant: `all` ascends strictly. Each record of the transaction lists them so, and clients mostly name
/// them so, too: a sorted array costs less than a set.
package struct TransactionPartitions: Equatable, Sendable {
    package private(set) var all: [TopicPartition]

    /// - Parameter partitions: in any order, with repeats or without.
    init(_ partitions: [TopicPartition] = []) {
        all = partitions
        if zip(partitions, partitions.dropFirst()).allSatisfy(<) { return }
        all = []
        for partition in partitions.sorted() where partition != all.last { all.append(partition) }
    }

    package func contains(_ partition: TopicPartition) -> Bool {
        var (low, high) = (0, all.count)
        while low < high {
            let middle = (low + high) / 2
            if all[middle] < partition { low = middle + 1 } else { high = middle }
        }
        return low < all.count && all[low] == partition
    }

    package func contains(allOf partitions: [TopicPartition]) -> Bool {
        partitions == all || partitions.allSatisfy(contains)
    }

    package mutating func remove(_ partitions: [TopicPartition]) {
        all =
            partitions == all ? [] : all.filter { [gone = Self(partitions)] in !gone.contains($0) }
    }
}

import ApusPrimitives
import Testing

@testable import ApusGroupsAndTransactions

@Suite("The partitions of a transaction")
struct TransactionPartitionsTests {
    private static let universe = ["a", "b"].flatMap { topic in
        (0..<2).map { TopicPartition(topic: topic, partition: PartitionIndex($0)) }
    }

    /// Every list of up to three, in every order and with repeats.
    private static let lists: [[TopicPartition]] = (0..<3).reduce([[]]) { lists, _ in
        [[]] + lists.flatMap { list in universe.map { list + [$0] } }
    }

    @Test("behave as a set does, and are listed in order")
    func likeSet() {
        for first in Self.lists {
            let (partitions, model) = (TransactionPartitions(first), Set(first))
            #expect(partitions.all == model.sorted())
            for second in Self.lists {
                #expect(partitions.contains(allOf: second) == model.isSuperset(of: second))
                var rest = partitions
                rest.remove(second)
                #expect(rest.all == model.subtracting(second).sorted())
            }
        }
    }
}

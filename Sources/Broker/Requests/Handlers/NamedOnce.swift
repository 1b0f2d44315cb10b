internal import ApusPrimitives

/// What a request has named so far.
///
/// A request may name one partition a million times, and what there is to say of it may be a million
/// times as long as its name. So each thing is answered when it is named first; a repeat is passed
/// over, or refused where it asks for a change.
struct NamedOnce<Name: Hashable> {
    private var names: Set<Name> = []

    /// Returns whether `name` is named for the first time.
    mutating func insert(_ name: Name) -> Bool { names.insert(name).inserted }
}

extension NamedOnce where Name == TopicPartition {
    mutating func insert(_ topic: String, _ partition: Int32) -> Bool {
        insert(TopicPartition(topic: topic, partition: PartitionIndex(partition)))
    }
}

extension [String] {
    /// Each once, in the order of their first occurrence.
    var distinct: [String] {
        var named = NamedOnce<ExactString>()
        return filter { named.insert($0.exact) }
    }
}

extension Array {
    /// Whether the partitions' numbers do, strictly. Clients mostly send them so, and then none is named twice.
    func ascends(by number: (Element) -> Int32) -> Bool {
        indices.dropFirst().allSatisfy { number(self[$0 - 1]) < number(self[$0]) }
    }

    /// Of topics: leaves each partition where it is named first.
    mutating func removeRepeats(
        _ name: KeyPath<Element, String>, _ partitions: WritableKeyPath<Element, [Int32]>
    ) {
        if count == 1, self[0][keyPath: partitions].ascends(by: { $0 }) { return }
        var named = NamedOnce<TopicPartition>()
        for index in indices {
            let topic = self[index][keyPath: name]
            self[index][keyPath: partitions] = self[index][keyPath: partitions].filter {
                named.insert(topic, $0)
            }
        }
    }
}

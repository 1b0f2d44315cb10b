/// Chooses the partition of a record that names none.
///
/// A key's partition does not depend on which partitions have a leader. Keyless records *stick* to
/// one partition for a batch, and then move to the one that has received the fewest bytes.
public struct Partitioner: Sendable {
    enum Rule: Sendable {
        case murmur2, crc32, sticky, roundRobin
        case fixed(Int32)
        case custom(@Sendable (ProducerRecord, Int) -> Int)
    }

    let rule: Rule

    /// Hashes keys as Kafka's Java client does. An empty key is hashed too.
    public static let murmur2 = Partitioner(rule: .murmur2)
    /// Hashes keys as librdkafka does by default. An empty key counts as no key.
    public static let crc32 = Partitioner(rule: .crc32)
    /// Treats every record as keyless.
    public static let sticky = Partitioner(rule: .sticky)
    /// Gives each record the next partition that has a leader, whatever its key.
    public static let roundRobin = Partitioner(rule: .roundRobin)

    /// Gives every record this partition.
    public static func fixed(_ partition: Int32) -> Partitioner {
        Partitioner(rule: .fixed(partition))
    }

    /// Asks a closure, on the task that sends the record. A result outside `0..<partitionCount`
    /// fails the record.
    public static func custom(
        _ choose: @escaping @Sendable (_ record: ProducerRecord, _ partitionCount: Int) -> Int
    ) -> Partitioner {
        Partitioner(rule: .custom(choose))
    }
}

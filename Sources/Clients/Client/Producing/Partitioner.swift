package import ApusPrimitives
internal import ApusRecordFormat

/// Chooses the partition of a record that names none.
///
/// A key's partition does not depend on which partitions have a leader. Keyless records *stick* to
/// one partition for a batch, and then move to the one that has received the fewest bytes.
public struct Partitioner: Sendable {
    enum Rule: Sendable {
        case murmur2, crc32, fnv1a, sticky, roundRobin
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

extension Partitioner {
    /// Hashes keys as Sarama does by default.
    package static let fnv1a = Partitioner(rule: .fnv1a)

    /// By the values of librdkafka's `partitioner`, to which `round_robin` is an addition.
    static var named: KeyValuePairs<String, Partitioner> {
        [
            "murmur2_random": .murmur2, "murmur2": murmur2.hashingMissingKeys,
            "consistent_random": .crc32, "consistent": crc32.hashingMissingKeys,
            "fnv1a_random": .fnv1a, "fnv1a": fnv1a.hashingMissingKeys,
            "random": .sticky, "round_robin": .roundRobin,
        ]
    }

    /// The one that these properties name; nil if they name none.
    package init?(in properties: [String: String]) throws {
        guard properties["partitioner"] != nil else { return nil }
        var reader = PropertyReader(properties)
        self = .murmur2
        try reader.read("partitioner", into: &self, among: Self.named)
    }

    /// nil if the key alone does not decide.
    package func partition(of key: Bytes, among count: Int) -> Int? {
        rule.partition(of: key, among: count)
    }

    /// Treats no key as an empty one, whose CRC-32 is 0.
    private var hashingMissingKeys: Partitioner {
        .custom { partition(of: $0.key?.bytes ?? Bytes(""), among: $1) ?? 0 }
    }
}

extension Partitioner.Rule {
    @inline(__always) func partition(of key: Bytes, among count: Int) -> Int? {
        switch self {
        case .murmur2: key.partition(among: count)
        // librdkafka treats an empty key as no key.
        case .crc32 where !key.isEmpty: Int(key.crc32) % count
        case .fnv1a: Int(Int32(bitPattern: key.fnv1a).magnitude) % count
        default: nil
        }
    }
}

extension Bytes {
    fileprivate var fnv1a: UInt32 {
        (0..<count).reduce(0x811c_9dc5) { ($0 ^ UInt32(self[$1])) &* 0x0100_0193 }
    }
}

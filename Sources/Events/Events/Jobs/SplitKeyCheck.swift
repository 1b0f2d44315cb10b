internal import ApusPrimitives
internal import ApusRecordFormat

/// Notices a key that reaches two partitions of one input, because the input's writers have different
/// partitioners. Such a key has two states.
///
/// It remembers where it has last seen a few thousand keys, in this instance's partitions. Programs may
/// send a key to several partitions on purpose, so only those of murmur2 and CRC-32 count.
struct SplitKeyCheck {
    private static let slotBits = 12

    private let partitions: Int
    private var slots = Array(repeating: (hash: UInt64(0), partition: -1), count: 1 << slotBits)

    init(partitions: Int) { self.partitions = partitions }

    /// Notes the key, and returns the partition in which the other partitioner has put it, if any.
    mutating func otherPartition(of key: Bytes, input: Int, partition: Int) -> Int? {
        var hash = UInt64(input + 1) << 32
        for index in 0..<key.count {
            hash = (hash ^ hash >> 29 ^ UInt64(key[index])) &* 0x9e37_79b9_7f4a_7c15
        }
        let last = exchange(&slots[Int(hash >> (64 - Self.slotBits))], with: (hash, partition))
        guard last.hash == hash, last.partition != partition, !key.isEmpty else { return nil }
        let places: Set = [key.partition(among: partitions), Int(key.crc32) % partitions]
        return places == [last.partition, partition] ? last.partition : nil
    }
}

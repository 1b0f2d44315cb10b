internal import ApusPrimitives
internal import ApusRecordFormat

/// Notices a key that reaches two partitions of one input, because the input's writers have different
/// partitioners. Such a key has two states.
///
/// It remembers where it has last seen a few thousand keys, in this instance's partitions. Programs may
/// send a key to several partitions on purpose, for example to move time on. So a key is ignored once it
/// has come to two partitions with one timestamp, or to others than those of murmur2 and CRC-32.
struct SplitKeyCheck {
    private struct Slot {
        var hash: UInt64 = 0
        var partition = -1
        var time: Int64 = 0
        var isIgnored = false
    }

    private static let slotBits = 12

    private let partitions: Int
    private var slots = Array(repeating: Slot(), count: 1 << slotBits)

    init(partitions: Int) { self.partitions = partitions }

    /// Notes the key, and returns the partition in which the other partitioner has put it, if any.
    mutating func otherPartition(of key: Bytes, input: Int, partition: Int, time: Int64) -> Int? {
        let hash = key.hash(seed: UInt64(input + 1) << 32)
        let slot = Int(hash >> (64 - Self.slotBits))
        let last = slots[slot]
        if last.hash == hash, last.isIgnored { return nil }
        slots[slot] = Slot(hash: hash, partition: partition, time: time)
        guard last.hash == hash, last.partition != partition, !key.isEmpty else { return nil }
        let places: Set = [key.partition(among: partitions), Int(key.crc32) % partitions]
        slots[slot].isIgnored = time == last.time || places != [last.partition, partition]
        return slots[slot].isIgnored ? nil : last.partition
    }
}

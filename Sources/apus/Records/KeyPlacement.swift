internal import ApusClient
internal import ApusPrimitives

/// Puts a key into the partition in which a topic keeps it, whichever client has filled the topic.
///
/// A key in two partitions loses its order, and compaction does not let its tombstone erase it. So a key
/// whose partition cannot be told is refused.
struct KeyPlacement {
    /// The defaults of Java's client, librdkafka and Sarama. Of several that fit, the first is used.
    private static let partitioners = [Partitioner.murmur2, .crc32, .fnv1a]

    static let advice = "give --partition, or a partitioner in the file of --command-config"

    private let sample: KeySample
    /// Those that have placed every key of the sample.
    private let fitting: [Partitioner]
    /// The first that has placed nine keys of ten.
    private let usual: Partitioner?

    init(_ sample: KeySample) {
        self.sample = sample
        let misses = Self.partitioners.map { partitioner in
            let count = sample.homes.count { key, homes in
                partitioner.partition(of: key, among: sample.partitionCount).map { [$0] } != homes
            }
            return (partitioner: partitioner, count: count)
        }
        fitting = misses.filter { $0.count == 0 }.map(\.partitioner)
        usual = fitting.first ?? misses.first { $0.count * 10 <= sample.homes.count }?.partitioner
    }

    /// The partition for a line that names none. nil leaves the choice to murmur2.
    func partition(of key: Bytes) throws(LineForm.Malformed) -> Int? {
        if let homes = sample.homes[key] {
            if homes.count == 1 { return homes.first }
            throw LineForm.Malformed(
                reason: "has a key that is in the partitions \(Self.list(homes)) (\(Self.advice))")
        }
        if sample.homes.isEmpty { return nil }
        // The key may be among the older records.
        guard sample.isWhole || choices(for: key).count == 1 else {
            throw LineForm.Malformed(
                reason: "has a key whose partition the topic's newest records do not tell "
                    + "(\(Self.advice))")
        }
        return usual?.partition(of: key, among: sample.partitionCount)
    }

    /// Refuses a line's own partition if the topic keeps its key in another. While the topic has too few
    /// keys to tell, it refuses one that no client would choose, as in lines from a smaller topic.
    func check(_ key: Bytes, in partition: Int) throws(LineForm.Malformed) {
        if sample.homes[key] == nil, !isConclusive {
            let count = sample.partitionCount
            let hashed = Self.partitioners.compactMap { $0.partition(of: key, among: count) }
            if hashed.contains(partition) { return }
            throw LineForm.Malformed(
                reason: "names partition \(partition), where no client puts its key among \(count) "
                    + "partitions (to hash the keys again, leave out \"partition\"; to keep their "
                    + "partitions, put partitioner=murmur2_random into the file of --command-config)"
            )
        }
        let homes = sample.homes[key] ?? choices(for: key)
        if homes.isEmpty || homes.contains(partition) { return }
        throw LineForm.Malformed(
            reason: "names partition \(partition), and the topic keeps its key in "
                + "\(Self.list(homes)) (leave out \"partition\", or give --partition)")
    }

    /// Whether so many keys fit a partitioner by chance less than once in a million times.
    private var isConclusive: Bool {
        (Int.bitWidth - 1 - sample.partitionCount.leadingZeroBitCount) * sample.homes.count >= 20
    }

    private func choices(for key: Bytes) -> Set<Int> {
        Set(fitting.compactMap { $0.partition(of: key, among: sample.partitionCount) })
    }

    private static func list(_ partitions: Set<Int>) -> String {
        partitions.sorted().map { "\($0)" }.joined(separator: ", ")
    }
}

package import ApusPrimitives

/// Puts a key into the partition in which a topic keeps it, whichever client has filled the topic.
///
/// A key in two partitions loses its order, and compaction does not let its tombstone erase it. So a key
/// whose partition cannot be told is refused.
package struct KeyPlacement: Sendable {
    /// Why a key has no partition. The description is the object of a sentence.
    package enum Doubt: Error, CustomStringConvertible {
        case split(Set<Int>)
        case unseen

        package var description: String {
            switch self {
            case .split(let homes): "a key that is in the partitions \(KeyPlacement.list(homes))"
            case .unseen: "a key whose partition the topic's newest records do not tell"
            }
        }
    }

    package let sample: KeySample
    /// Those that have placed every key of the sample.
    package let fitting: [KeyHash]
    /// The first that has placed nine keys of ten.
    package let usual: KeyHash?
    /// That one, or else the first that has placed every key before or after partitions were added.
    package let likely: KeyHash?

    package init(_ sample: KeySample) {
        self.sample = sample
        let misses = KeyHash.allCases.map { hash in
            let count = sample.homes.count { key, homes in
                homes != [hash.partition(of: key, among: sample.partitionCount)]
            }
            return (hash: hash, count: count)
        }
        fitting = misses.filter { $0.count == 0 }.map(\.hash)
        usual = fitting.first ?? misses.first { $0.count * 10 <= sample.homes.count }?.hash
        likely = usual ?? KeyHash.allCases.first { Self.explains(sample, $0) }
    }

    private static func explains(_ sample: KeySample, _ hash: KeyHash) -> Bool {
        let count = sample.partitionCount
        return (1..<max(count, 1)).contains { earlier in
            sample.homes.allSatisfy { key, homes in
                homes.isSubset(of: [earlier, count].map { hash.partition(of: key, among: $0) })
            }
        }
    }

    /// nil if the topic lacks the key, and its other keys follow no hash.
    package func partition(of key: Bytes) throws(Doubt) -> Int? {
        if let homes = sample.homes[key] {
            if homes.count == 1 { return homes.first }
            throw .split(homes)
        }
        if sample.homes.isEmpty, sample.isWhole { return nil }
        // The key may be among the older records.
        guard sample.isWhole || choices(for: key).count == 1 else { throw .unseen }
        return likely?.partition(of: key, among: sample.partitionCount)
    }

    /// The key's partitions by the hashes that fit.
    package func choices(for key: Bytes) -> Set<Int> {
        Set(fitting.map { $0.partition(of: key, among: sample.partitionCount) })
    }

    /// Whether so many keys fit a partitioner by chance less than once in a million times.
    package var isConclusive: Bool {
        (Int.bitWidth - 1 - sample.partitionCount.leadingZeroBitCount) * sample.homes.count >= 20
    }

    /// For a sentence.
    package static func list(_ partitions: Set<Int>) -> String {
        partitions.sorted().map { "\($0)" }.joined(separator: ", ")
    }
}

/// The level of the feature `metadata.version`: which records, and which versions of them, the
/// cluster's nodes have agreed to write (KIP-778).
package struct MetadataVersion: RawRepresentable, Hashable, Comparable, Sendable,
    CustomStringConvertible
{
    package let rawValue: Int16
    package init(rawValue: Int16) { self.rawValue = rawValue }

    package static let featureName = "metadata.version"

    /// 3.0-IV1: what a log without a feature record counts as.
    package static let assumed = MetadataVersion(rawValue: 1)
    /// 3.3-IV3: the lowest level that Kafka 4 and we work with.
    package static let oldest = MetadataVersion(rawValue: 7)
    /// 4.0-IV0: every node knows `group.version` 1.
    package static let withGroups = MetadataVersion(rawValue: 22)
    /// 4.0-IV2: and `transaction.version` 2, and `eligible.leader.replicas.version` 1.
    package static let withOtherFeatures = MetadataVersion(rawValue: 24)
    /// 4.0-IV3: where a new cluster begins, so that nodes of Kafka 4.0 can join it.
    package static let initial = MetadataVersion(rawValue: 25)
    /// 4.4-IV2.
    package static let latest = MetadataVersion(rawValue: 33)

    /// The levels a node of ours can work at.
    package static let supported = oldest...latest

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    /// As Kafka writes it, such as `4.0-IV3`; the bare level where we do not know the release.
    package var description: String {
        let level = Int(rawValue)
        return Self.names.indices.contains(level) ? Self.names[level] : "level \(level)"
    }

    /// Reads a level (`25`), its name (`4.0-IV3`) or a release (`4.0`), which stands for its last level.
    package init?(text: String) {
        if let level = Int16(text) {
            self.init(rawValue: level)
            return
        }
        let found = Self.names.lastIndex { $0 == text || $0.hasPrefix("\(text)-IV") }
        guard let found, found > 0 else { return nil }
        self.init(rawValue: Int16(found))
    }

    /// By level. Level 0 was never used.
    private static let names = [
        "level 0", "3.0-IV1", "3.1-IV0", "3.2-IV0", "3.3-IV0", "3.3-IV1", "3.3-IV2", "3.3-IV3",
        "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0",
        "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1",
        "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0",
        "4.4-IV1", "4.4-IV2",
    ]
}

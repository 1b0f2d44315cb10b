internal import ApusPrimitives
package import ApusWireProtocol

/// The features of a cluster that this release can work with, and their levels (KIP-584). Level 0
/// means that the feature is known and off.
package enum SupportedFeatures {
    package static let all: [FeatureRange] = [
        eligibleLeaders,
        groups,
        FeatureRange(name: "kraft.version", minimum: 0, maximum: 1),
        MetadataVersion.supportedFeature,
        transactions,
    ]

    /// Replicas that may lead though they are out of sync, for nothing is missing (KIP-966).
    private static let eligibleLeaders = FeatureRange(
        name: "eligible.leader.replicas.version", minimum: 0, maximum: 1)
    /// The new consumer protocol (KIP-848).
    private static let groups = FeatureRange(name: "group.version", minimum: 0, maximum: 1)

    /// From 2 on each transaction has an epoch of its own (KIP-890).
    private static let transactions = FeatureRange(
        name: "transaction.version", minimum: 0, maximum: 2)

    /// The levels that a new cluster starts at, beside its metadata version.
    package static let initialLevels = [eligibleLeaders, groups, transactions].map {
        FeatureLevel(name: $0.name, level: $0.maximum)
    }

    /// Whether groups may use the new consumer protocol.
    package static func hasConsumerGroups(_ image: MetadataImage) -> Bool {
        image.features[groups.name] ?? 0 > 0
    }

    /// Those of them that all nodes know with which a cluster can be at `version`, as Kafka's know them.
    package static func initialLevels(at version: MetadataVersion) -> [FeatureLevel] {
        initialLevels.filter { feature in
            version >= (feature.name == groups.name ? .withGroups : .withOtherFeatures)
        }
    }
}

/// A feature and the level that a cluster has of it.
package struct FeatureLevel: Equatable, Sendable {
    package let name: String
    package let level: Int16

    package init(name: String, level: Int16) {
        self.name = name
        self.level = level
    }
}

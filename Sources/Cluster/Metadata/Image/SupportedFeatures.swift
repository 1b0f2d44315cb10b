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
        shares,
        streams,
        transactions,
    ]

    /// Replicas that may lead though they are out of sync, for nothing is missing (KIP-966).
    private static let eligibleLeaders = FeatureRange(
        name: "eligible.leader.replicas.version", minimum: 0, maximum: 1)
    /// The new consumer protocol (KIP-848).
    private static let groups = FeatureRange(name: "group.version", minimum: 0, maximum: 1)

    /// Share groups (KIP-932). Level 2 adds dead letters (KIP-1191).
    package static let shares = FeatureRange(name: "share.version", minimum: 0, maximum: 2)

    /// From 2 on each transaction has an epoch of its own (KIP-890).
    private static let transactions = FeatureRange(
        name: "transaction.version", minimum: 0, maximum: 2)

    /// Streams groups (KIP-1071).
    package static let streams = FeatureRange(name: "streams.version", minimum: 0, maximum: 1)

    /// Tiered storage. It is not in `all`, because a broker has it only if it has a bucket.
    package static let archives = FeatureRange(name: "apus.archive.version", minimum: 0, maximum: 1)

    /// A standby, or a source that has handed over. It is not in `all`, because clients see it only once it is used.
    package static let standby = FeatureRange(name: "apus.standby.version", minimum: 0, maximum: 1)

    /// What a node announces.
    package static func all(withArchives: Bool, withStandby: Bool = true) -> [FeatureRange] {
        (withArchives ? [archives] : []) + (withStandby ? [standby] : []) + all
    }

    /// Whether the metadata may have tiered topics.
    package static func hasArchives(_ image: MetadataImage) -> Bool {
        image.features[archives.name] ?? 0 > 0
    }

    /// The levels that a new cluster starts at, beside its metadata version. `share.version` is 1
    /// because Kafka 4.2 and 4.3 cannot join a cluster at 2.
    package static let initialLevels = [
        FeatureLevel(name: eligibleLeaders.name, level: eligibleLeaders.maximum),
        FeatureLevel(name: groups.name, level: groups.maximum),
        FeatureLevel(name: shares.name, level: 1),
        FeatureLevel(name: streams.name, level: streams.maximum),
        FeatureLevel(name: transactions.name, level: transactions.maximum),
    ]

    /// The initial levels that every Kafka release with `version` supports.
    package static func initialLevels(at version: MetadataVersion) -> [FeatureLevel] {
        initialLevels.filter { feature in
            switch feature.name {
            case groups.name: version >= .withGroups
            case shares.name: version >= withShareGroups
            case streams.name: version >= withStreamsGroups
            default: version >= .withOtherFeatures
            }
        }
    }

    /// 4.2-IV0: Kafka enables share groups in new clusters.
    private static let withShareGroups = MetadataVersion(rawValue: 28)
    /// 4.2-IV1: and streams groups.
    private static let withStreamsGroups = MetadataVersion(rawValue: 29)

    /// Whether groups may use the new consumer protocol.
    package static func hasConsumerGroups(_ image: MetadataImage) -> Bool {
        image.features[groups.name] ?? 0 > 0
    }

    /// Whether share groups are enabled.
    package static func hasShareGroups(_ image: MetadataImage) -> Bool {
        image.features[shares.name] ?? 0 > 0
    }

    /// Whether streams groups are enabled.
    package static func hasStreamsGroups(_ image: MetadataImage) -> Bool {
        image.features[streams.name] ?? 0 > 0
    }

    /// Whether this release can work at the level.
    package static func supports(_ feature: FeatureLevel) -> Bool {
        all(withArchives: true).allows(feature)
    }

    /// The first of the cluster's levels that this release cannot work at.
    package static func unsupported(in image: MetadataImage) -> FeatureLevel? {
        image.featureLevels.first { !supports($0) }
    }

    /// Why this release does not work at the level, and the command that lowers it.
    package static func refusal(of feature: FeatureLevel) -> String {
        "\(problem(with: feature)). \(remedy(for: feature))"
    }

    package static func problem(with feature: FeatureLevel) -> String {
        let state = "the cluster is at \(feature.name) \(feature.level)"
        guard let range = all(withArchives: true).first(where: { $0.name == feature.name }) else {
            return "\(state), which Apus does not serve"
        }
        return "\(state), and Apus supports \(range.minimum) to \(range.maximum)"
    }

    /// For a level that is too high.
    package static func remedy(for feature: FeatureLevel) -> String {
        let highest = all(withArchives: true).first { $0.name == feature.name }?.maximum ?? 0
        let command = "'apus feature downgrade \(feature.name)=\(highest)'"
        guard feature.name == MetadataVersion.featureName else { return "Lower it with \(command)" }
        return "Use a newer release of Apus. Only some levels can be undone with \(command)"
    }
}

extension [FeatureRange] {
    /// Whether a node with these ranges can work at the level. It has level 0 of a feature that it does not name.
    package func allows(_ feature: FeatureLevel) -> Bool {
        guard let range = first(where: { $0.name == feature.name }) else {
            return feature.level == 0
        }
        return range.minimum <= feature.level && feature.level <= range.maximum
    }
}

extension MetadataImage {
    /// The finalized features, ascending by name.
    package var featureLevels: [FeatureLevel] {
        features.keys.map { FeatureLevel(name: $0, level: features[$0] ?? 0) }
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

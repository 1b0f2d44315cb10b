internal import ApusPrimitives

extension BrokerImage {
    /// A broker that registers with this feature notes leader epochs once all others do, and keeps the ceilings of the partitions
    /// that it leads. No cluster enables the feature, so every controller accepts it.
    package static let recoveryFeature = "apus.epoch.notes"

    package var followsRecoveryRules: Bool { features.contains { $0.name == Self.recoveryFeature } }
}

extension MetadataImage {
    /// Beside a broker that does not, an old note could outrank a log with committed records, and a log could have passed its ceiling.
    package var allFollowRecoveryRules: Bool { brokers.values.allSatisfy(\.followsRecoveryRules) }
}

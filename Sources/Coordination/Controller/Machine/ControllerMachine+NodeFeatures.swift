internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Whether a node that registers can work at the cluster's feature levels. There are two exceptions
/// to Kafka's rule that it must support all of them:
///
/// - New clusters start with share groups. Until they are first used, an older node that joins turns
///   them off, so a cluster can still be founded with nodes of several releases.
/// - A broker may lack `streams.version` if no running broker has it. This is the case when Apus opens
///   the directories of a Kafka cluster that was stopped as a whole.
extension ControllerMachine {
    func checkFeatures(
        of request: BrokerRegistrationRequest, _ context: DecisionContext
    ) throws(Refusal) {
        let ranges = request.features.map(\.range)
        for feature in image.featureLevels where !ranges.allows(feature) {
            if feature == unusedShareGroups { continue }
            if feature.name == SupportedFeatures.streamsName {
                let isServed = image.brokers.values.contains { broker in
                    broker.id.rawValue != request.brokerId && !broker.isFenced
                        && broker.features.allows(feature) && context.isHeard(broker.id)
                }
                if !isServed { continue }
            }
            throw Refusal(
                .unsupportedVersion,
                "The broker does not support \(feature.name) \(feature.level).")
        }
    }

    /// The records that turn unused share groups off, if a node with these ranges does not have them.
    func recordsAdmitting(_ ranges: [FeatureRange]) -> [MetadataRecord] {
        guard let feature = unusedShareGroups, !ranges.allows(feature) else { return [] }
        return [.featureLevel(.init(FeatureLevel(name: feature.name, level: 0)))]
    }

    /// The initial level of `share.version`, while the cluster is at it and has no share group state.
    private var unusedShareGroups: FeatureLevel? {
        let initial = FeatureLevel(name: SupportedFeatures.shares.name, level: 1)
        let isUnused =
            image.features[initial.name] == initial.level
            && image.topic(named: CoordinatorTopic.shareStates) == nil
        return isUnused ? initial : nil
    }
}

internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Whether a node that registers can work at the cluster's feature levels. There are two exceptions
/// to Kafka's rule that it must support all of them:
///
/// - New clusters start with share groups and streams groups. Until they are first used, an older node
///   that joins turns them off, so a cluster can still be founded with nodes of several releases.
/// - A broker may lack `streams.version` if no running broker has it. This is the case when a cluster
///   that was stopped as a whole goes back to an earlier release.
extension ControllerMachine {
    func checkFeatures(
        of request: BrokerRegistrationRequest, _ context: DecisionContext
    ) throws(Refusal) {
        let ranges = request.features.map(\.range)
        for feature in image.featureLevels where !ranges.allows(feature) {
            if unusedFeatures.contains(feature) { continue }
            if feature.name == SupportedFeatures.streams.name {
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

    /// The records that turn off the unused features which a node with these ranges does not have.
    func recordsAdmitting(_ ranges: [FeatureRange]) -> [MetadataRecord] {
        unusedFeatures.filter { !ranges.allows($0) }.map {
            .featureLevel(.init(FeatureLevel(name: $0.name, level: 0)))
        }
    }

    /// The features that are at their initial level, and whose topic does not exist yet. Streams groups
    /// have no topic of their own, so they count as used once any group is.
    private var unusedFeatures: [FeatureLevel] {
        [
            (SupportedFeatures.shares.name, CoordinatorTopic.shareStates),
            (SupportedFeatures.streams.name, CoordinatorTopic.offsets),
        ].compactMap { name, topic in
            let isUnused = image.features[name] == 1 && image.topic(named: topic) == nil
            return isUnused ? FeatureLevel(name: name, level: 1) : nil
        }
    }
}

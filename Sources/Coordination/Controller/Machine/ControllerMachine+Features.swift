internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// How a feature's level may change (KIP-778).
package enum FeatureChange: Int8, Sendable {
    case upgrade = 1
    /// To a level that can hold everything that was written.
    case safeDowngrade
    case unsafeDowngrade
}

extension ControllerMachine {
    private typealias Update = UpdateFeaturesRequest.FeatureUpdateKey

    /// Changes the levels of features, all that are named or none (KIP-584).
    ///
    /// A level needs every registered broker and every voter of the quorum: who could not work with it
    /// could not read the metadata any more. A downgrade that would lose records is refused, an unsafe
    /// one too, as in Kafka.
    package func updateFeatures(
        _ request: UpdateFeaturesRequest, _ context: DecisionContext
    ) -> Decision<UpdateFeaturesResponse> {
        var levels: [ExactString: Int16] = [:]
        var records: [MetadataRecord] = []
        var writesVoters = false
        do throws(Refusal) {
            for update in request.featureUpdates {
                let (name, level) = (update.feature, update.maxVersionLevel)
                guard levels.updateValue(level, forKey: name.exact) == nil else {
                    throw Refusal(.invalidRequest, "The request names \(name) twice.")
                }
                if name == Self.quorumFeature {
                    writesVoters = try changesQuorum(to: level, context)
                    continue
                }
                try checkDirection(of: update)
                try checkSupport(of: name, at: level, context)
                if level == self.level(of: name) { continue }
                if name == SupportedFeatures.shares.name, self.level(of: name) == 0 {
                    try checkShareStateTopic()
                }
                if name == SupportedFeatures.archives.name, level == 0 {
                    try checkNoTopicIsTiered()
                }
                if name == SupportedFeatures.standby.name, level == 0 { try checkNoStandby() }
                records.append(.featureLevel(.init(.init(name: name, level: level))))
                if name == MetadataImage.eligibleLeadersFeature, level == 0 {
                    records += recordsOfLastInSync
                    // From here on leaders may commit without them.
                    records.append(.clearElr(ClearElrRecord()))
                }
            }
            try checkEligibleLeaders(after: levels)
        } catch {
            return Decision(request.response(error))
        }
        if request.validateOnly { return Decision(request.response(nil)) }
        return Decision(request.response(nil), records: records, writesVoters: writesVoters)
    }

    private static var quorumFeature: String { "kraft.version" }

    /// Whether the quorum's own version changes (KIP-853). It can only rise from 0 to 1, once every voter
    /// has said that it can work with that. Its level stands in no record of the metadata.
    private func changesQuorum(
        to level: Int16, _ context: DecisionContext
    ) throws(Refusal) -> Bool {
        let (name, old) = (Self.quorumFeature, context.kraftVersion)
        if level == old { return false }
        guard level == 1, old == 0 else {
            throw Refusal(
                .invalidUpdateVersion,
                level < old
                    ? "\(name) is at \(old), and cannot be downgraded."
                    : "The active controller works with \(name) 0 to 1, not with \(level).")
        }
        for broker in image.brokers.values {
            try check(broker.features, of: "Broker \(broker.id)", have: name, at: level)
        }
        let unready = context.unreadyVoters().sorted()
        if unready.isEmpty { return true }
        throw Refusal(
            .invalidUpdateVersion,
            "Controllers \(unready.map { "\($0)" }.joined(separator: ", ")) have not yet "
                + "reported support for \(name) 1. They do so a few seconds after starting.")
    }

    /// Without eligible leader replicas an in-sync set is never empty: who has all records is in it, or nobody could
    /// lead the partition any more.
    private var recordsOfLastInSync: [MetadataRecord] {
        image.topics.values.flatMap { topic in
            topic.partitions.filter(\.isr.isEmpty).compactMap { partition -> MetadataRecord? in
                let eligible = partition.eligibleLeaderReplicas
                let last =
                    eligible.isEmpty
                    ? Array(partition.lastKnownEligibleLeaderReplicas.prefix(1)) : eligible
                if last.isEmpty { return nil }
                var record = PartitionChangeRecord()
                (record.topicId, record.partitionId) = (topic.id, partition.index.rawValue)
                record.isr = last.map(\.rawValue)
                return .partitionChange(record)
            }
        }
    }

    private func level(of feature: String) -> Int16 {
        feature == MetadataVersion.featureName
            ? image.metadataVersion.rawValue : image.features[feature] ?? 0
    }

    private func checkDirection(of update: Update) throws(Refusal) {
        let (name, new) = (update.feature, update.maxVersionLevel)
        // Version 0 of the request knows no other downgrade.
        let type =
            update.allowDowngrade
            ? FeatureChange.safeDowngrade : FeatureChange(rawValue: update.upgradeType)
        guard let type else {
            throw Refusal(
                .invalidUpdateVersion, "\(name): unknown upgrade type \(update.upgradeType).")
        }
        let old = level(of: name)
        if new > old, type != .upgrade {
            throw Refusal(
                .invalidUpdateVersion, "\(name) is at \(old): \(new) is not a downgrade.")
        }
        if new >= old { return }
        if type == .upgrade {
            throw Refusal(
                .invalidUpdateVersion,
                "\(name) is at \(old): \(new) would be a downgrade, which must be requested explicitly."
            )
        }
        let lower = MetadataVersion(rawValue: new)
        if name == MetadataVersion.featureName, !image.metadataVersion.isReadable(at: lower) {
            throw Refusal(
                .invalidUpdateVersion,
                "metadata.version \(lower) cannot hold what the cluster has written at "
                    + "\(image.metadataVersion); a downgrade that loses metadata is not "
                    + "supported.")
        }
    }

    private func check(
        _ ranges: [FeatureRange], of node: String, have name: String, at level: Int16
    ) throws(Refusal) {
        let range = ranges.first { $0.name == name }
        // A feature that a node does not name, it does not have.
        let (lowest, highest) = (range?.minimum ?? 0, range?.maximum ?? 0)
        if lowest <= level, level <= highest { return }
        throw Refusal(
            .invalidUpdateVersion,
            range == nil
                ? "\(node) does not know the feature \(name)."
                : "\(node) works with \(name) \(lowest) to \(highest), not with \(level).")
    }

    /// Whether everybody who follows the metadata can work with the level.
    func checkSupport(
        of name: String, at level: Int16, _ context: DecisionContext
    ) throws(Refusal) {
        // A feature that Kafka has enabled can be turned off, although this controller lacks it.
        let isEnabled = image.features.keys.contains { $0.exact == name.exact }
        guard isEnabled || settings.supportedFeatures.contains(where: { $0.name == name }) else {
            throw Refusal(.invalidUpdateVersion, "There is no feature '\(name)'.")
        }
        try check(settings.supportedFeatures, of: "The active controller", have: name, at: level)
        for broker in image.brokers.values {
            try check(broker.features, of: "Broker \(broker.id)", have: name, at: level)
        }
        // Below that nobody can tell what the other controllers know.
        if !image.metadataVersion.hasControllers { return }
        for id in context.otherVoters() {
            guard let controller = image.controllers[id] else {
                throw Refusal(
                    .invalidUpdateVersion,
                    "Controller \(id) has not registered yet, and may not know \(name) \(level).")
            }
            try check(controller.features, of: "Controller \(id)", have: name, at: level)
        }
    }

    /// Releases without share groups let users create a topic with this name. The share coordinator
    /// could not load their records, and retention would delete its own.
    private func checkShareStateTopic() throws(Refusal) {
        let name = CoordinatorTopic.shareStates
        guard image.topic(named: name) != nil,
            image.configuration(of: ConfigResource(.topic, name))["retention.ms"] != "-1"
        else { return }
        throw Refusal(
            .invalidUpdateVersion,
            "Share groups store their state in \(name), and that topic lacks retention.ms=-1. If "
                + "it holds other records, copy and delete it first.")
    }

    /// Eligible leader replicas stand in records that lower levels of `metadata.version` do not have.
    private func checkEligibleLeaders(after levels: [ExactString: Int16]) throws(Refusal) {
        let name = MetadataImage.eligibleLeadersFeature
        let version = MetadataVersion.featureName
        let needed = MetadataVersion.withEligibleLeaders
        guard levels[name] ?? level(of: name) > 0,
            levels[version] ?? level(of: version) < needed.rawValue
        else { return }
        throw Refusal(
            .invalidUpdateVersion, "\(name) needs metadata.version \(needed.rawValue) (\(needed)).")
    }
}

extension UpdateFeaturesRequest {
    /// The answer: one for all that was asked.
    ///
    /// - Parameter refusal: nil where it is done.
    package func response(_ refusal: Refusal?) -> UpdateFeaturesResponse {
        let code = (refusal?.code ?? .noError).rawValue
        var response = UpdateFeaturesResponse()
        (response.errorCode, response.errorMessage) = (code, refusal?.message)
        // Up to version 1.
        response.results = featureUpdates.messages { result, update in
            result.feature = update.feature
            (result.errorCode, result.errorMessage) = (code, refusal?.message)
        }
        return response
    }
}

internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Which topics are tiered: those that have an archive in the metadata. It comes and goes in the same batch as
/// `remote.storage.enable`, so tiering is never half on.
///
/// A broker announces `apus.archive.version` only if it has a bucket, so controllers need no setting.
extension ControllerMachine {
    static var tieringSetting: String { "remote.storage.enable" }

    /// The records that raise the feature and name the cluster's folder; none after the first use.
    package func recordsEnablingArchives(
        _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        if !SupportedFeatures.hasArchives(image) {
            try checkNodesHaveArchives(context)
            let level = FeatureLevel(name: SupportedFeatures.archives.name, level: 1)
            records.append(.featureLevel(.init(level)))
        }
        if image.archiveFolder == nil {
            let folder = ArchiveFolder(name: image.clusterID, identity: .random(context.random))
            records.append(folder.record)
        }
        return records
    }

    private func checkNodesHaveArchives(_ context: DecisionContext) throws(Refusal) {
        let level = FeatureLevel(name: SupportedFeatures.archives.name, level: 1)
        func refusal(_ reason: String) -> Refusal {
            Refusal(.invalidConfig, "Tiered storage cannot be used: \(reason).")
        }
        if let broker = image.brokers.values.first(where: { !$0.features.allows(level) }) {
            throw refusal("broker \(broker.id) was started without remote.storage.url")
        }
        if image.brokers.isEmpty { throw refusal("no broker is registered") }
        guard image.metadataVersion.hasControllers else {
            throw refusal("it needs metadata.version \(MetadataVersion.withControllers)")
        }
        for id in context.otherVoters() where image.controllers[id]?.features.allows(level) != true
        {
            throw refusal("controller \(id) has not registered with \(level.name)")
        }
    }

    /// The settings of a new topic. It is tiered if it can be, unless it is internal, compacted or says otherwise.
    func withTieringDefault(
        _ own: ResourceConfiguration, of name: String, _ context: DecisionContext
    ) throws(Refusal) -> ResourceConfiguration {
        guard own[Self.tieringSetting] == nil, !name.hasPrefix("__"),
            SupportedFeatures.hasArchives(image) || (try? checkNodesHaveArchives(context)) != nil
        else { return own }
        var (tiered, policy) = (own, ResourceConfiguration())
        (tiered[Self.tieringSetting], policy[Self.tieringSetting]) = ("true", "true")
        policy["cleanup.policy"] = own["cleanup.policy"]
        let topic = ConfigResource(.topic, name)
        guard schema.problem(with: policy, on: topic, in: image) == nil else { return own }
        if let problem = schema.problem(with: tiered, on: topic, in: image) {
            throw Refusal(.invalidConfig, problem)
        }
        return tiered
    }

    /// The record that gives a topic with these settings an archive, or takes it away; nil if it stays as it is.
    func tieringRecord(
        of name: String, _ id: TopicID, with settings: ResourceConfiguration,
        _ context: DecisionContext
    ) throws(Refusal) -> MetadataRecord? {
        let isWanted = Self.isTrue(settings[Self.tieringSetting])
        if isWanted == (image.topic(id)?.archive != nil) { return nil }
        guard isWanted else {
            guard Self.isTrue(settings["remote.log.delete.on.disable"]) else {
                throw Refusal(
                    .invalidConfig,
                    "Turning tiered storage off deletes the records that are only in the bucket. "
                        + "Confirm that with remote.log.delete.on.disable=true, or keep them and "
                        + "stop uploads with remote.log.copy.disable=true.")
            }
            return .topicArchive(.init(nil, of: id))
        }
        if InternalTopics.contains(name) {
            throw Refusal(.invalidConfig, "\(name) is an internal topic, and cannot be tiered.")
        }
        if image.standby?.topics[id] != nil { try checkTakesWrites(name) }
        if !SupportedFeatures.hasArchives(image) { try checkNodesHaveArchives(context) }
        return .topicArchive(.init(.random(context.random), of: id))
    }

    /// The records of a decision, after those that the first archive needs.
    func enablingArchives(
        for records: [MetadataRecord], _ context: DecisionContext
    ) -> [MetadataRecord] {
        let hasArchive = records.contains { if case .topicArchive = $0 { true } else { false } }
        // `tieringRecord` has checked the nodes.
        guard hasArchive, let first = try? recordsEnablingArchives(context) else { return records }
        return first + records
    }

    /// Nodes without the feature could not read the heads.
    func checkNoTopicIsTiered() throws(Refusal) {
        guard let topic = image.topicsByName.first(where: { $0.archive != nil }) else { return }
        throw Refusal(
            .invalidUpdateVersion,
            "Topic '\(topic.name)' is tiered. Turn tiered storage off for every topic first.")
    }

    private static func isTrue(_ text: String?) -> Bool {
        text.flatMap(ConfigurationText.boolean) == true
    }
}

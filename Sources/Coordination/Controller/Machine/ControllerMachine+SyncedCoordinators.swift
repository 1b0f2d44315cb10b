internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension ControllerMachine {
    static let syncSetting = "acknowledge.after.flush"

    /// Makes the coordinators' topics as durable as the synced topics, whose groups and transactions they keep. Returns a line
    /// for the log on each topic that changes.
    ///
    /// - If a topic has asked for syncs itself, they get the setting too. The controller cannot see the brokers' own settings,
    ///   so it does that even if its own default has syncs. Any other topic has the same default as they have.
    /// - If a topic that may be synced can come back without one of its replicas (`LogComparison`), they get the
    ///   `min.insync.replicas` of 2 that this takes.
    ///
    /// Their own settings stay, and nothing is ever taken back.
    ///
    /// - Parameter names: the only topics that may have become a reason since the last call; nil for all.
    package func syncInternalTopics(after names: [String]? = nil) -> Decision<[String]> {
        #if APUS_SABOTAGE
        if isSabotaged("unsyncedCoordinators") { return Decision([]) }
        #endif
        let image = self.image
        let internalTopics = settings.internalTopics.map(\.name).filter { !TopicName.isAudit($0) }
            .sorted().compactMap(image.topic)
        if internalTopics.isEmpty { return Decision([]) }
        let mayBeSynced = schema.isOn(Self.syncSetting, in: image)
        let resources =
            names?.map { ConfigResource(.topic, $0) } ?? Array(image.configuredResources)
        let synced = resources.compactMap { resource -> TopicImage? in
            guard resource.type == .topic, !TopicName.isInternal(resource.name),
                !image.configuration(of: resource).isEmpty,
                mayBeSynced(image.configuration(of: resource))
            else { return nil }
            return image.topic(named: resource.name)
        }
        let asking = synced.first {
            image.configuration(of: ConfigResource(.topic, $0.name))[Self.syncSetting] != nil
        }
        let needingTwo = synced.first {
            !$0.hasImpliedMinimum && image.configuredMinimumInSync(of: $0.id) > 1
        }
        guard let cause = asking ?? needingTwo else { return Decision([]) }
        var (lines, records): ([String], [MetadataRecord]) = ([], [])
        for topic in internalTopics {
            let resource = ConfigResource(.topic, topic.name)
            let own = image.configuration(of: resource)
            var changes: [(name: String, value: String)] = []
            if own[Self.syncSetting] != nil {
                if !mayBeSynced(own) { continue }
            } else if asking != nil {
                changes.append((Self.syncSetting, "true"))
            }
            if needingTwo != nil, own[MetadataImage.minimumSetting] == nil,
                image.configuredMinimumInSync(of: topic.id) < 2,
                topic.partitions.allSatisfy({ $0.originalReplicaCount > 2 })
            {
                changes.append((MetadataImage.minimumSetting, "2"))
            }
            if changes.isEmpty { continue }
            let changed = changes.map { settingRecord($0.name, $0.value, of: resource) }
            // It refuses only settings of brokers.
            records += ((try? eligibilityRecords(for: changed, of: resource)) ?? []) + changed
            let text = changes.map { "\($0.name)=\($0.value)" }.joined(separator: " and ")
            lines.append(
                "topic \(topic.name) gets \(text), because synced topics such as \(cause.name) depend on it"
            )
        }
        return Decision(lines, records: records, isAtomic: false)
    }
}

extension MetadataRecord {
    /// Whether `implyMinimums` or `syncInternalTopics` may have something to do after this record.
    var mayChangeDurability: Bool {
        switch self {
        case .topic(let topic): TopicName.isInternal(topic.name)
        case .config(let setting) where !setting.isImplied:
            setting.name.hasSuffix(ControllerMachine.syncSetting)
                || setting.name == MetadataImage.minimumSetting
        default: false
        }
    }

    /// The topic of a setting that concerns no other topic's defaults: that of a user's topic.
    var configuredTopic: String? {
        guard case .config(let setting) = self,
            setting.resourceType == ConfigResourceType.topic.rawValue,
            !TopicName.isInternal(setting.resourceName)
        else { return nil }
        return setting.resourceName
    }
}

internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// What has to change so that this cluster has the source's topics. Performs no I/O.
struct TopicPlan {
    /// They are about a site's own machines. The names are ASCII.
    private static let ownPrefixes = [
        "min.insync.", "unclean.", "leader.replication.", "follower.replication.", "remote.",
        "local.",
    ]
    /// The same, unless the topic itself sets them.
    private static let ownDefaults = ["acknowledge.", "flush."]

    private(set) var changes: [AlterStandbyRequest.Topic] = []
    private(set) var problems: [String] = []
    private(set) var displaced: Set<TopicID> = []

    /// - Parameters:
    ///   - settings: of some of the source's topics. One that is new here is left out without them.
    ///   - logs: of the topics that have the name of one of the source's, and another id.
    init(
        _ topics: [ClusterMetadata.Topic], settings: [ExactString: [Setting]],
        in image: MetadataImage, _ layers: ConfigurationLayers,
        logs: [TopicIDPartition: StandbyTaskResponse.Log]
    ) {
        for theirs in topics {
            var change = AlterStandbyRequest.Topic()
            (change.name, change.sourceTopicId) = (theirs.name, theirs.id)
            change.partitionCount = Int32(theirs.partitions.count)
            change.sourceEpoch = theirs.partitions.map(\.leaderEpoch.rawValue).max() ?? 0
            let own = image.topic(named: theirs.name)
            change.topicId = own?.id ?? .zero
            let copy = own.flatMap { image.standby?.topics[$0.id] }
            if let own, copy?.sourceID ?? own.id != theirs.id {
                displace(own, copy, for: change, logs: logs)
                continue
            }
            if let given = settings[theirs.name] {
                let present = image.configuration(of: ConfigResource(.topic, theirs.name))
                change.settings = Self.changes(of: present, toward: given, layers)
            } else if copy == nil {
                continue
            }
            if !change.settings.isEmpty || copy?.marks.count ?? 0 < theirs.partitions.count {
                changes.append(change)
            }
        }
        let names = topics.map(\.name).exactSet
        for id in image.standby?.topics.keys.map({ $0 }) ?? [] {
            guard image.standby?.topics[id]?.sourceID == .zero, let name = image.topic(id)?.name,
                !names.contains(name)
            else { continue }
            add(.release, .with { ($0.name, $0.topicId) = (name, id) })
        }
    }

    /// The names of the topics whose logs the plan needs.
    static func namesakes(of topics: [ClusterMetadata.Topic], in image: MetadataImage) -> [String] {
        topics.filter { theirs in
            guard let own = image.topicIDs[theirs.name], own != theirs.id else { return false }
            return image.standby?.topics[own]?.sourceID ?? .zero == .zero
        }.map(\.name)
    }

    /// A topic that never had a record makes way. It is frozen first, so that none comes between the look and the deletion.
    private mutating func displace(
        _ own: TopicImage, _ copy: StandbyTopic?, for change: AlterStandbyRequest.Topic,
        logs: [TopicIDPartition: StandbyTaskResponse.Log]
    ) {
        let ends = own.partitions.map { logs[TopicIDPartition(own.id, $0.index)] }
        let isFrozen = copy?.sourceID == .zero
        let advice = "is not copied. Exclude it, or delete it here if you do not need those records"
        if copy != nil, !isFrozen {
            problems.append(
                "the source has created topic \(own.name) again, or has copied it twice. The earlier one is kept, and the new one "
                    + "is not copied until you delete that here")
        } else if ends.contains(where: { $0?.endOffset ?? 0 > 0 }) {
            if isFrozen { add(.release, change) }
            problems.append("topic \(own.name) has other records here, so the source's \(advice)")
        } else {
            if !isFrozen, !ends.contains(where: { $0 == nil }) { add(.freeze, change) }
            if isFrozen, ends.allSatisfy({ $0?.isSettled == true }) { add(.vacate, change) }
            return
        }
        displaced.insert(change.sourceTopicId)
    }

    private mutating func add(_ kind: StandbyTopicChange, _ topic: AlterStandbyRequest.Topic) {
        var change = topic
        change.change = kind.rawValue
        changes.append(change)
    }

    /// A value from the source's brokers becomes the topic's own where this cluster has another default.
    private static func changes(
        of present: ResourceConfiguration, toward given: [Setting], _ layers: ConfigurationLayers
    ) -> [AlterStandbyRequest.Setting] {
        given.compactMap { setting in
            let name = setting.name
            guard let key = ConfigurationKey.topic(name),
                !ownPrefixes.contains(where: name.hasPrefix),
                let value = setting.value.flatMap(key.nearest).map(key.canonical)
            else { return nil }
            let standard = TopicConfiguration.value(name, overrides: [:], layers: layers)?.text
            let isInherited =
                value == standard.map(key.canonical) || ownDefaults.contains(where: name.hasPrefix)
            let wanted = setting.source != .own && isInherited ? nil : value
            if wanted == present[name].map(key.canonical) { return nil }
            return .with { ($0.name, $0.value) = (name, wanted) }
        }
    }
}
